"""The scheduling cycle: which Run is planned next, and what is checked again before a Pod is reserved."""

from collections.abc import Callable
from typing import Any

import pytest
from engine_scenes import in_work

from harness import SteppedScheduler, defer_request
from kruntimes_core import InvalidRun, Reject, RuntimePod, Snapshot, Targets
from kruntimes_core.engine.counters import ConflictStage
from kruntimes_core.engine.plugin_work import CheckWork
from kruntimes_core.testing import affinity_object, term_object
from kruntimes_core.testing.builders import NAMESPACE, matching
from kruntimes_core.testing.harness import PODS, RUNS
from kruntimes_core.testing.plugins import fake_plugin, profiles_of

# What is taken first: nothing before all is known, and then in order of arrival.


def test_nothing_is_decided_before_runs_pods_and_workspaces_are_all_listed(
    make_scheduler: Callable[..., SteppedScheduler],
) -> None:
    scheduler = make_scheduler(leading=False)
    scheduler.pod("py-0")
    scheduler.run("r")
    scheduler.engine.lead(scheduler.now)
    scheduler.relist(PODS)
    scheduler.relist("PersistentWorkspace")
    scheduler.settle()
    assert not scheduler.engine.synced
    assert not scheduler.requests
    scheduler.relist(RUNS)
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"


def test_a_scheduler_that_does_not_lead_decides_and_writes_nothing(
    make_scheduler: Callable[..., SteppedScheduler],
) -> None:
    scheduler = make_scheduler(leading=False)
    scheduler.relist("Pod", "PersistentWorkspace", "Run")
    scheduler.pod("py-0")
    scheduler.run("r")
    scheduler.advance(120)
    assert not scheduler.works
    assert not scheduler.requests
    scheduler.engine.lead(scheduler.now)
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"


def test_runs_of_one_list_are_placed_in_order_of_creation_then_by_name(scheduler: SteppedScheduler) -> None:
    scheduler.watches.pause(RUNS)
    scheduler.pod("py-0", runs=2)
    for name, second in (("c", 1), ("b", 2), ("a", 2), ("d", 0)):
        scheduler.run(name, metadata={"creationTimestamp": f"2026-01-02T03:04:0{second}Z"})
    scheduler.relist(RUNS)
    scheduler.settle()
    assert {name for name in "abcd" if scheduler.pod_of(name)} == {"c", "d"}
    scheduler.end("c")
    scheduler.watches.resume(RUNS)
    scheduler.settle()
    assert scheduler.pod_of("a") == "py-0"


def test_runs_from_the_watch_are_placed_in_the_order_in_which_they_were_seen(
    scheduler: SteppedScheduler,
) -> None:
    scheduler.pod("py-0", runs=1)
    scheduler.run("late", metadata={"creationTimestamp": "2026-01-02T03:04:09Z"})
    scheduler.run("early", metadata={"creationTimestamp": "2026-01-02T03:04:01Z"})
    scheduler.settle()
    assert (scheduler.pod_of("late"), scheduler.pod_of("early")) == ("py-0", None)


def test_an_unsent_failed_status_is_decided_again_after_leadership_returns() -> None:
    """The Run may have become valid meanwhile, so the old write must not be sent."""
    shut = [True]

    def prefilter() -> None:
        if shut:
            raise InvalidRun("Shut", "it is shut")

    scheduler = SteppedScheduler(profiles_of(fake_plugin(prefilter=prefilter, stateful=True)))
    scheduler.pod("py-0")
    scheduler.run("r")
    scheduler.observe()
    scheduler.work()
    scheduler.engine.stand_down(scheduler.now)
    shut.clear()
    scheduler.engine.lead(scheduler.now)
    assert not scheduler.send()
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"
    assert len(scheduler.writes("r")) == 1


# A Run fails as invalid only if it is still invalid when its plan is committed.


