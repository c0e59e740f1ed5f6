"""The simulation can fail: it finds each deliberate mistake, and says how to see the failure again."""

from __future__ import annotations

import re
from collections.abc import Callable
from itertools import islice

import pytest

from tests.faults.mistakes import MISTAKES
from tests.faults.record import Result
from tests.faults.scenario import Scenario, draw
from tests.faults.simulation import report, run

MOST_SIMULATIONS = 150


def has(*kinds: str) -> Callable[[Scenario], bool]:
    return lambda scenario: any(fault.kind in kinds for fault in scenario.faults)


def reloads_during_a_batch(scenario: Scenario) -> bool:
    return any((fault.kind, fault.moment) == ("reloaded", "batch") for fault in scenario.faults)


def reads_targets_late(scenario: Scenario) -> bool:
    return "LateTargets" in scenario.rules.plugins


def hands_over_to_a_lagging_standby(scenario: Scenario) -> bool:
    return scenario.replicas > 1 and scenario.runs_lag_seconds > 1 and has("stopped")(scenario)


# The rule that finds a mistake, which seeds are worth simulating, and a seed that once found it. After a
# change to the workload that seed may pass; the search then goes on from there.
SEARCHES = {
    "dependencies_kept_by_profile_name": ("reserve", reloads_during_a_batch, 262),
    "kept_targets_go_unnoticed": ("filters", reads_targets_late, 13),
    "status_200_counts_as_applied": ("late", has("write undone"), 29),
    "list_does_not_overrule_the_cache": ("cache", has("server restored"), 1),
    "stranded_runs_stay_scheduled": ("late", has("pod replaced", "pod failed"), 4),
    "usage_keyed_by_pod_name": ("asleep", has("pod replaced", "pod failed"), 35),
    "room_freed_at_a_timeout": ("overcommitted", has("answer lost", "write 5xx"), 202),
    "no_list_after_winning_the_lease": ("outdated", hands_over_to_a_lagging_standby, 171),
    "targets_wake_nobody": ("asleep", reads_targets_late, 81),
}


def first_failure(name: str) -> Result:
    rule, promising, known = SEARCHES[name]
    seeds = (seed for seed in range(known, known + 100 * MOST_SIMULATIONS) if promising(draw(seed)))
    for result in map(run, islice(seeds, MOST_SIMULATIONS)):
        if rule in result.rules:
            return result
    pytest.fail(f"none of {MOST_SIMULATIONS} seeds breaks the rule {rule}")


@pytest.mark.parametrize("name", MISTAKES)
def test_a_mistake_is_found(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    MISTAKES[name](monkeypatch)
    seed, (_, promising, known) = first_failure(name).scenario.seed, SEARCHES[name]
    simulated = sum(promising(draw(one)) for one in range(known, seed + 1))
    print(f"{name}: seed {seed}, found by simulation {simulated}")  # noqa: T201 - for SEARCHES
    monkeypatch.undo()
    assert run(seed).violations == []


def test_a_failure_is_reported_with_the_faults_that_matter_and_a_line_that_replays_it(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    name = "status_200_counts_as_applied"
    MISTAKES[name](monkeypatch)
    failure = first_failure(name)
    lines = report(failure).splitlines()
    seed, only = re.fullmatch(
        r"replay: python -m tests\.faults --replay (\d+) --only (.+)", lines[-1]
    ).groups()
    replayed = run(int(seed), [int(place) for place in only.split(",")])
    kept = replayed.scenario.faults
    assert "write undone" in [fault.kind for fault in kept]
    assert len(kept) < len(failure.scenario.faults)
    assert lines[1 : len(kept) + 2] == [f"  {one}" for one in (*kept, replayed.violations[0])]
