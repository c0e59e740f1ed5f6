"""Loads under which a Run may wait longer than a few passes. That must not get much worse."""

from datetime import timedelta

import pytest

from kruntimes_core import Reject
from kruntimes_core.testing.plugins import active_plugin, fake_plugin
from tests.engine.busy.driver import BusyScheduler, spend, with_supplied
from tests.engine.busy.rules import BY_STATE, PREFILTERS, backfill, pools
from tests.engine.busy.scenes import (
    SECONDS,
    add_large_run_among_small_ones,
    add_stuck_runs,
    play_until_bound,
    play_with_neighbour,
)

pytestmark = pytest.mark.heavy


@pytest.mark.parametrize("gives_retry_at", [False, True])
def test_a_reserve_that_refuses_many_runs_on_each_pod_delays_others_by_a_few_passes(gives_retry_at):
    def reserve(state, now):
        if state != "a":
            return None
        return Reject("Refused", retry_at=now + timedelta(seconds=1) if gives_retry_at else None)

    plugin = fake_plugin(reasons=["Refused"], prefilter=PREFILTERS[BY_STATE], reserve=reserve)
    scheduler = BusyScheduler(with_supplied(plugin), plan_seconds=0.04)
    # A pass takes 3.2 s, because each Run is planned once for each Pod, and then once more.
    scheduler.pool("a", pods=3)
    for number in range(20):
        scheduler.submit(f"refused-{number}", labels={"pool": "a"})
    scheduler.until(5)

    assert play_with_neighbour(scheduler, seconds=15) <= 4 * 3.2


def test_a_large_run_behind_stuck_ones_starts_even_among_very_many_small_ones():
    scheduler = BusyScheduler(with_supplied(pools(), backfill()), plan_seconds=0.006)
    add_stuck_runs(scheduler, 50)
    add_large_run_among_small_ones(scheduler, per_second=20, seconds=12)

    play_until_bound(scheduler, "large", 9)

    assert "large" in scheduler.bound_at


def test_urgent_runs_that_use_most_of_the_time_delay_others_only_while_they_last():
    def score(run, pod):
        if run.name.startswith("urgent"):
            spend(0.05)
        return 0

    plugins = with_supplied(pools(), fake_plugin("Slow", score=score), active_plugin("PrioritySort"))
    scheduler = BusyScheduler(plugins)
    scheduler.pool("b", pods=2, runs=99)
    add_stuck_runs(scheduler)
    scheduler.stream("urgent", per_second=5, seconds=SECONDS, labels={"pool": "b", "priority": "9"}, lasts=2)

    play_with_neighbour(scheduler)
    scheduler.advance(2)

    assert len(scheduler.started("neighbour")) == SECONDS
    assert scheduler.longest_wait("urgent") <= 1


def test_runs_that_arrive_faster_than_they_get_keys_delay_others_only_until_all_have_one():
    scheduler = BusyScheduler(with_supplied(active_plugin("PrioritySort")), key_seconds=0.1)
    scheduler.pool("b", runs=99)
    scheduler.stream("flood", per_second=11, seconds=SECONDS)

    play_with_neighbour(scheduler)
    work_seconds = len(scheduler.submitted_at) * (scheduler.key_seconds + scheduler.plan_seconds)
    scheduler.until(work_seconds + 1)

    assert scheduler.bound_at.keys() == scheduler.submitted_at.keys()
