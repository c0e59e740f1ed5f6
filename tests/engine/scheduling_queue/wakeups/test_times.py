"""Timers wake Runs after a retry delay, a backoff or the `retry_at` of a rejection."""

from datetime import timedelta

import pytest
from engine_scenes import full

from harness import SteppedScheduler, refuse
from kruntimes_core import Reject, RuntimePod, Snapshot
from kruntimes_core.engine.clock import ticks
from kruntimes_core.engine.counters import WakeupSource
from kruntimes_core.testing import condition_object
from kruntimes_core.testing.builders import NAMESPACE, NOW
from kruntimes_core.testing.harness import PODS
from kruntimes_core.testing.plugins import fake_plugin, profiles_of

PAUSE = timedelta(seconds=0.1)


def test_a_retry_delay_and_a_backoff_wake_by_timer(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0", runs=2)
    scheduler.run(
        "delayed",
        status={"attempt": 2, "conditions": [condition_object("Running", False, since=NOW)]},
    )
    scheduler.disturb("refused", refuse(422))
    scheduler.run("refused")
    scheduler.advance(1)
    assert (scheduler.pod_of("delayed"), scheduler.pod_of("refused")) == ("py-0", "py-0")
    assert scheduler.wakeups == {WakeupSource.TIMER: 2}


def test_an_expired_heartbeat_wakes_a_waiting_run_once(
    scheduler: SteppedScheduler,
) -> None:
    """The Run is planned again, and the Pod is rejected as unavailable."""
    full(scheduler)
    scheduler.silence("py-0")
    scheduler.advance(29)
    assert scheduler.pod_of("r") is None
    assert scheduler.wakeups[WakeupSource.TIMER] == 1


def test_retry_at_is_kept_while_the_only_run_of_its_class_is_being_planned() -> None:
    opens = NOW + timedelta(seconds=8)

    def nap(pod: RuntimePod, snapshot: Snapshot) -> Reject | None:
        return Reject("Naps", retry_at=opens) if snapshot.now < opens else None

    scheduler = SteppedScheduler(profiles_of(fake_plugin(filter=nap, reasons=["Naps"])))
    scheduler.pod("py-0")
    scheduler.run("r")
    scheduler.settle()
    scheduler.server.change(PODS, NAMESPACE, "py-0", {"metadata": {"annotations": {"edit": "1"}}})
    scheduler.observe()
    work = scheduler.take()
    assert scheduler.engine.wake_at is not None  # a driver may ask at any time, and the alarm stays
    scheduler.finish(work)
    scheduler.silence("py-0")
    scheduler.advance(8)
    assert scheduler.pod_of("r") == "py-0"


def test_the_retry_timer_of_a_deleted_run_is_dropped(scheduler: SteppedScheduler) -> None:
    stopped = condition_object("Running", False, since=NOW)
    policy = {"retryPolicy": {"maxAttempts": 9, "backoff": "10s"}}
    scheduler.run("r1", spec=policy, status={"attempt": 2, "conditions": [stopped]})
    scheduler.run("r2", spec=policy, status={"attempt": 3, "conditions": [stopped]})
    scheduler.settle()
    assert scheduler.engine.wake_at == ticks(10)
    scheduler.delete("r1")
    scheduler.observe()
    assert scheduler.engine.wake_at == ticks(20)
    scheduler.delete("r2")
    scheduler.observe()
    assert scheduler.engine.wake_at == ticks(30)  # the sweep


def test_a_cached_retry_at_wakes_its_run_only_once() -> None:
    """The filter does not take the time, so its result stays valid and more retries would change nothing."""
    opens = NOW + timedelta(seconds=8)
    asleep = fake_plugin(filter=lambda pod: Reject("Naps", retry_at=opens), reasons=["Naps"])
    scheduler = SteppedScheduler(profiles_of(asleep))
    scheduler.pod("py-0")
    scheduler.run("r")
    scheduler.advance(29)
    assert scheduler.wakeups == {WakeupSource.TIMER: 1}
    assert scheduler.cycles == 2
    scheduler.advance(60)
    assert scheduler.cycles == 2 + 2  # the sweeps


def test_a_retry_at_that_is_already_past_wakes_no_run() -> None:
    past = NOW - timedelta(seconds=8)
    asleep = fake_plugin(filter=lambda pod, snapshot: Reject("Naps", retry_at=past), reasons=["Naps"])
    scheduler = SteppedScheduler(profiles_of(asleep))
    scheduler.pod("py-0")
    scheduler.run("r")
    scheduler.advance(29)
    assert (scheduler.wakeups, scheduler.cycles) == ({}, 1)


def test_an_immediate_retry_at_is_limited_to_ten_retries_a_second() -> None:
    def naps(pod: RuntimePod, snapshot: Snapshot) -> Reject:
        return Reject("Naps", retry_at=snapshot.now + timedelta(microseconds=1))

    scheduler = SteppedScheduler(profiles_of(fake_plugin(filter=naps, reasons=["Naps"])))
    scheduler.pod("py-0")
    scheduler.run("r")
    scheduler.settle()
    scheduler.advance(1)
    assert scheduler.wakeups == {WakeupSource.TIMER: 10}
    assert scheduler.cycles == 1 + 10
    assert scheduler.engine.counters.early_retries == {"Fake": 11}


@pytest.mark.parametrize(
    ("away", "early"),
    [(timedelta(microseconds=1), 3), (timedelta(microseconds=99_999), 3), (PAUSE, 0)],
    ids=str,
)
def test_a_retry_at_below_the_minimum_pause_is_counted_against_its_plugin(
    away: timedelta, early: int
) -> None:
    """Of several rejections, the one with the earliest `retry_at` counts."""
    later = fake_plugin(
        "Later",
        filter=lambda pod: Reject("No", retry_at=NOW + timedelta(hours=1)) if pod.name == "py-0" else None,
        reasons=["No"],
    )
    soon = fake_plugin(
        "Soon", filter=lambda pod, snapshot: Reject("No", retry_at=snapshot.now + away), reasons=["No"]
    )
    scheduler = SteppedScheduler(profiles_of(later, soon))
    scheduler.pod("py-0")
    scheduler.pod("py-1")
    scheduler.run("r")
    scheduler.settle()
    scheduler.advance(0.2)
    assert scheduler.engine.counters.early_retries == ({"Soon": early} if early else {})


def test_the_minimum_pause_between_retries_applies_to_each_class() -> None:
    """Each is a class of its own, by its state."""
    scheduler = SteppedScheduler(
        profiles_of(
            fake_plugin(
                prefilter=lambda run: run.name,
                filter=lambda pod, state, snapshot: Reject(
                    "Naps", retry_at=snapshot.now + timedelta.resolution
                ),
                reasons=["Naps"],
            )
        )
    )
    scheduler.pod("py-0")
    for number in range(3):
        scheduler.run(f"r{number}")
    scheduler.settle()
    scheduler.advance(1)
    assert scheduler.cycles == 3 * (1 + 10)


def test_a_reserve_that_asks_to_be_called_again_at_once_waits_for_its_backoff() -> None:
    def reserve(pod: RuntimePod) -> Reject:
        return Reject("Taken", retry_at=NOW + timedelta.resolution)

    scheduler = SteppedScheduler(profiles_of(fake_plugin(reserve=reserve, reasons=["Taken"])))
    scheduler.pod("py-0")
    scheduler.run("r")
    scheduler.settle()
    scheduler.advance(6)
    assert scheduler.cycles == 3 * 2  # at once and after 1 and 3 seconds: a plan, and one without the Pod
