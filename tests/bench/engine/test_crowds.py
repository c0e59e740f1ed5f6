"""The workloads with a long queue measure the situations that their figures are named after."""

from dataclasses import replace
from itertools import count

import pytest

from kruntimes_core.bench.engine.crowd import Crowd, Distinction
from kruntimes_core.bench.engine.driver import EngineSetup, Stopwatch
from kruntimes_core.bench.engine.questions import QUESTIONS, QuestionSteps
from kruntimes_core.bench.engine.shape import Shape
from kruntimes_core.bench.engine.variety import CROWDS, Variety, free_slots


@pytest.mark.heavy
@pytest.mark.parametrize("crowd", CROWDS, ids=lambda crowd: crowd.name)
def test_each_freed_slot_places_one_run_and_the_queue_keeps_its_variety(
    crowd: Crowd, means: EngineSetup
) -> None:
    driver, cluster = crowd.prepared(12, 6, means)
    assert driver.placed == 0
    free_slots(driver, cluster, 40, Stopwatch(means.clock))
    assert (driver.placed, driver.engine.cache.allocations) == (40, 32)
    (pool,) = cluster.pools
    waiting = [
        driver.engine.find(pool.namespace, one.name).run for one in driver.runs.values() if not one.pod
    ]
    holders = [hold.run for hold in driver.engine.holds.all() if crowd.difference is Distinction.TIMEOUT]
    assert len(holders) == (crowd.difference is Distinction.TIMEOUT)
    kinds = [(run.labels, run.request, run.timeout) for run in waiting if run not in holders]
    assert (len(kinds), len(set(kinds))) == (12, 6)
    pods = driver.engine.cache.pods_of(pool.namespace, pool.runtime).values()
    assert {pod.usage["runs"] < pod.capacity["runs"] for pod in pods} == {crowd.scarce_memory}


@pytest.mark.slow
def test_variety_is_the_ratio_of_the_times_for_many_and_few_kinds_of_runs(
    means: EngineSetup, tiny: Shape
) -> None:
    readings = count()
    (sample,) = Variety().samples(tiny, replace(means, clock=lambda: next(readings) ** 2), 1)
    found = {quantity.name: value for quantity, value in sample.items()}
    for name in (crowd.name for crowd in CROWDS):
        assert found[f"{name}: many to few"] == found[f"{name}: many"] / found[f"{name}: few"] > 1


@pytest.mark.slow
def test_the_figure_for_an_explanation_is_its_longest_step(means: EngineSetup, tiny: Shape) -> None:
    readings = count()

    def clock() -> int:
        """Each step takes a millisecond, but the first of all takes five."""
        reading = next(readings)
        return (reading + 4 * (reading > 0)) * 1_000_000

    (sample,) = QuestionSteps().samples(replace(tiny, waiting=2), replace(means, clock=clock), 1)
    assert list(sample.values()) == [5] + [1] * (3 * len(QUESTIONS) - 1)
