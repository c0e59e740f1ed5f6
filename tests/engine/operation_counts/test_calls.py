"""The fixed cost of a placement, in calls of Python functions. A feature that is off must add none."""

import sys
from collections import Counter
from dataclasses import replace

from counting.actions import BASE, told

from kruntimes_core.engine.engine import Settings
from kruntimes_core.lab.bench.engine.driver import EngineSetup, prepared
from kruntimes_core.lab.bench.engine.workloads import plain
from kruntimes_core.model import persistent_map

PACKAGES = tuple(f"kruntimes_core.{name}" for name in ("engine", "framework", "model"))
CALLS_OF_0_3_0 = 829
"""What this test counts for that release on Python 3.11. Later Pythons make no call for a comprehension."""
CALLS_OF_THE_MAPS = 27
"""The maps of a snapshot have a limit of their own, because that release had them in C."""


def test_a_placement_and_its_end_make_fewer_calls_than_in_release_0_3_0(profiles):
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
    assert 0 < calls.pop(persistent_map.__name__) / 100 < CALLS_OF_THE_MAPS
    assert 0 < calls.total() / 100 < CALLS_OF_0_3_0
