"""What the manual's rules about past Runs cost, in lines of code. `tox -e benchmarks` also compares times."""

import sys
import time
from runpy import run_path
from statistics import median
from timeit import repeat

import pytest
from counting.effort import counted_lines

from kruntimes_core import Watch
from kruntimes_core.engine.events import ObjectsGiven
from kruntimes_core.planner.watch_feed import WatchFeed
from kruntimes_core.testing import run_object
from kruntimes_core.testing.harness import VirtualScheduler
from kruntimes_core.testing.plugins import active_plugin, fake_plugin, profiles_of, supplied_plugins
from tests.docs.pages import ROOT
from timed import TIMED

EXAMPLES = {"same_repo": "SameRepo", "recycle": "Recycle"}


def scheduler_with(plugin, stored):
    """A scheduler with 20 Pods, whose watch has ended Runs of other Pods and other repositories."""
    scheduler = VirtualScheduler(profiles_of(*supplied_plugins(), plugin))
    for number in range(20):
        scheduler.pod(f"py-{number}", runs=4)
    ended = [
        run_object(f"old-{n}", labels={"repo": f"other-{n // 10}"}, pod=f"gone-{n // 10}", phase="Succeeded")
        for n in range(stored)
    ]
    scheduler.tell(ObjectsGiven(tuple(ended)))
    feed = WatchFeed(scheduler)
    scheduler.server.api.observers.append(lambda write: feed.changed(write.before, write.after))
    scheduler.settle()
    return scheduler


def seconds_of_a_placement(scheduler, name):
    """Return the CPU time of placing and ending a Run, and of watching both."""
    began = time.process_time()
    scheduler.run(name, labels={"repo": "web"})
    scheduler.settle()
    assert scheduler.pod_of(name) is not None
    scheduler.end(name)
    scheduler.settle()
    return time.process_time() - began


def lines_of_a_placement(scheduler):
    seconds_of_a_placement(scheduler, "first")
    with counted_lines() as lines:
        seconds_of_a_placement(scheduler, "second")
    return lines()


@pytest.mark.slow
@pytest.mark.benchmark
@pytest.mark.parametrize("example", EXAMPLES)
def test_a_placement_with_an_index_costs_no_more_beside_ten_times_the_stored_runs(example):
    few, many = (10_000, 100_000) if TIMED else (200, 2_000)
    plugin = run_path(str(ROOT / f"docs/examples/watches/{example}.py"))[EXAMPLES[example]]
    schedulers = [scheduler_with(active_plugin(plugin), stored) for stored in (few, many)]
    lines, more_lines = map(lines_of_a_placement, schedulers)
    # They take turns, so that a change of the machine's pace affects both.
    times = [[seconds_of_a_placement(one, f"r{n}") for one in schedulers] for n in range(50 if TIMED else 1)]
    seconds, more_seconds = map(median, zip(*times, strict=True))
    sys.stdout.write(
        f"\n{many} against {few} Runs: {more_seconds / seconds:.2f} times {seconds * 1e3:.1f} ms"
    )
    assert more_lines < 1.1 * lines
    assert not TIMED or more_seconds <= 1.5 * seconds


LOOPS = {
    "keys": lambda mapping: [key for key in mapping if key == "none"],
    "values": lambda mapping: [value for value in mapping.values() if value == "none"],
    "items": lambda mapping: [key for key, value in mapping.items() if value == "none"],
}


@pytest.mark.slow
@pytest.mark.benchmark
@pytest.mark.parametrize("loop", LOOPS)
def test_a_loop_over_a_watch_without_an_index_costs_little_more_than_one_over_a_dict(loop):
    costs = []

    def prefilter(watched):
        for mapping in (dict(watched["runs"]), watched["runs"]):
            with counted_lines() as lines:
                LOOPS[loop](mapping)
            times = repeat(lambda: LOOPS[loop](mapping), timer=time.process_time, number=20)  # noqa: B023
            costs.append((lines(), min(times)))

    watches = {"runs": Watch("runs.kruntimes.io", keep=lambda run: run["status"].get("assignedPod"))}
    scheduler = scheduler_with(fake_plugin(watches=watches, prefilter=prefilter), 10_000 if TIMED else 500)
    scheduler.run("r")
    scheduler.settle()
    (lines, seconds), (more_lines, more_seconds) = costs[:2]
    sys.stdout.write(f"\nthe loop over {loop} takes {more_seconds / seconds:.2f} times as long as for a dict")
    assert more_lines < lines + 100
    assert not TIMED or more_seconds <= 5 * seconds
