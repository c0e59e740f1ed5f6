"""A question is collected in steps that do not grow with the queue, and the engine may go on in between."""

from collections.abc import Callable, Iterator
from dataclasses import replace

import pytest
from counting.effort import counted_lines

from harness import installed_profiles
from kruntimes_core.bench.engine.crowd import FAIR_SHARE, Crowd, Distinction
from kruntimes_core.bench.engine.driver import EngineDriver, EngineSetup, Stopwatch
from kruntimes_core.bench.engine.variety import free_slots
from kruntimes_core.engine.engine import Settings
from kruntimes_core.explanation import BasisSource, Competition, Questions
from kruntimes_core.model.steps import finished

POOL = ("bench-0", "bench")


def crowded(runs: int, kinds: int):
    return Crowd("", Distinction.REQUEST).prepared(runs, kinds, EngineSetup(installed_profiles(), Settings()))


def why(driver: EngineDriver):
    last = next(reversed(driver.runs))
    return Questions(driver.engine).about_in_steps(POOL[0], last, driver.now, BasisSource.HOST)


def missing_pods(driver: EngineDriver):
    return Questions(driver.engine).missing_pods_in_steps(*POOL, driver.now)


def groups(driver: EngineDriver):
    return driver.engine.pending.groups_in_steps(driver.now)


def longest_step(steps: Iterator[None]) -> int:
    """Return the length of the longest step, in executed lines of code."""
    longest = before = 0
    with counted_lines() as lines:
        for _ in steps:
            longest, before = max(longest, lines() - before), lines()
    return max(longest, lines() - before)


@pytest.mark.heavy
@pytest.mark.parametrize("question", [why, missing_pods])
def test_no_step_grows_with_the_runs(question: Callable[[EngineDriver], Iterator[None]]) -> None:
    few, many = (longest_step(question(crowded(runs, 2)[0])) for runs in (200, 800))
    assert many <= few * 1.1


@pytest.mark.heavy
def test_only_the_counting_of_classes_is_done_in_one_step() -> None:
    """It takes two lines for a class, and making its group takes fifty."""
    few, many = (longest_step(groups(crowded(kinds, kinds)[0])) for kinds in (100, 200))
    assert many - few <= 2 * 100


def test_no_step_of_the_standings_grows_with_the_tenants() -> None:
    crowd, setup = Crowd("", Distinction.TENANT, (FAIR_SHARE,)), EngineSetup(installed_profiles(), Settings())
    engines = (crowd.prepared(tenants, tenants, setup)[0].engine for tenants in (40, 160))
    few, many = (longest_step(Competition(engine).standings_in_steps()) for engine in engines)
    # Only the list of the groups is made in one step.
    assert many - few <= 2 * 120


def test_runs_placed_while_a_question_is_collected_still_count_as_waiting_in_it() -> None:
    driver, cluster = crowded(250, 2)
    before, steps = finished(missing_pods(driver)), missing_pods(driver)
    next(steps)
    free_slots(driver, cluster, 5, Stopwatch())
    meanwhile = finished(steps)
    assert driver.placed == 5
    assert meanwhile.snapshot.pods is before.snapshot.pods
    assert [one.run for one in meanwhile.waiters] == [one.run for one in before.waiters]
    counts = [one.advance(one.profile, lambda: False) for one in (before, meanwhile)]
    assert counts[0] == counts[1]


def test_groups_count_each_run_once_although_classes_end_meanwhile() -> None:
    driver, cluster = crowded(6, 6)
    before, steps = driver.engine.pending.groups(driver.now), groups(driver)
    next(steps)
    free_slots(driver, cluster, 3, Stopwatch())
    # The input of the expected start is read in later steps, so it may already reflect these placements.
    assert [replace(one, last_positions=()) for one in finished(steps)] == [
        replace(one, last_positions=()) for one in before
    ]
