"""The fixed cost of a placement, in calls of Python functions."""

import sys
from collections import Counter
from dataclasses import replace

from counting.actions import BASE, told

from kruntimes_core.bench.engine.driver import EngineSetup, prepared
from kruntimes_core.bench.engine.workloads import plain
from kruntimes_core.engine.engine import Settings
from kruntimes_core.model import persistent_map

PACKAGES = tuple(f"kruntimes_core.{name}" for name in ("engine", "framework", "model"))
USUAL_CALLS = 812
USUAL_CALLS_OF_THE_MAPS = 26
"""The maps of a snapshot are counted apart, because the total would hide even twice as many of these."""
MARGIN = 1.25
"""An ordinary change, such as a function that is split in two, must not fail the test."""


def test_a_placement_and_its_end_make_at_most_a_quarter_more_calls_than_usual(profiles):
    def place_and_end(numbers):
        for number in numbers:
            site.known([run := plain(site, number)])
            told(site, run.seen())
            told(site, run.ended())

    def count(frame, event, _):
        if event == "call" and (module := frame.f_globals.get("__name__", "")).startswith(PACKAGES):
            calls[module] += 1

    shape, calls = replace(BASE, pods=20, known=10, waiting=0, requests=1), Counter()
    site = prepared(shape, EngineSetup(profiles, Settings()))
    place_and_end(range(20))
    sys.setprofile(count)
    try:
        place_and_end(range(20, 120))
    finally:
        sys.setprofile(None)
    assert 0 < calls.pop(persistent_map.__name__) / 100 < USUAL_CALLS_OF_THE_MAPS * MARGIN
    assert 0 < calls.total() / 100 < USUAL_CALLS * MARGIN
