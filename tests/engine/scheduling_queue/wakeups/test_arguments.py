"""The arguments that a hook takes and reads decide which changes wake a waiting Run."""

from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Any

import pytest
from engine_scenes import in_work

from harness import SteppedScheduler
from kruntimes_core import LabelSelector, Reject, RuntimePod, Snapshot, Targets
from kruntimes_core.engine.counters import WakeupSource
from kruntimes_core.framework.profile import ActivePlugin
from kruntimes_core.testing import matching
from kruntimes_core.testing.builders import NOW
from kruntimes_core.testing.plugins import fake_plugin, profiles_of

# Prefilters


@pytest.fixture
def asking() -> Callable[[Callable[[Targets], Any]], SteppedScheduler]:
    """Makes schedulers whose only plugin rejects every Pod until `read(targets)` is true."""

    def make(read: Callable[[Targets], Any]) -> SteppedScheduler:
        def prefilter(targets: Targets) -> bool:
            return bool(read(targets))

        def closed(pod: RuntimePod, state: bool) -> Reject | None:
            return None if state else Reject("Closed")

        scheduler = SteppedScheduler(
            profiles_of(fake_plugin(prefilter=prefilter, filter=closed, reasons=["Closed"]))
        )
        scheduler.pod("py-0", runs=9)
        scheduler.run("r")
        scheduler.settle()
        return scheduler

    return make


APP_A: LabelSelector = matching(app="a")


def test_after_targets_any_a_run_is_woken_only_when_the_result_changes(
    asking: Callable[..., SteppedScheduler],
) -> None:
    scheduler = asking(lambda targets: targets.any(APP_A) and False)
    cycles = []
    for number in range(3):
        scheduler.run(f"t{number}", labels={"app": "a"}, pod="js-0")
        scheduler.settle()
        cycles.append(scheduler.cycles)
    scheduler.run("other", labels={"app": "b"}, pod="js-0")
    scheduler.settle()
    cycles.append(scheduler.cycles)
    assert cycles == [2, 2, 2, 2]


def test_after_targets_count_a_run_is_woken_by_each_matching_target(
    asking: Callable[..., SteppedScheduler],
) -> None:
    scheduler = asking(lambda targets: targets.count(APP_A) >= 3)
    for number in range(3):
        assert scheduler.pod_of("r") is None
        scheduler.run(f"t{number}", labels={"app": "a"}, pod="js-0")
        scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"
    assert scheduler.cycles == 4


@pytest.mark.parametrize(
    "read",
    [
        lambda t: sum(n for _, n in t.items()) >= 2,
        lambda t: len(t) >= 2,
        lambda t: any(k.get("app") == "b" for k in t),
    ],
    ids=["items", "len", "iteration"],
)
def test_after_reading_all_targets_a_run_is_woken_by_any_new_target(
    asking: Callable[..., SteppedScheduler], read: Callable[[Targets], bool]
) -> None:
    scheduler = asking(read)
    scheduler.run("t1", labels={"app": "a"}, pod="js-0")
    scheduler.settle()
    assert scheduler.pod_of("r") is None
    scheduler.run("t2", labels={"app": "b"}, pod="js-0")
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"


def test_a_run_whose_prefilter_read_no_targets_is_not_woken_by_them(
    asking: Callable[..., SteppedScheduler],
) -> None:
    scheduler = asking(lambda targets: False)
    scheduler.run("t", labels={"app": "a"}, pod="js-0")
    scheduler.settle()
    assert scheduler.cycles == 1


def waits_for_a_workspace() -> SteppedScheduler:
    """A Run `r`, not observed yet, that a prefilter blocks until its namespace has any workspace."""

    def prefilter(snapshot: Snapshot) -> int:
        return len(snapshot.workspaces)

    def closed(pod: RuntimePod, state: int) -> Reject | None:
        return None if state else Reject("Closed")

    scheduler = SteppedScheduler(
        profiles_of(fake_plugin(prefilter=prefilter, filter=closed, reasons=["Closed"]))
    )
    scheduler.pod("py-0")
    scheduler.run("r")
    return scheduler


def test_a_change_during_a_plan_is_not_lost_if_the_prefilter_takes_the_snapshot() -> None:
    scheduler = waits_for_a_workspace()
    with in_work(scheduler):
        scheduler.workspace("ws")
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"


# Filters that may depend on more


