"""What is shown of a decision is what the plugins returned in it: a stateful plugin is not asked again."""

from typing import Any

import pytest
from engine_scenes import in_work

from harness import Calls, SteppedScheduler, watched
from kruntimes_core import Reject, RuntimePod, hookimpl
from kruntimes_core.engine.decisions import candidates_document
from kruntimes_core.engine.plugin_work import EvaluateWork, EvaluationInput
from kruntimes_core.engine.runners import Runners
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.framework.profile import ActivePlugin
from kruntimes_core.testing import Cluster
from kruntimes_core.testing.plugins import active_plugin, fake_plugin, profiles_of
from tests.explanation.asking import ask, helps


class Warm:
    """Prefers the Pod that got the last Run."""

    stateful = True
    last = ""

    @hookimpl
    def score(self, pod: RuntimePod) -> int:
        return 100 if pod.name == self.last else 0

    @hookimpl
    def reserve(self, pod: RuntimePod) -> None:
        self.last = pod.name


class Rotation:
    """Rejects the Pod that got the last Run."""

    stateful = True
    reasons = {"Resting": "a pod that has rested"}  # noqa: RUF012
    last = ""

    @hookimpl
    def filter(self, pod: RuntimePod) -> Reject | None:
        return Reject("Resting") if pod.name == self.last else None

    @hookimpl
    def reserve(self, pod: RuntimePod) -> None:
        self.last = pod.name


def scheduler_with(
    profiles: Profiles, plugin: ActivePlugin, pods: str = "ab"
) -> tuple[SteppedScheduler, Calls]:
    noting, calls = watched(profiles_of(plugin))
    scheduler = SteppedScheduler(profiles_of(*profiles.all[0].plugins, *noting.all[0].plugins))
    for name in pods:
        scheduler.pod(name, runs=4)
    return scheduler, calls


def explained(scheduler: SteppedScheduler, name: str) -> list[dict[str, Any]]:
    """The candidates of `plan --explain`."""
    decision = next(one for one in reversed(scheduler.engine.journal.latest) if one.run.name == name)
    return candidates_document(decision, Runners().explainer)


def why(scheduler: SteppedScheduler, name: str) -> list[dict[str, Any]]:
    return list(ask(scheduler, name)["candidates"])


def scores(candidates: list[dict[str, Any]], plugin: str) -> dict[str, tuple[str, int]]:
    return {one["pod"]: (one["verdict"], one["scores"][plugin]["normalized"]) for one in candidates}


@pytest.mark.parametrize("shown", [why, explained])
def test_the_scores_are_those_of_the_decision(profiles: Profiles, shown: Any) -> None:
    scheduler, calls = scheduler_with(profiles, active_plugin(Warm, weight=5))
    scheduler.run("cold")
    scheduler.run("warm")
    scheduler.settle()
    calls.clear()
    assert scores(shown(scheduler, "cold"), "Warm") == {"a": ("chosen", 0), "b": ("feasible", 0)}
    assert scores(shown(scheduler, "warm"), "Warm") == {"a": ("chosen", 100), "b": ("feasible", 0)}
    assert scores(shown(scheduler, "warm"), "LeastLoaded") == {"a": ("chosen", 0), "b": ("feasible", 100)}
    assert (ask(scheduler, "warm")["help"]["leftOut"], calls) == ([], [])


@pytest.mark.parametrize("changed", [False, True], ids=["at once", "after a check"])
@pytest.mark.parametrize("shown", [why, explained])
def test_the_verdicts_are_those_of_the_decision(profiles: Profiles, shown: Any, changed: bool) -> None:
    scheduler, calls = scheduler_with(profiles, active_plugin(Rotation))
    scheduler.run("first")
    scheduler.settle()
    scheduler.run("r")
    with in_work(scheduler):
        if changed:
            scheduler.run("other", pod="b")
    scheduler.settle()
    calls.clear()
    found = {
        one["pod"]: (one["verdict"], one["reason"], bool(one["scores"])) for one in shown(scheduler, "r")
    }
    assert (found, calls) == ({"a": ("rejected", "Resting", False), "b": ("chosen", None, True)}, [])


def test_why_says_which_pods_a_stateful_filter_let_pass(profiles: Profiles) -> None:
    scheduler, _ = scheduler_with(profiles, active_plugin(Rotation))
    scheduler.ready("b", False)
    scheduler.run("r")
    scheduler.settle()
    said = {one["pod"]: one["filters"][-1]["verdict"] for one in why(scheduler, "r")}
    assert said == {"a": "passed", "b": "not asked"}


@pytest.mark.parametrize("shown", [why, explained])
def test_a_pod_that_changed_during_the_plan_has_the_score_that_it_won_with(
    scheduler: SteppedScheduler, shown: Any
) -> None:
    scheduler.pod("a", runs=4)
    scheduler.pod("b", runs=4)
    scheduler.run("r")
    with in_work(scheduler):
        scheduler.run("other", pod="a")
    scheduler.settle()
    assert scores(shown(scheduler, "r"), "LeastLoaded") == {"a": ("chosen", 100), "b": ("feasible", 100)}


