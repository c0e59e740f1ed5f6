"""A reload wakes each waiting Run once, and no result of the former profiles is used afterwards."""

from datetime import timedelta
from typing import Any

import pytest

from harness import SteppedScheduler, refuse
from kruntimes_core import Reject, RuntimePod, Snapshot
from kruntimes_core.engine.clock import SECOND, Now
from kruntimes_core.engine.counters import WakeupSource
from kruntimes_core.engine.plugin_work import PlanWork, ReserveWork
from kruntimes_core.framework.profile import ActivePlugin
from kruntimes_core.testing import condition_object
from kruntimes_core.testing.builders import NOW
from kruntimes_core.testing.plugins import fake_plugin, profiles_of


def test_a_reload_advances_the_engines_clock(scheduler: SteppedScheduler) -> None:
    now = scheduler.now
    later = Now(ticks=now.ticks + SECOND, wall=now.wall + timedelta(seconds=1))
    scheduler.engine.reload(scheduler.engine.profiles, later)
    assert scheduler.engine.now == later


def test_a_reload_wakes_all_waiting_runs_and_counts_the_wakeups(scheduler: SteppedScheduler) -> None:
    def closed(pod: RuntimePod) -> Reject | None:
        return Reject("Closed")

    scheduler = SteppedScheduler(profiles_of(fake_plugin(filter=closed, reasons=["Closed"])))
    scheduler.pod("py-0", runs=2)
    scheduler.run("r1")
    scheduler.run("r2")
    scheduler.settle()
    scheduler.engine.reload(profiles_of(fake_plugin(filter=lambda pod: None)), scheduler.now)
    scheduler.settle()
    assert (scheduler.pod_of("r1"), scheduler.pod_of("r2")) == ("py-0", "py-0")
    assert scheduler.wakeups[WakeupSource.RELOAD] == 2


def raising(*_: Any) -> None:
    raise RuntimeError("broken")


@pytest.mark.parametrize(
    "former",
    [
        fake_plugin(filter=lambda pod: raising()),
        fake_plugin(reserve=lambda pod: Reject("Closed"), reasons=["Closed"]),
        fake_plugin(queue_key=lambda run: raising()),
    ],
    ids=["a plugin fails", "reserve says no", "queue_key fails"],
)
def test_reload_ends_the_backoff_that_the_former_plugins_caused(former: ActivePlugin) -> None:
    scheduler = SteppedScheduler(profiles_of(former))
    scheduler.pod("py-0")
    scheduler.run("r")
    scheduler.advance(70)
    scheduler.engine.reload(profiles_of(fake_plugin(filter=lambda pod: None)), scheduler.now)
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"


def test_a_reload_does_not_shorten_a_retry_delay_or_a_retry_after() -> None:
    scheduler = SteppedScheduler(profiles_of(fake_plugin(filter=lambda pod: None)))
    scheduler.pod("py-0", runs=3)
    stopped = condition_object("Running", False, since=NOW)
    scheduler.run(
        "r1", spec={"retryPolicy": {"backoff": "30s"}}, status={"attempt": 2, "conditions": [stopped]}
    )
    scheduler.run("r2")
    scheduler.disturb("r2", refuse(429, retry_after=30))
    scheduler.settle()
    scheduler.engine.reload(profiles_of(fake_plugin(filter=lambda pod: None)), scheduler.now)
    scheduler.advance(29)
    assert (scheduler.pod_of("r1"), scheduler.pod_of("r2")) == (None, None)
    scheduler.advance(1)
    assert (scheduler.pod_of("r1"), scheduler.pod_of("r2")) == ("py-0", "py-0")


def test_a_plan_by_a_former_profile_is_made_again_after_a_reload() -> None:
    scheduler = SteppedScheduler(profiles_of(fake_plugin(filter=lambda pod: None)))
    scheduler.pod("py-0", runs=2)
    scheduler.run("r")
    scheduler.observe()
    work = scheduler.take()
    closed = fake_plugin(filter=lambda pod: Reject("Closed"), reasons=["Closed"])
    scheduler.engine.reload(profiles_of(closed), scheduler.now)
    scheduler.finish(work)
    scheduler.settle()
    assert scheduler.pod_of("r") is None


def reloaded_during_a_retry(plugin: ActivePlugin) -> SteppedScheduler:
    """The Run `r` waited, a Pod came, and the profile got `plugin` while the old one planned for `r`."""
    scheduler = SteppedScheduler(profiles_of(fake_plugin(filter=lambda pod: None)))
    scheduler.run("r")
    scheduler.settle()
    scheduler.pod("py-0", runs=2)
    scheduler.observe()
    work = scheduler.take()
    assert isinstance(work, PlanWork)
    scheduler.engine.reload(profiles_of(plugin), scheduler.now)
    scheduler.finish(work)
    scheduler.settle()
    return scheduler


