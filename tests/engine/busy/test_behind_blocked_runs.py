"""What Runs that cannot start do to those behind them, while each Run has its own class."""

import pytest

from kruntimes_core.testing.plugins import active_plugin
from tests.engine.busy.driver import BusyScheduler, with_supplied
from tests.engine.busy.rules import BY_NAME, pools
from tests.engine.busy.scenes import add_changing_pool, add_stuck_runs, play_until_bound

URGENT = 6
heavy = pytest.mark.heavy


def overloaded(order, stuck, seconds, plan_seconds=0.005):
    """Return a scheduler whose first Runs cannot start, and whose pool `b` keeps changing."""
    scheduler = BusyScheduler(with_supplied(pools(BY_NAME), active_plugin(order)), plan_seconds=plan_seconds)
    add_changing_pool(scheduler, per_second=4, seconds=seconds)
    add_stuck_runs(scheduler, stuck, priority="9", tenant="stuck")
    return scheduler


def is_always_busy(scheduler):
    return scheduler.busy_seconds > 0.95 * scheduler.second


def with_a_queue_of_low_priority(stuck, seconds):
    scheduler = overloaded("PrioritySort", stuck, seconds)
    scheduler.pool("a", runs=2)
    for number in range(50):
        scheduler.submit(f"low-{number}", labels={"pool": "a", "priority": "1"}, lasts=0.4)
    scheduler.until(1)
    return scheduler


def low_runs_that_pass(scheduler, prefix):
    """Submit urgent Runs, and return how many Runs of low priority start while one of them waits."""
    for number in range(URGENT):
        scheduler.submit(f"{prefix}-{number}", labels={"pool": "a", "priority": "5"}, lasts=0.4)
    scheduler.advance(0.05)  # a plan may be under way
    earlier = len(scheduler.started("low"))
    scheduler.advance(1.75)
    assert is_always_busy(scheduler)

    urgent = scheduler.started(prefix)
    last = scheduler.bound_at[urgent[-1]] if len(urgent) == URGENT else scheduler.second
    return sum(scheduler.bound_at[name] < last for name in scheduler.started("low")[earlier:])


@pytest.mark.parametrize("stuck", [pytest.param(1, marks=heavy), pytest.param(2, marks=heavy), 3])
def test_priorities_decide_behind_up_to_three_stuck_runs(stuck):
    scheduler = with_a_queue_of_low_priority(stuck, seconds=3)
    scheduler.submit("other", labels={"pool": "b"})

    assert low_runs_that_pass(scheduler, "urgent") == 0
    assert len(scheduler.started("urgent")) == URGENT
    assert "other" in scheduler.bound_at


@heavy
def test_shares_decide_behind_three_stuck_runs():
    shares = active_plugin("FairShare", {"weights": {"large": 3}})
    scheduler = BusyScheduler(with_supplied(pools(BY_NAME), shares), plan_seconds=0.003)
    add_changing_pool(scheduler, per_second=10, seconds=6)
    add_stuck_runs(scheduler, 3, tenant="stuck")
    scheduler.pool("a", runs=8)
    for number in range(60):
        for tenant in ("small", "large"):
            scheduler.submit(f"{tenant}-{number}", labels={"pool": "a", "tenant": tenant}, lasts=1)

    scheduler.until(6)

    assert is_always_busy(scheduler)
    assert len(scheduler.started("large")) / len(scheduler.started("")) == pytest.approx(0.75, abs=0.07)


def delete_them(scheduler, stuck):
    for number in range(stuck):
        scheduler.delete(f"stuck-py-{number}")


def add_their_pods(scheduler, stuck):
    for number in range(stuck):
        scheduler.pool(f"missing-{number}")


@heavy
@pytest.mark.parametrize("cure", [delete_them, add_their_pods])
def test_many_stuck_runs_cancel_the_priorities_until_they_stop_waiting(cure):
    scheduler = with_a_queue_of_low_priority(stuck=20, seconds=7)
    assert low_runs_that_pass(scheduler, "before") >= URGENT // 2

    cure(scheduler, stuck=20)
    scheduler.advance(1.5)

    assert low_runs_that_pass(scheduler, "after") == 0
    assert len(scheduler.started("before")) == len(scheduler.started("after")) == URGENT


@pytest.mark.parametrize("seconds", [1.5, pytest.param(6, marks=heavy)])
def test_slots_do_not_stay_empty_behind_many_stuck_runs(seconds):
    scheduler = overloaded("PrioritySort", stuck=10, seconds=seconds)
    scheduler.pool("a", runs=2)
    for number in range(80):
        scheduler.submit(f"short-{number}", labels={"pool": "a"}, lasts=0.2)

    scheduler.until(seconds)

    assert is_always_busy(scheduler)
    assert len(scheduler.started("short")) >= 0.6 * 2 * seconds / 0.2


@pytest.mark.parametrize("stuck", [15, pytest.param(75, marks=heavy)])
def test_a_run_behind_many_stuck_runs_gets_a_slot_that_urgent_runs_often_use(stuck):
    scheduler = overloaded("PrioritySort", stuck, seconds=20, plan_seconds=0.02)
    scheduler.pool("c")
    scheduler.stream("urgent", per_second=2, seconds=20, labels={"pool": "c", "priority": "10"}, lasts=0.15)
    scheduler.until(2)
    assert is_always_busy(scheduler)

    scheduler.submit("low", labels={"pool": "c", "priority": "1"})
    play_until_bound(scheduler, "low", seconds=stuck / 5)

    assert "low" in scheduler.bound_at