def test_a_run_that_turns_invalid_by_a_prefilter_during_its_plan_ends_as_failed() -> None:
    def prefilter(labels: Any) -> None:
        if labels.get("bad"):
            raise InvalidRun("BadLabel", "remove the label bad")

    scheduler = SteppedScheduler(profiles_of(fake_plugin(prefilter=prefilter)))
    scheduler.pod("py-0")
    scheduler.run("r")
    with in_work(scheduler):
        scheduler.change("r", metadata={"labels": {"bad": "yes"}})
    scheduler.settle()
    assert scheduler.status("r")["phase"] == "Failed"
    assert scheduler.pod_of("r") is None


def test_a_run_is_not_failed_if_what_made_it_invalid_changed_during_the_plan() -> None:
    """Failed is final, so the result of the prefilter must still be valid after the plan."""

    def prefilter(targets: Targets) -> None:
        if targets.any(matching(app="other")):
            raise InvalidRun("NotAlone", "wait until nothing of app other runs")

    scheduler = SteppedScheduler(profiles_of(fake_plugin(prefilter=prefilter)))
    scheduler.pod("py-0")
    scheduler.run("x", labels={"app": "other"}, pod="py-0")
    scheduler.run("r")
    with in_work(scheduler):
        scheduler.end("x")
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"


# The chosen Pod is asked about again if a result may be old by the time of the commit.


