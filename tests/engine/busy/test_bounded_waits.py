"""In seeded scenes, no Run that could be placed waits beyond the bound, and no Pod is overcommitted."""

from cProfile import Profile

import pytest

from kruntimes_core.engine.scheduling_queue.overload import Overload
from tests.engine.busy.random_scenes import CALLS_OF_A_PLAN, FIRST_WITH_SEATS, BusyWorkload, JudgedScheduler

pytestmark = pytest.mark.heavy

SEEDS = range(20)


def waits_beyond_the_bound(scene):
    waits = JudgedScheduler(scene).play()
    assert waits
    return {name: seconds for name, seconds in waits.items() if seconds > scene.bound_seconds}


@pytest.mark.parametrize("seed", SEEDS)
def test_no_run_that_could_be_placed_waits_beyond_the_bound(seed):
    scene = BusyWorkload.draw(seed)

    assert not waits_beyond_the_bound(scene), scene


@pytest.mark.parametrize("seed", [FIRST_WITH_SEATS, FIRST_WITH_SEATS + 3])
def test_namespaces_that_wait_for_a_seat_delay_no_other_run_and_cost_few_calls(seed):
    scene = BusyWorkload.draw(seed)
    scheduler = JudgedScheduler(scene)
    with Profile() as profile:
        waits = scheduler.play()

    calls = sum(entry.callcount for entry in profile.getstats())
    assert calls / scheduler.plans.total() < CALLS_OF_A_PLAN, scene
    assert max(waits.values()) <= scene.bound_seconds, scene
    assert len(scheduler.started("seat")) > 5


@pytest.mark.parametrize("seed", SEEDS[1:3])
def test_runs_wait_beyond_the_bound_if_no_overload_is_noticed(seed, monkeypatch):
    monkeypatch.setattr(Overload, "retried_in_vain", lambda *arguments, **options: None)

    assert waits_beyond_the_bound(BusyWorkload.draw(seed))
