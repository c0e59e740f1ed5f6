"""The rows of `plan --explain` are those of the candidates, and cost what they show."""

from typing import Any

import pytest
from counting.effort import counted_lines

from harness import SteppedScheduler
from kruntimes_core import Reject
from kruntimes_core.engine.decisions import candidates_document
from kruntimes_core.engine.runners import Runners
from kruntimes_core.explanation import alike, group_of
from kruntimes_core.explanation.decision_rows import decision_rows
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.testing.plugins import fake_plugin, profiles_of
from tests.explanation.crowds import Crowd, sharing_profiles


def assert_rows_match_candidates(scheduler: SteppedScheduler) -> None:
    def shown(rows: Any) -> list[Any]:
        return [row | {"pods": row["pods"][0]} for row in rows]

    explainer = Runners().explainer
    assert scheduler.engine.journal.latest
    for decision in scheduler.engine.journal.latest:
        expected = map(group_of, alike(candidates_document(decision, Runners().explainer)))
        assert shown(decision_rows(decision, explainer)) == shown(expected)


@pytest.mark.parametrize("seed", range(8))
def test_the_rows_of_a_random_cluster_are_those_of_its_candidates(seed: int) -> None:
    scheduler = Crowd(seed, sharing_profiles()).scheduler
    scheduler.settle()
    assert_rows_match_candidates(scheduler)


def rejects(*pods: str) -> Any:
    return lambda pod: Reject("No", f"Pod {pod.name[-1]}") if pod.name in pods else None


@pytest.mark.parametrize(
    "hooks",
    [
        {"filter": rejects("py-1", "py-3")},
        {"filter": rejects("py-1"), "stateful": True},
        {"reserve": rejects("py-0", "py-2")},
        {"filter": rejects("py-1"), "reserve": rejects("py-0")},
        {"reserve": lambda: Reject("No")},
        {"filter": rejects("py-1"), "reserve": lambda: Reject("No", "Pod 1")},
        {"filter": lambda pod: 1 / 0 if pod.name == "py-2" else None},
        {"admit": lambda: Reject("No", "not now")},
    ],
)
def test_the_rows_are_those_of_the_candidates_with_any_hook(profiles: Profiles, hooks: Any) -> None:
    plugin = fake_plugin("Mine", reasons=["No"], **hooks)
    scheduler = SteppedScheduler(profiles_of(*profiles.all[0].plugins, plugin))
    for number in range(5):
        scheduler.pod(f"py-{number}", runs=4, capacity={"cpu": 4})
    for number in range(12):
        scheduler.run(f"r{number}", requests={"cpu": 2 + number % 2})
    scheduler.settle()
    assert_rows_match_candidates(scheduler)


def test_the_rows_of_another_waiting_run_cost_the_same_for_more_pods(profiles: Profiles) -> None:
    def lines_for(pods: int) -> int:
        scheduler = SteppedScheduler(profiles)
        for number in range(pods):
            scheduler.pod(f"py-{number}", capacity={"cpu": 100})
            scheduler.run(f"on-{number}", pod=f"py-{number}", requests={"cpu": 1 + number})
        for name in ("first", "second"):
            scheduler.run(name, requests={"cpu": 100})
        scheduler.settle()
        first, second = scheduler.engine.journal.latest
        explainer = Runners().explainer
        decision_rows(first, explainer)
        with counted_lines() as lines:
            [row] = decision_rows(second, explainer)
        assert row["count"] == pods
        return lines()

    assert lines_for(20) == lines_for(5)