def test_a_change_of_the_chosen_pod_costs_a_recheck_and_no_new_plan(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0", runs=4)
    for number in range(1, 5):
        scheduler.pod(f"py-{number}", runs=1)
    scheduler.run("r")
    with in_work(scheduler):
        scheduler.run("x", pod="py-0")
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"
    assert (scheduler.works["PlanWork"], scheduler.works["CheckWork"]) == (1, 1)


def test_a_filter_that_takes_the_snapshot_is_called_again_before_reserving() -> None:
    """It can read everything, so any change in the namespace outdates its result, even on another Pod."""

    def alone(pod: RuntimePod, snapshot: Snapshot) -> Reject | None:
        return Reject("Busy") if len(snapshot.targets) else None

    def wished(pod: RuntimePod, state: str | None) -> int:
        return 100 if pod.name == state else 0

    plugin = fake_plugin(
        prefilter=lambda labels: labels.get("wish"), filter=alone, score=wished, reasons=["Busy"]
    )
    scheduler = SteppedScheduler(profiles_of(plugin))
    for number in range(2):
        scheduler.pod(f"py-{number}", runs=4)
        scheduler.run(f"r{number}", labels={"wish": f"py-{number}"})
    scheduler.observe()
    first, second = scheduler.take(), scheduler.take()
    scheduler.finish(first)
    scheduler.finish(second)
    scheduler.settle()
    assert (scheduler.pod_of("r0"), scheduler.pod_of("r1")) == ("py-0", None)
    scheduler.end("r0")
    scheduler.settle()
    assert scheduler.pod_of("r1") == "py-1"


def test_a_change_during_the_recheck_of_the_chosen_pod_is_noticed(
    scheduler: SteppedScheduler,
) -> None:
    """The Run has affinity to its own labels, and the first target appears during the recheck."""
    scheduler.pod("py-0", runs=4)
    scheduler.pod("py-1", runs=2)
    scheduler.run("r", **COHORT)
    scheduler.observe()
    plan = scheduler.take()
    scheduler.run("x", pod="py-0", labels={"app": "other"})
    scheduler.observe()
    scheduler.finish(plan)
    check = scheduler.take()
    assert isinstance(check, CheckWork)
    scheduler.run("t", pod="py-1", labels={"app": "a"})
    scheduler.observe()
    scheduler.finish(check)
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-1"


def test_a_runs_own_reservation_is_never_seen_by_a_plugin(scheduler: SteppedScheduler) -> None:
    """Anti-affinity against its own label: with the assumption counted it would reject its own Pod."""
    scheduler.pod("py-0", runs=2)
    scheduler.run(
        "r", labels={"app": "a"}, affinity=affinity_object(required_anti=[term_object({"app": "a"})])
    )
    scheduler.disturb("r", defer_request)
    scheduler.settle()
    scheduler.change("r", status={"outputs": {"a": "b"}})
    scheduler.ready("py-0", False)
    scheduler.ready("py-0", True)
    scheduler.settle()
    assert scheduler.cycles == 1
    scheduler.release("r")
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"


def test_a_capacity_conflict_at_reserve_is_counted_and_the_next_best_is_taken() -> None:
    """No plugin filters by capacity here, so only the scheduler's own check prevents overcommitment."""
    scheduler = SteppedScheduler(profiles_of(fake_plugin(filter=lambda pod: None)))
    scheduler.pod("py-0", runs=1)
    scheduler.pod("py-1", runs=1)
    for name in ("r1", "r2", "r3"):
        scheduler.run(name)
    scheduler.settle()
    assert [scheduler.pod_of(name) for name in ("r1", "r2", "r3")] == ["py-0", "py-1", None]
    assert scheduler.engine.counters.reservation_conflicts[ConflictStage.RESERVE] == 3
    scheduler.end("r1")
    scheduler.advance(60)
    assert scheduler.pod_of("r3") == "py-0"


@pytest.mark.parametrize("full", [3, 40])
def test_without_a_capacity_filter_only_two_unsuitable_pods_are_tried(full: int) -> None:
    plans: list[str] = []
    scheduler = SteppedScheduler(
        profiles_of(fake_plugin(prefilter=lambda snapshot: plans.append(""), filter=lambda pod: None))
    )
    for number in range(full):
        scheduler.pod(f"py-{number:02}", runs=1)
    scheduler.run("r", requests={"gpu": "1"})
    scheduler.settle()
    assert scheduler.pod_of("r") is None
    assert len(plans) == 3
    assert scheduler.engine.counters.reservation_conflicts[ConflictStage.RESERVE] == 2
    entry = scheduler.engine.find(NAMESPACE, "r")
    assert entry is not None
    assert entry.decision is not None
    details = {name: by.reject.detail for name, by in entry.decision.turned_down.items()}
    assert details == {f"py-{number:02}": "gpu is not advertised" for number in range(full)}
    scheduler.pod("py-99", runs=1, capacity={"gpu": "1"})
    scheduler.advance(60)
    assert scheduler.pod_of("r") == "py-99"


# What changes between take and commit is looked at before anything is reserved or parked.


COHORT: dict[str, Any] = {
    "labels": {"app": "a"},
    "affinity": affinity_object(required=[term_object({"app": "a"})]),
}


def test_two_runs_with_self_affinity_that_are_planned_together_go_to_one_pod(
    scheduler: SteppedScheduler,
) -> None:
    """Both plans see no target. The first placement makes the second plan outdated."""
    scheduler.pod("py-0", runs=4, capacity={"cpu": "2"})
    scheduler.pod("py-1", runs=4, capacity={"cpu": "8"})
    scheduler.run("r1", **COHORT)
    scheduler.run("r2", requests={"cpu": 2}, **COHORT)  # by itself, it would choose py-1
    scheduler.observe()
    first, second = scheduler.take(), scheduler.take()
    scheduler.finish(first)
    scheduler.finish(second)
    scheduler.settle()
    assert scheduler.pod_of("r1") == scheduler.pod_of("r2") == "py-0"


def test_a_target_that_appears_during_a_plan_is_seen_at_the_commit(scheduler: SteppedScheduler) -> None:
    """The chosen Pod is filtered again, and anti-affinity now rejects it."""
    scheduler.pod("py-0", runs=4)
    scheduler.pod("py-1", runs=4)
    scheduler.run("r", affinity=affinity_object(required_anti=[term_object({"app": "a"})]))
    with in_work(scheduler):
        scheduler.run("x", labels={"app": "a"}, pod="py-0")
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-1"


def test_several_plans_under_way_do_not_overcommit(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0", runs=2)
    scheduler.pod("py-1", runs=1)
    names = [f"r{number}" for number in range(6)]
    for name in names:
        scheduler.run(name)
    scheduler.observe()
    works = [scheduler.take() for _ in names]
    for work in reversed(works):
        scheduler.finish(work)
    scheduler.settle()
    assert sorted(str(scheduler.pod_of(name)) for name in names) == [*["None"] * 3, "py-0", "py-0", "py-1"]


def test_plans_of_one_worker_may_be_done_in_any_order(scheduler: SteppedScheduler) -> None:
    """A plan uses its own snapshot, even if it is executed after a plan with a newer one."""
    scheduler.pod("py-0", runs=4)
    scheduler.run("r1")
    scheduler.observe()
    old = scheduler.take()
    scheduler.pod("py-1", runs=9)
    scheduler.run("r2")
    scheduler.observe()
    scheduler.finish(scheduler.take())
    scheduler.finish(old)
    scheduler.settle()
    assert scheduler.pod_of("r2") == "py-1"
    assert scheduler.pod_of("r1") == "py-0"


def test_capacity_that_is_freed_during_a_plan_is_not_missed(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0", runs=1)
    scheduler.run("x", pod="py-0")
    scheduler.run("r")
    with in_work(scheduler):
        scheduler.end("x")
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"
    assert not scheduler.engine.counters.rescues


@pytest.mark.parametrize(
    "cause",
    [
        lambda scheduler: scheduler.workspace("ws", phase="Bound", bound_pod="py-0"),
        lambda scheduler: scheduler.run("t", labels={"app": "a"}, pod="py-0"),
    ],
    ids=["workspace", "target"],
)
def test_a_workspace_or_target_that_appears_during_a_plan_is_not_missed(
    scheduler: SteppedScheduler, cause: Callable[[SteppedScheduler], object]
) -> None:
    scheduler.pod("py-0", runs=3)
    scheduler.workspace("ws", phase="Pending", bound_pod=None)
    scheduler.run("by-workspace", workspace="ws")
    scheduler.run("by-target", affinity=affinity_object(required=[term_object({"app": "a"})]))
    scheduler.observe()
    works = [scheduler.take(), scheduler.take()]
    cause(scheduler)
    scheduler.observe()
    for work in works:
        scheduler.finish(work)
    scheduler.settle()
    assert [scheduler.pod_of("by-workspace"), scheduler.pod_of("by-target")].count("py-0") == 1


@pytest.mark.parametrize("change", ["gone", "replaced", "not ready", "full", "terminating"])
def test_a_pod_that_changed_during_a_plan_is_not_bound_to(scheduler: SteppedScheduler, change: str) -> None:
    scheduler.pod("py-0", runs=1)
    scheduler.run("r")
    with in_work(scheduler):
        if change == "gone":
            scheduler.delete("py-0", kind=PODS)
        elif change == "replaced":
            scheduler.pod("py-0", runs=1, uid="P0b", ready=False)
        elif change == "not ready":
            scheduler.ready("py-0", False)
        elif change == "full":
            scheduler.run("x", pod="py-0")
        else:
            going = {"metadata": {"deletionTimestamp": "2026-01-02T03:04:05Z"}}
            scheduler.server.change(PODS, NAMESPACE, "py-0", going)
    scheduler.settle()
    assert scheduler.pod_of("r") is None
    assert not scheduler.server.invariants.binds
    if change == "replaced":
        scheduler.ready("py-0", True)
        scheduler.settle()
        assert scheduler.status("r")["assignedPodUID"] == "P0b"


@pytest.mark.parametrize("patch", [{"labels": {"app": "b"}}, {"annotations": {"note": "x"}}])
def test_a_run_that_changed_during_its_plan_is_planned_again(
    scheduler: SteppedScheduler, patch: dict[str, Any]
) -> None:
    scheduler.pod("py-0", runs=1)
    scheduler.run("r")
    with in_work(scheduler):
        scheduler.change("r", metadata=patch)
    assert not scheduler.usage()
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"
    assert scheduler.cycles == 2


def test_a_run_that_went_away_during_its_plan_leaves_nothing(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0", runs=1)
    scheduler.run("r")
    with in_work(scheduler):
        scheduler.delete("r")
    scheduler.settle()
    assert not scheduler.usage()
    assert not scheduler.requests


def test_a_status_edit_by_somebody_else_does_not_void_a_plan(scheduler: SteppedScheduler) -> None:
    """A version is no part of the Run value: the result stays valid, and the bind uses the newer version."""
    scheduler.pod("py-0", runs=1)
    scheduler.run("r")
    with in_work(scheduler):
        scheduler.change("r", status={"outputs": {"a": "b"}})
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"
    assert (scheduler.cycles, len(scheduler.writes("r"))) == (1, 1)