def test_a_reserve_hook_loaded_during_a_retry_is_called() -> None:
    scheduler = reloaded_during_a_retry(fake_plugin(reserve=lambda: Reject("Spent"), reasons=["Spent"]))
    scheduler.run("later")
    scheduler.settle()
    assert (scheduler.pod_of("r"), scheduler.pod_of("later")) == (None, None)


def test_a_snapshot_filter_loaded_during_a_retry_is_retried_when_a_target_appears() -> None:
    def by_snapshot(snapshot: Snapshot) -> Reject | None:
        return None if snapshot.targets else Reject("Alone")

    scheduler = reloaded_during_a_retry(fake_plugin(filter=by_snapshot, reasons=["Alone"]))
    scheduler.run("t", runtime="js", pod="js-0")
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"


@pytest.mark.parametrize(
    ("former", "new", "pod"),
    [(lambda: Reject("No"), None, "py-0"), (raising, None, "py-0"), (lambda: None, Reject("No"), None)],
    ids=["it rejects", "it fails", "it accepts"],
)
def test_a_reserve_result_from_before_a_reload_is_discarded_and_unreserved(
    former: Any, new: Reject | None, pod: str | None
) -> None:
    given_back: list[bool] = []
    keeper = fake_plugin(
        reserve=lambda: former(), unreserve=lambda bound: given_back.append(bound), reasons=["No"]
    )
    scheduler = SteppedScheduler(profiles_of(keeper))
    scheduler.pod("py-0")
    scheduler.run("r")
    scheduler.observe()
    scheduler.finish(scheduler.take())
    work = scheduler.take()
    assert isinstance(work, ReserveWork)
    scheduler.engine.reload(profiles_of(fake_plugin(reserve=lambda: new, reasons=["No"])), scheduler.now)
    scheduler.finish(work)
    scheduler.settle()
    assert (scheduler.pod_of("r"), given_back) == (pod, [False])


def test_a_pod_that_reserve_rejected_before_a_reload_is_tried_again_at_once() -> None:
    scheduler = SteppedScheduler(profiles_of(fake_plugin(reserve=lambda pod: Reject("No"), reasons=["No"])))
    scheduler.pod("py-0")
    scheduler.pod("py-1")
    scheduler.run("r")
    scheduler.observe()
    while scheduler.works["PlanWork"] < 2:
        scheduler.finish(scheduler.take())
    scheduler.engine.reload(profiles_of(fake_plugin(filter=lambda pod: None)), scheduler.now)
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"


def test_a_reloaded_profile_of_the_same_name_gets_its_own_wakeup_conditions() -> None:
    """A new profile may reuse the memory address of an old one, so nothing may be cached by `id`."""

    def by_snapshot(pod: RuntimePod, snapshot: Snapshot) -> Reject | None:
        return None if len(snapshot.targets) else Reject("Alone")

    scheduler = SteppedScheduler(
        profiles_of(fake_plugin(filter=lambda pod: Reject("Closed"), reasons=["Closed"]))
    )
    scheduler.pod("py-0", runs=2)
    scheduler.run("r")
    scheduler.settle()
    for number in range(50):
        scheduler.engine.reload(
            profiles_of(fake_plugin(filter=lambda pod: Reject("No"), reasons=["No"])), scheduler.now
        )
        scheduler.settle()
        scheduler.engine.reload(
            profiles_of(fake_plugin(filter=by_snapshot, reasons=["Alone"])), scheduler.now
        )
        scheduler.settle()
        scheduler.run("t", uid=f"t{number}", runtime="js", pod="js-0")
        scheduler.settle()
        assert scheduler.pod_of("r") == "py-0"
        scheduler.delete("t")
        scheduler.delete("r")
        scheduler.run("r", uid=f"r{number}")
        scheduler.settle()


def test_after_a_reload_no_run_joins_an_old_class_that_is_still_being_planned() -> None:
    """The wakeup conditions of that class come from the former plugins."""

    def by_snapshot(pod: RuntimePod, snapshot: Snapshot) -> Reject | None:
        return None if len(snapshot.targets) else Reject("Alone")

    scheduler = SteppedScheduler(
        profiles_of(fake_plugin(filter=lambda pod: Reject("Closed"), reasons=["Closed"]))
    )
    scheduler.run("r1")
    scheduler.run("r2")
    scheduler.settle()
    scheduler.pod("py-0", runs=2)
    scheduler.observe()
    work = scheduler.take()
    scheduler.engine.reload(profiles_of(fake_plugin(filter=by_snapshot, reasons=["Alone"])), scheduler.now)
    scheduler.work()
    scheduler.finish(work)
    scheduler.settle()
    scheduler.run("t", runtime="js", pod="js-0")
    scheduler.settle()
    assert (scheduler.pod_of("r1"), scheduler.pod_of("r2")) == ("py-0", "py-0")
