"""A target that appears or ends wakes the Runs whose affinity matches it."""

from typing import Any

import pytest

from harness import SteppedScheduler, defer_request
from kruntimes_core.engine.counters import WakeupSource
from kruntimes_core.testing import affinity_object, term_object


def near(app: str) -> dict[str, Any]:
    return affinity_object(required=[term_object({"app": app})])


def test_a_new_target_wakes_a_run_with_affinity_to_it(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0")
    scheduler.pod("py-1", runs=2)
    scheduler.run("r", affinity=near("a"))
    scheduler.settle()
    scheduler.run("t", labels={"app": "a"}, pod="py-1")
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-1"
    assert scheduler.wakeups[WakeupSource.TARGET] == 1


@pytest.mark.parametrize("runtime", ["py", "js"])
def test_a_run_with_self_affinity_may_go_anywhere_once_its_last_peer_ends(
    scheduler: SteppedScheduler, runtime: str
) -> None:
    """Whatever Runtime it ran on: the freed Pod need not be a candidate."""
    scheduler.pod(f"{runtime}-x", runtime=runtime)
    scheduler.pod("py-1", runs=4)
    scheduler.run("x", runtime=runtime, labels={"app": "a"}, pod=f"{runtime}-x")
    scheduler.run("r", labels={"app": "a"}, affinity=near("a"))
    scheduler.settle()
    assert scheduler.pod_of("r") is None
    scheduler.end("x")
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-1"


def test_a_target_that_is_assumed_counts_before_it_is_written(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0", runs=2)
    scheduler.run("r", affinity=near("a"))
    scheduler.settle()
    scheduler.disturb("t", defer_request)
    scheduler.run("t", labels={"app": "a"})
    scheduler.settle()
    assert scheduler.pod_of("t") is None
    assert scheduler.pod_of("r") == "py-0"


def test_a_target_in_another_runtime_costs_the_waiting_run_one_cycle(
    scheduler: SteppedScheduler,
) -> None:
    scheduler.pod("py-0", runs=2)
    scheduler.pod("js-0", runtime="js", runs=2)
    scheduler.run("r", affinity=near("a"))
    scheduler.settle()
    cycles = scheduler.cycles
    scheduler.run("t", runtime="js", labels={"app": "a"})
    scheduler.advance(20)
    assert scheduler.pod_of("t") == "js-0"
    assert scheduler.pod_of("r") is None
    assert scheduler.cycles == cycles + 2


def test_relabelling_an_active_run_is_a_change_of_targets(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0", runs=4)
    scheduler.run("x", labels={"app": "b"}, pod="py-0")
    scheduler.run("near-a", affinity=near("a"))
    scheduler.run("away-b", affinity=affinity_object(required_anti=[term_object({"app": "b"})]))
    scheduler.settle()
    assert (scheduler.pod_of("near-a"), scheduler.pod_of("away-b")) == (None, None)
    scheduler.change("x", metadata={"labels": {"app": "a"}})
    scheduler.settle()
    assert (scheduler.pod_of("near-a"), scheduler.pod_of("away-b")) == ("py-0", "py-0")


def test_deleting_an_assumed_target_wakes_runs_of_other_runtimes(
    scheduler: SteppedScheduler,
) -> None:
    """A Run with affinity to its own labels may go anywhere once no other Run matches."""
    scheduler.pod("py-0", runs=4)
    scheduler.pod("js-0", runtime="js", runs=1)
    scheduler.disturb("t", defer_request)
    scheduler.run("t", runtime="js", labels={"app": "a"})
    scheduler.settle()
    scheduler.run("r", labels={"app": "a"}, affinity=near("a"))
    scheduler.settle()
    assert scheduler.pod_of("r") is None
    scheduler.delete("t")
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"
    assert scheduler.wakeups[WakeupSource.TARGET] == 1
