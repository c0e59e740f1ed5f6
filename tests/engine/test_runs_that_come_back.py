"""A Run that is Pending again frees its Pod and is placed again; one that has ended frees its reservation."""

import pytest

from harness import SteppedScheduler, defer_response
from kruntimes_core.engine.counters import WakeupSource
from kruntimes_core.testing import affinity_object, condition_object, term_object
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.harness import RUNS
from kruntimes_core.testing.plugins import fake_plugin, profiles_of, supplied_plugins

PENDING = {"phase": "Pending", "assignedPod": None, "assignedPodUID": None}


@pytest.mark.parametrize("status", [PENDING, {"phase": "Failed"}, None], ids=["Pending", "ended", "deleted"])
@pytest.mark.parametrize("was", ["active", "assumed"])
def test_the_wakeup_source_says_whether_the_run_that_left_was_active_or_assumed(scheduler, was, status):
    scheduler.pod("py-0")
    scheduler.run("leaves")
    scheduler.run("next")
    scheduler.observe()
    if was == "assumed":
        scheduler.watches.pause(RUNS)
    scheduler.settle()
    scheduler.engine.counters.wakeups.clear()
    if status:
        scheduler.change("leaves", status=status)
    else:
        scheduler.delete("leaves")
    scheduler.relist(RUNS)
    assert scheduler.usage() == {}
    scheduler.settle()
    assert scheduler.pod_of("next") == "py-0"
    source = WakeupSource.CAPACITY_RELEASED if was == "active" else WakeupSource.RESERVATION_RELEASED
    assert scheduler.wakeups == {source: 1}


@pytest.mark.parametrize("seen", ["active", "by the response", "before the response"])
def test_a_run_that_is_pending_again_is_placed_again_and_its_attempts_count_from_zero(scheduler, seen):
    scheduler.pod("py-0")
    scheduler.run("r")
    scheduler.observe()
    if seen != "active":
        scheduler.watches.pause(RUNS)
    if seen == "before the response":
        scheduler.disturb("r", defer_response)
    scheduler.settle()
    scheduler.change("r", status=PENDING | {"attempt": 2})
    scheduler.relist(RUNS)
    if scheduler.deferred:
        scheduler.release("r")
    assert scheduler.engine.find(NAMESPACE, "r").attempts == 0
    scheduler.settle()
    assert (scheduler.pod_of("r"), scheduler.usage()) == ("py-0", {"runs": 1})


def test_a_retry_delay_runs_while_the_scheduler_is_a_standby(scheduler):
    scheduler.engine.stand_down(scheduler.now)
    scheduler.pod("py-0")
    stopped = condition_object("Running", False, since=scheduler.now.wall.replace(year=2030))
    scheduler.run("r", status={"attempt": 2, "conditions": [stopped]})
    scheduler.advance(1)
    scheduler.engine.lead(scheduler.now)
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"


@pytest.mark.parametrize(
    ("leave", "bound"),
    [
        (lambda scheduler: scheduler.end("r"), False),
        (lambda scheduler: scheduler.delete("r"), False),
        (lambda scheduler: None, True),
    ],
    ids=["ended", "deleted", "seen on the Pod"],
)
def test_a_reservation_ends_as_bound_only_if_the_run_was_seen_on_its_pod(leave, bound):
    ends = []
    plugin = fake_plugin(reserve=lambda: None, unreserve=lambda bound: ends.append(bound))
    scheduler = SteppedScheduler(profiles_of(*supplied_plugins(), plugin))
    scheduler.pod("py-0")
    scheduler.run("r")
    scheduler.observe()
    scheduler.watches.pause(RUNS)
    scheduler.settle()
    leave(scheduler)
    scheduler.relist(RUNS)
    scheduler.settle()
    assert ends == [bound]


def test_a_run_keeps_a_large_affinity_if_it_is_pending_again_before_it_was_seen_active(scheduler):
    """Only a Run that is not Pending may lose its affinity to save memory."""
    apart = term_object({"app": "noisy"})
    others = [term_object({"app": f"other-{number}" + "x" * 50}) for number in range(30)]
    scheduler.pod("py-0", runs=2)
    scheduler.run("r", affinity=affinity_object(required_anti=[apart, *others]))
    scheduler.observe()
    scheduler.watches.pause(RUNS)
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"

    scheduler.change("r", status=PENDING)
    scheduler.run("noisy", labels={"app": "noisy"}, pod="py-0")
    scheduler.relist(RUNS)
    scheduler.settle()
    assert scheduler.pod_of("r") is None
