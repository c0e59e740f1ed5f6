"""How long a Runtime Pod is trusted: exact limits, clocks that jump, probes from the future."""

from datetime import timedelta

import pytest

from harness import SteppedScheduler
from kruntimes_core.engine import events
from kruntimes_core.model.pod import Unavailability
from kruntimes_core.testing import pod_object
from kruntimes_core.testing.builders import NAMESPACE, NOW
from kruntimes_core.testing.harness import PODS

MICROSECOND = 0.000_001


def pod_event(scheduler: SteppedScheduler, **fields: object) -> events.PodObserved:
    observation = scheduler.server.decoder.pod(pod_object(**fields))  # type: ignore[arg-type]
    assert observation is not None
    return events.PodObserved(observation)


def test_a_heartbeat_or_an_irrelevant_edit_keeps_the_same_pod_object(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0")
    scheduler.settle()
    before = scheduler.pods()["py-0"]
    scheduler.advance(3)
    scheduler.beat("py-0")
    scheduler.server.change(PODS, NAMESPACE, "py-0", {"metadata": {"finalizers": ["example.com/x"]}})
    scheduler.settle()
    assert scheduler.pods()["py-0"] is before


def test_a_heartbeat_is_fresh_at_exactly_15_seconds_and_stale_just_after(
    scheduler: SteppedScheduler,
) -> None:
    scheduler.pod("py-0", beating=False)
    scheduler.advance(15)
    assert scheduler.pods()["py-0"].available
    scheduler.advance(MICROSECOND)
    assert scheduler.pods()["py-0"].unavailable is Unavailability.HEARTBEAT_STALE


def test_a_heartbeat_that_is_exactly_15_seconds_old_when_first_seen_is_fresh(
    scheduler: SteppedScheduler,
) -> None:
    scheduler.pod("py-0", beating=False, probed_at=NOW - timedelta(seconds=15))
    scheduler.pod("py-1", beating=False, probed_at=NOW - timedelta(seconds=16))
    scheduler.settle()
    assert scheduler.pods()["py-0"].available
    assert not scheduler.pods()["py-1"].available


def test_the_engine_sets_a_timer_for_when_a_heartbeat_becomes_stale(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0", beating=False)
    scheduler.settle()
    assert scheduler.engine.wake_at == 15_000_001


def test_a_heartbeat_after_the_limit_makes_the_pod_available_again(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0", beating=False)
    scheduler.advance(20)
    scheduler.run("r")
    scheduler.settle()
    assert scheduler.pod_of("r") is None
    scheduler.advance(10)
    scheduler.beat("py-0")
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"


def test_a_probe_time_in_the_future_counts_from_when_it_was_first_seen_and_no_edit_renews_it(
    scheduler: SteppedScheduler,
) -> None:
    scheduler.pod("py-0", beating=False, probed_at=NOW + timedelta(hours=1))
    scheduler.settle()
    for step in range(14):
        scheduler.advance(1)
        scheduler.server.change(PODS, NAMESPACE, "py-0", {"metadata": {"annotations": {"edit": str(step)}}})
        scheduler.relist(PODS)
    scheduler.advance(1)
    assert scheduler.pods()["py-0"].available
    scheduler.advance(MICROSECOND)
    assert not scheduler.pods()["py-0"].available


@pytest.mark.parametrize("meanwhile", ["go", None], ids=["another Runtime", "no Runtime"])
def test_changing_the_runtime_label_and_back_does_not_renew_a_heartbeat(
    scheduler: SteppedScheduler, meanwhile: str | None
) -> None:
    scheduler.pod("py-0", beating=False, probed_at=NOW + timedelta(hours=1))
    scheduler.advance(10)
    for runtime in (meanwhile, "py"):
        scheduler.server.change(PODS, NAMESPACE, "py-0", {"metadata": {"labels": {"runtime": runtime}}})
        scheduler.settle()
    scheduler.advance(5)
    assert scheduler.pods()["py-0"].available
    scheduler.advance(MICROSECOND)
    assert not scheduler.pods()["py-0"].available


def test_a_future_probe_time_counts_afresh_for_a_recreated_pod(scheduler: SteppedScheduler) -> None:
    future = NOW + timedelta(hours=1)
    scheduler.pod("py-0", beating=False, probed_at=future)
    scheduler.advance(10)
    scheduler.pod("py-0", uid="uid-next", beating=False, probed_at=future)
    scheduler.advance(10)
    assert scheduler.pods()["py-0"].available
    scheduler.advance(5 + MICROSECOND)
    assert not scheduler.pods()["py-0"].available


@pytest.mark.parametrize("uid", ["uid-py-0", "uid-next"])
def test_a_heartbeat_that_runs_out_earlier_than_the_one_before_is_noticed_in_time(
    scheduler: SteppedScheduler, uid: str
) -> None:
    """After an edit or a replacement of the Pod, the timer of the earlier heartbeat would fire too late."""
    scheduler.pod("py-0", beating=False, probed_at=NOW + timedelta(hours=1))
    scheduler.advance(1)
    scheduler.tell(pod_event(scheduler, uid=uid, version="1000", probed_at=NOW - timedelta(seconds=9)))
    scheduler.advance(5)
    assert scheduler.pods()["py-0"].available
    scheduler.advance(MICROSECOND)
    assert not scheduler.pods()["py-0"].available


def test_a_jump_of_the_wall_clock_does_not_change_the_age_of_a_known_heartbeat(
    scheduler: SteppedScheduler,
) -> None:
    scheduler.pod("py-0", beating=False)
    scheduler.settle()
    scheduler.jump(3_600)
    scheduler.advance(15)
    assert scheduler.pods()["py-0"].available
    scheduler.jump(-7_200)
    scheduler.advance(MICROSECOND)
    assert not scheduler.pods()["py-0"].available


def test_a_pod_made_stale_by_a_clock_jump_recovers_with_a_heartbeat_after_the_clock_is_fixed(
    scheduler: SteppedScheduler,
) -> None:
    scheduler.pod("py-0")
    scheduler.settle()
    scheduler.jump(3_600)
    scheduler.beat("py-0", probed_at=NOW + timedelta(seconds=1))
    scheduler.settle()
    assert not scheduler.pods()["py-0"].available
    scheduler.jump(-3_600)
    scheduler.beat("py-0", probed_at=NOW + timedelta(seconds=2))
    scheduler.settle()
    assert scheduler.pods()["py-0"].available


@pytest.mark.parametrize(
    "runtimed",
    [
        {"type": "kruntimes.io/RuntimedReady", "status": "True", "lastProbeTime": None},
        {"type": "kruntimes.io/RuntimedReady", "status": "True"},
        {"type": "kruntimes.io/RuntimedReady", "status": "Unknown", "lastProbeTime": "2026-01-02T03:04:05Z"},
        {"type": "SomethingElse", "status": "True", "lastProbeTime": "2026-01-02T03:04:05Z"},
    ],
    ids=["null", "no time", "Unknown", "absent"],
)
def test_a_pod_without_a_probe_that_can_be_trusted_is_not_available(
    scheduler: SteppedScheduler, runtimed: dict[str, str | None]
) -> None:
    pod = pod_object("py-0")
    pod["status"]["conditions"][1] = runtimed
    scheduler.server.create(pod)
    scheduler.run("r")
    scheduler.advance(20)
    assert not scheduler.pods()["py-0"].available
    assert scheduler.pod_of("r") is None


def test_a_heartbeat_that_runs_out_while_a_plan_is_under_way_stops_the_bind(
    scheduler: SteppedScheduler,
) -> None:
    scheduler.pod("py-0", beating=False)
    scheduler.run("r")
    scheduler.observe()
    work = scheduler.take()
    scheduler.advance(15 + MICROSECOND)
    scheduler.finish(work)
    scheduler.settle()
    assert scheduler.pod_of("r") is None


@pytest.mark.parametrize("step", ["take", "finish", "send"])
def test_no_decision_trusts_a_heartbeat_that_ran_out_however_late_the_timer_is(
    scheduler: SteppedScheduler, step: str
) -> None:
    scheduler.pod("py-0", beating=False)
    scheduler.run("r")
    scheduler.observe()
    if step == "take":
        scheduler.pass_time(15 + MICROSECOND, tick=False)
    work = scheduler.take()
    if step == "finish":
        scheduler.pass_time(15 + MICROSECOND, tick=False)
    scheduler.finish(work)
    if step == "send":
        scheduler.pass_time(15 + MICROSECOND, tick=False)
    scheduler.settle()
    assert scheduler.pod_of("r") is None