def test_why_shows_the_latest_results_about_a_run_that_still_waits(profiles: Profiles) -> None:
    shut = fake_plugin("Shut", filter=lambda pod: Reject("Shut"), reasons=["Shut"], stateful=True)
    scheduler, _ = scheduler_with(profiles, shut, pods="a")
    scheduler.run("r")
    scheduler.settle()
    scheduler.pod("b")
    scheduler.settle()
    assert {one["pod"]: one["reason"] for one in why(scheduler, "r")} == {"a": "Shut", "b": "Shut"}


def test_a_stateful_plugin_that_failed_is_not_called_for_the_record(profiles: Profiles) -> None:
    scheduler, calls = scheduler_with(profiles, fake_plugin(score=lambda pod: None, stateful=True))
    scheduler.run("r")
    scheduler.settle()
    calls.clear()
    assert (explained(scheduler, "r"), calls) == ([], [])


def test_a_dry_run_calls_a_stateful_scorer_only_if_it_has_no_recorded_scores(profiles: Profiles) -> None:
    scheduler, calls = scheduler_with(profiles, active_plugin(Warm))
    scheduler.run("r")
    scheduler.settle()
    calls.clear()
    made = scheduler.engine.journal.latest[-1]
    assert made.snapshot is not None
    inputs = (
        EvaluationInput(run=made.run, snapshot=made.snapshot),
        EvaluationInput(run=made.run, snapshot=made.snapshot, verdicts=made.verdicts, scores=made.scores),
    )
    found: Any = EvaluateWork(profile=scheduler.engine.profiles.all[0], inputs=inputs).execute(Runners())
    assert [one.scored["a"].normalized[-1] for one in found] == [100, 0]
    assert calls.count("score") == 2


def test_the_testing_kit_shows_the_scores_of_the_decision() -> None:
    cluster = Cluster()
    cluster.enable(Warm, weight=5)
    cluster.pods("a", "b")
    cold, warm = cluster.place("cold"), cluster.place("warm")
    assert (cold.scores["Warm"], warm.scores["Warm"]) == ({"a": 0, "b": 0}, {"a": 100, "b": 0})


def test_the_testing_kit_shows_the_rejections_of_the_plugins_that_are_enabled_now() -> None:
    def shutting(first: str) -> ActivePlugin:
        return fake_plugin(filter=lambda pod: Reject("X" if pod.name == first else "Y"), reasons=["X", "Y"])

    cluster = Cluster()
    cluster.enable(shutting("a"))
    cluster.pods("a", "b")
    assert cluster.place("r").rejections == {"a": "X", "b": "Y"}
    cluster.enable(shutting("b"))
    assert cluster.run("r").rejections == {"a": "Y", "b": "X"}


def licence(**options: Any) -> ActivePlugin:
    reject = Reject("NoSeat", "3 of 3 matlab", **options)
    return fake_plugin("Licence", admit=lambda: reject, reasons=["NoSeat"], stateful=True)


@pytest.mark.parametrize("permanent", [False, True])
def test_a_stateful_admit_is_the_cause_although_the_pods_are_full(
    profiles: Profiles, permanent: bool
) -> None:
    scheduler, calls = scheduler_with(profiles, licence(permanent=permanent), pods="")
    scheduler.pod("a", runs=1)
    scheduler.run("busy", pod="a")
    scheduler.run("r")
    scheduler.settle()
    calls.clear()
    answer = ask(scheduler)
    assert (answer["plugin"], answer["never"], calls) == ("Licence", permanent, [])
    assert "it is waiting for NoSeat (3 of 3 matlab)." in answer["summary"]
    assert all("the plugin Licence" in action["text"] for action in answer["explanation"]["actions"])
    assert all("Licence is disabled" in suggestion for suggestion in helps(answer))
    assert answer["missingPods"] is not None
    assert "would start" not in answer["missingPods"]["text"]


def test_a_run_that_is_too_large_is_not_told_to_wait_for_a_stateful_admit(profiles: Profiles) -> None:
    scheduler, _ = scheduler_with(profiles, licence())
    scheduler.run("r", requests={"runs": 5})
    scheduler.settle()
    summary = ask(scheduler)["summary"]
    assert "which is more than a Pod of Runtime py has. Waiting does not help." in summary
    assert "matlab" not in summary


@pytest.mark.parametrize("refusing", ["admit", "reserve"])
def test_a_stale_heartbeat_is_reported_beside_a_rate_limit(profiles: Profiles, refusing: str) -> None:
    hooks: dict[str, Any] = {"reserve": lambda now: None, refusing: lambda now: Reject("RateLimited")}
    scheduler, _ = scheduler_with(profiles, fake_plugin("Rate", reasons=["RateLimited"], **hooks))
    scheduler.silence("b")
    scheduler.advance(20)
    scheduler.run("r")
    scheduler.settle()
    assert "waiting for RateLimited. The last heartbeat of b is dated 20s ago." in ask(scheduler)["summary"]
