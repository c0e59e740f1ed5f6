"""The limits that the READMEs of FairQueue and PrioritySort state, each played with both plugins."""

from dataclasses import replace

import pytest

from kruntimes_core import LabelSet
from kruntimes_core.testing.plugins import active_plugin
from tests.engine.scheduling_queue.holds_and_shares.streams import played, runs

ALL_THREE = ("PrioritySort", "Backfill", "FairShare")


def at_priority(priority, arrivals):
    """Give the Runs this priority, and all the same tenant."""
    labels = LabelSet({"priority": str(priority)})
    return [run._replace(template=replace(run.template, labels=labels)) for run in arrivals]


@pytest.mark.parametrize(
    ("plugins", "wait"), [(("FairQueue",), 5_970), (("PrioritySort",), 30), (ALL_THREE, 30)], ids=str
)
def test_small_runs_of_a_third_priority_delay_an_urgent_run_only_with_fair_queue(plugins, wait):
    streams = (
        at_priority(1, runs("batch", [0] * 100, 60, cpu=3)),
        at_priority(0, runs("small", range(1, 13), 0.5, cpu=1)),
        at_priority(3, runs("urgent", [30], 5, cpu=3)),
    )
    result = played(wait + 40, map(active_plugin, plugins), *streams, cpu=4)
    assert result.wait_of("urgent-0") == pytest.approx(wait, abs=1)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("plugins", "wait"), [(("FairQueue",), 1_495), (("PrioritySort",), 55), (ALL_THREE, 55)], ids=str
)
def test_earlier_small_runs_of_its_own_priority_delay_a_large_run_only_with_fair_queue(plugins, wait):
    streams = (
        at_priority(0, runs("batch", [0] * 30, 60, gpu=1)),
        at_priority(1, runs("call", [1 + 0.75 * n for n in range(400)], 0.5, cpu=1)),
        at_priority(1, runs("urgent", [305], 5, gpu=1)),
    )
    result = played(wait + 315, map(active_plugin, plugins), *streams, cpu=4, gpu=1)
    assert result.wait_of("urgent-0") == pytest.approx(wait, abs=1)


@pytest.mark.parametrize(("plugin", "starves"), [("FairQueue", False), ("PrioritySort", True)])
def test_a_stream_of_a_higher_priority_starves_a_large_run_only_with_priority_sort(plugin, starves):
    # The stream uses less than half of the Pod, but never leaves it empty.
    streams = at_priority(1, runs("small", range(0, 300, 5), 8, cpu=1)), runs("large", [1], 5, cpu=4)
    result = played(300, map(active_plugin, [plugin, "Backfill"]), *streams, cpu=4)
    assert (result.wait_of("large-0") is None) == starves


def test_a_large_urgent_run_starts_although_a_stream_passes_the_hold_of_a_lower_priority():
    streams = (
        at_priority(0, runs("low", [1], 5, cpu=4)),
        at_priority(1, runs("small", range(0, 120, 5), 8, cpu=1)),
        at_priority(9, runs("urgent", [41], 5, cpu=4)),
    )
    assert played(100, map(active_plugin, ALL_THREE), *streams, cpu=4).wait_of("urgent-0") == 17