DOORS: dict[str, Callable[[list[bool]], ActivePlugin]] = {
    "prefilter names snapshot": lambda shut: fake_plugin(
        prefilter=lambda snapshot: bool(shut),
        filter=lambda pod, state: Reject("Shut") if state else None,
        reasons=["Shut"],
    ),
    "filter names snapshot": lambda shut: fake_plugin(
        filter=lambda pod, snapshot: Reject("Shut") if shut else None, reasons=["Shut"]
    ),
    "stateful prefilter": lambda shut: fake_plugin(
        prefilter=lambda: bool(shut),
        filter=lambda pod, state: Reject("Shut") if state else None,
        reasons=["Shut"],
        stateful=True,
    ),
    "stateful filter": lambda shut: fake_plugin(
        filter=lambda pod: Reject("Shut") if shut else None, reasons=["Shut"], stateful=True
    ),
}
ANY_CHANGE: dict[str, Callable[..., object]] = {
    "a workspace": lambda scheduler, **where: scheduler.workspace("ws", **where),
    "a Pod of another Runtime": lambda scheduler, **where: scheduler.pod("js-0", runtime="js", **where),
    "a target on a Pod that is not known": lambda scheduler, **where: scheduler.run("t", pod="js-9", **where),
    "a placement": lambda scheduler, **where: scheduler.run("t", runtime="go", **where),
}


@pytest.mark.parametrize("change", ANY_CHANGE)
@pytest.mark.parametrize("door", DOORS)
def test_a_hook_that_is_stateful_or_takes_the_snapshot_is_retried_at_any_change_in_its_namespace(
    door: str, change: str
) -> None:
    shut = [True]
    scheduler = SteppedScheduler(profiles_of(DOORS[door](shut)))
    scheduler.pod("py-0", runs=9)
    scheduler.run("r")
    scheduler.settle()
    assert scheduler.pod_of("r") is None
    if change == "a placement":
        scheduler.pod("go-0", runtime="go", runs=9)
        scheduler.settle()
        assert scheduler.pod_of("r") is None
    shut.clear()
    ANY_CHANGE[change](scheduler, namespace="team-b")
    scheduler.settle()
    assert scheduler.pod_of("r") is None
    ANY_CHANGE[change](scheduler)
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"


def test_a_filter_that_takes_the_run_decides_for_each_waiting_run_separately() -> None:
    def odd_only(pod: RuntimePod, run: Any) -> Reject | None:
        return None if run.labels.get("odd") else Reject("Even")

    scheduler = SteppedScheduler(profiles_of(fake_plugin(filter=odd_only, reasons=["Even"])))
    for number in range(4):
        scheduler.run(f"r{number}", labels={"odd": "yes"} if number % 2 else {})
    scheduler.settle()
    scheduler.pod("py-0", runs=9)
    scheduler.settle()
    assert [scheduler.pod_of(f"r{number}") for number in range(4)] == [None, "py-0", None, "py-0"]


@pytest.mark.parametrize("by", ["pod", "prefilter"])
def test_retry_at_wakes_a_run_at_that_time_and_not_before(by: str) -> None:
    opens = NOW + timedelta(seconds=17)

    def closed(now: datetime) -> Reject | None:
        return None if now >= opens else Reject("Closed", retry_at=opens)

    def by_pod(pod: RuntimePod, snapshot: Snapshot) -> Reject | None:
        return closed(snapshot.now)

    def prefilter(snapshot: Snapshot) -> bool:
        return snapshot.now >= opens

    def by_state(pod: RuntimePod, state: bool) -> Reject | None:
        return None if state else Reject("Closed", retry_at=opens)

    plugin = (
        fake_plugin(filter=by_pod, reasons=["Closed"])
        if by == "pod"
        else fake_plugin(prefilter=prefilter, filter=by_state, reasons=["Closed"])
    )
    scheduler = SteppedScheduler(profiles_of(plugin))
    scheduler.pod("py-0")
    scheduler.run("r")
    scheduler.advance(16.999)
    assert (scheduler.pod_of("r"), scheduler.cycles) == (None, 1)
    scheduler.advance(0.001)
    assert scheduler.pod_of("r") == "py-0"
    assert scheduler.wakeups == {WakeupSource.TIMER: 1}


def test_retry_at_in_the_past_makes_no_loop() -> None:
    def closed(pod: RuntimePod, snapshot: Snapshot) -> Reject:
        return Reject("Closed", retry_at=NOW)

    scheduler = SteppedScheduler(profiles_of(fake_plugin(filter=closed, reasons=["Closed"])))
    scheduler.pod("py-0", beating=False)
    scheduler.run("r")
    scheduler.advance(10)
    assert scheduler.cycles == 1


def test_a_run_is_woken_at_the_earliest_retry_at_of_its_rejections() -> None:
    def closed(pod: RuntimePod, snapshot: Snapshot) -> Reject | None:
        opens = NOW + timedelta(seconds=10 if pod.name == "py-1" else 20)
        if pod.usage:
            return Reject("Full")
        return None if snapshot.now >= opens else Reject("Closed", retry_at=opens)

    scheduler = SteppedScheduler(profiles_of(fake_plugin(filter=closed, reasons=["Closed", "Full"])))
    for name in ("py-0", "py-1"):
        scheduler.pod(name, runs=1)
    scheduler.run("r1")
    scheduler.run("r2")
    scheduler.advance(10)
    assert (scheduler.pod_of("r1"), scheduler.pod_of("r2")) == ("py-1", None)
    scheduler.advance(10)
    assert scheduler.pod_of("r2") == "py-0"
