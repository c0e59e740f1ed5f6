"""Priorities, shares and holds apply even if retries keep the scheduler busy."""

import pytest

from kruntimes_core.testing.plugins import active_plugin
from tests.engine.busy.driver import BusyScheduler, with_supplied
from tests.engine.busy.rules import BY_NAME, BY_STATE, backfill, pools
from tests.engine.busy.scenes import (
    SECONDS,
    add_changing_pool,
    add_large_run_among_small_ones,
    add_stuck_runs,
    play_until_bound,
)

EARLY = {"pool": "b", "priority": "1", "tenant": "early"}
LATE = {"pool": "b", "priority": "5", "tenant": "late"}


@pytest.mark.parametrize(
    ("orders", "signature", "early"),
    [
        (["PrioritySort"], BY_STATE, 0),
        (["PrioritySort"], BY_NAME, 0),
        (["FairShare"], BY_NAME, 5),
        ([], BY_STATE, 10),
    ],
)
def test_the_slots_of_a_new_pod_go_by_the_order_of_the_queue(orders, signature, early):
    scheduler = BusyScheduler(with_supplied(pools(signature), *map(active_plugin, orders)))
    scheduler.pool("a")
    add_stuck_runs(scheduler, priority="9", tenant="stuck")
    for labels in (EARLY, LATE):
        requests = {"memory": f"{labels['priority']}Mi"}
        for number in range(10):
            scheduler.submit(f"{labels['tenant']}-{number}", labels=labels, requests=requests)
        scheduler.until_idle()

    scheduler.pool("b", runs=10)
    scheduler.until_idle()

    assert len(scheduler.started("early")) == early
    assert len(scheduler.started("late")) == 10 - early


@pytest.mark.parametrize("low_arrives_at", [0, 4.01], ids=["the oldest", "a newcomer"])
def test_a_low_priority_does_not_take_the_only_slot_during_a_long_pass(low_arrives_at):
    scheduler = BusyScheduler(with_supplied(pools(), active_plugin("PrioritySort")))
    scheduler.pool("a")
    scheduler.later(low_arrives_at, lambda: scheduler.submit("low", labels=EARLY, requests={"memory": "1Mi"}))
    scheduler.until(1)
    # These take so long that the scheduler can notice an overload.
    add_stuck_runs(scheduler, 140, priority="9")
    scheduler.submit("high", labels=LATE)
    scheduler.until(4)

    scheduler.pool("b")
    scheduler.until_idle()

    assert list(scheduler.bound_at) == ["high"]


@pytest.mark.heavy
def test_urgent_runs_behind_stuck_ones_go_before_newcomers():
    scheduler = BusyScheduler(with_supplied(pools(), active_plugin("PrioritySort")), plan_seconds=0.003)
    add_changing_pool(scheduler, seconds=10)
    add_stuck_runs(scheduler, 100, priority="9")
    scheduler.pool("c", pods=2, runs=2)
    for number in range(25):
        scheduler.submit(f"high-{number}", labels={"pool": "c", "priority": "5"}, lasts=2)
    scheduler.stream("low", per_second=5, seconds=10, labels={"pool": "c", "priority": "1"}, lasts=2)

    scheduler.until(10)

    high = len(scheduler.started("high"))
    assert high > 10
    assert len(scheduler.started("low")) <= high // 10


@pytest.mark.parametrize(("order", "early"), [("PrioritySort", 0), ("FairShare", 12)])
def test_a_backlog_at_the_start_goes_by_the_order_of_the_queue(order, early):
    plugins = with_supplied(pools(BY_NAME), active_plugin(order))
    scheduler = BusyScheduler(plugins, plan_seconds=0.025, key_seconds=0.025)
    scheduler.pool("b", pods=2, runs=12)
    for labels in (EARLY, LATE):
        for number in range(30):
            scheduler.submit(f"{labels['tenant']}-{number}", labels=labels)

    scheduler.until(33)  # includes a sweep

    assert len(scheduler.started("early")) == early
    assert len(scheduler.started("late")) == 24 - early


@pytest.mark.heavy
@pytest.mark.parametrize(("stuck", "plan_seconds"), [(0, 0.01), (40, 0.01), (10, 0)])
def test_a_large_run_gets_a_hold_and_then_its_pod(stuck, plan_seconds):
    scheduler = BusyScheduler(with_supplied(pools(), backfill()), plan_seconds=plan_seconds)
    add_stuck_runs(scheduler, stuck)
    add_large_run_among_small_ones(scheduler, per_second=8, seconds=10)

    play_until_bound(scheduler, "large", SECONDS)

    assert "large" in scheduler.bound_at
    assert scheduler.longest_wait("small") <= SECONDS / 2


def test_new_runs_do_not_pass_the_queue_of_a_tenant_whose_runs_end_during_their_plans():
    limit = active_plugin("FairShare", {"limits": {"big": {"runs": 8}}})
    scheduler = BusyScheduler(with_supplied(limit), plan_seconds=0.02)
    scheduler.pool("a", runs=99)
    for number in range(30):
        scheduler.submit(f"old-{number}", labels={"tenant": "big"}, lasts=1)
    scheduler.stream("new", per_second=10, seconds=3, labels={"tenant": "big"}, lasts=1)

    scheduler.until(3)

    started = scheduler.started("")
    assert len(started) >= 16
    assert started == list(scheduler.submitted_at)[: len(started)]
