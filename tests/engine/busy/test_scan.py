"""When a scan begins, how it shares the time with the head of the queue, and when a cycle gives way."""

from unittest.mock import patch

import pytest

from kruntimes_core import Reject
from kruntimes_core.testing.plugins import active_plugin, fake_plugin
from tests.engine.busy.driver import BusyScheduler, WaitingScheduler, spend, with_supplied
from tests.engine.busy.rules import backfill, pools
from tests.engine.busy.scenes import (
    add_changing_pool,
    add_stuck_runs,
    play_until_bound,
    scans,
    two_profiles,
    until_a_scan_begins,
)

NEIGHBOUR = {"labels": {"pool": "n"}}


def costs():
    """Return a plugin that adds the seconds in a Run's label `cost` to each of its plans."""
    return fake_plugin(
        "Costs", prefilter=lambda labels: float(labels.get("cost", 0)), admit=lambda state: spend(state)
    )


def until_planned(scheduler, name):
    plans = scheduler.plans[name]
    while scheduler.plans[name] == plans:
        assert scheduler.second < 5
        scheduler.advance(0.01)


def behind_a_slow_head(*plugins, seconds=3):
    """Return a scheduler whose first Run is woken again during each of its plans."""
    scheduler = BusyScheduler(with_supplied(costs(), pools("snapshot"), *plugins))
    add_changing_pool(scheduler, seconds=seconds)
    scheduler.submit("head", labels={"pool": "missing", "cost": "0.2", "priority": "9"})
    scheduler.advance(0.1)
    return scheduler


def in_a_scan_of_equal_runs(seconds):
    """Return a scheduler that has just begun a scan of stuck Runs, whose plans all take the same time."""
    scheduler = BusyScheduler(with_supplied(pools("snapshot")), plan_seconds=0.2)
    scheduler.pool("a")
    scheduler.submit("head", labels={"pool": "missing"})
    add_stuck_runs(scheduler, 12)
    scheduler.until_idle()
    add_changing_pool(scheduler, seconds=seconds)
    until_a_scan_begins(scheduler)
    return scheduler


def test_a_second_profile_gets_turns_although_the_first_never_shows_as_busy():
    scheduler = WaitingScheduler(two_profiles([pools("snapshot")], []), plan_seconds=0.009)
    add_changing_pool(scheduler, seconds=2)
    add_stuck_runs(scheduler, 25)
    scheduler.pool("j", runtime="js")
    scheduler.until(1)

    scheduler.submit("fresh", runtime="js")
    scheduler.advance(0.2)

    assert "fresh" in scheduler.bound_at


def test_a_second_profile_with_a_few_retries_goes_on_beside_a_scan_of_the_first():
    scheduler = WaitingScheduler(two_profiles([pools("snapshot")], [pools()]), plan_seconds=0.009)
    scheduler.submit("retried", runtime="js", labels={"pool": "missing"})
    scheduler.until_idle()
    add_changing_pool(scheduler, seconds=5)
    add_stuck_runs(scheduler, 25)
    until_a_scan_begins(scheduler)
    scheduler.pool("n", runtime="js")
    scheduler.advance(0.2)
    assert scheduler.plans["retried"] == 2

    scheduler.submit("fresh", runtime="js", labels={"pool": "n"})
    scheduler.advance(0.2)

    assert "fresh" in scheduler.bound_at


@pytest.mark.parametrize("pool", ["missing", "b"], ids=["woken classes", "fresh Runs"])
def test_a_scan_gets_as_much_time_as_a_slow_head_and_not_as_many_turns(pool):
    scheduler = behind_a_slow_head()
    for number in range(20):
        scheduler.submit(f"cheap-{number}", labels={"pool": pool}, requests={"memory": number + 1})
    scheduler.pool("n")
    scheduler.submit("last", **NEIGHBOUR)

    scheduler.until(2)

    assert "last" in scheduler.bound_at


def test_the_head_keeps_half_of_the_time_during_a_scan():
    scheduler = in_a_scan_of_equal_runs(seconds=4)
    scheduler.plans.clear()

    scheduler.advance(2)

    assert scheduler.plans["head"] == pytest.approx(scheduler.plans.total() / 2, abs=1)


def test_a_time_as_a_standby_does_not_count_against_the_head():
    scheduler = in_a_scan_of_equal_runs(seconds=10)
    until_planned(scheduler, "head")
    finish = scheduler.engine.finish

    def finish_and_lose_the_lease(work, result, now):
        finish(work, result, now)
        scheduler.engine.stand_down(now)

    with patch.object(scheduler.engine, "finish", finish_and_lose_the_lease):
        scheduler.advance(5)
    scheduler.engine.lead(scheduler.now)
    scheduler.plans.clear()
    scheduler.advance(2)

    assert scheduler.plans["head"] >= scheduler.plans.total() // 2 > 0


def test_one_very_long_turn_does_not_stop_the_scan_for_as_long():
    scheduler = behind_a_slow_head(seconds=9)
    scheduler.pool("n")
    add_stuck_runs(scheduler, 1, cost="2.5")
    scheduler.submit("next", **NEIGHBOUR)
    until_planned(scheduler, "stuck-py-0")
    until_planned(scheduler, "stuck-py-0")  # only a retry is in vain

    scheduler.advance(2.5 + 1)

    assert "next" in scheduler.bound_at


def test_a_slot_that_is_freed_during_a_scan_goes_to_the_head():
    scheduler = behind_a_slow_head(active_plugin("PrioritySort"))
    scheduler.pool("n")
    scheduler.pool("other")
    scheduler.run("occupant", pod="n-0", pod_uid="")
    scheduler.submit("urgent", labels={"pool": "n", "priority": "10"})
    for number in range(40):
        scheduler.submit(f"later-{number}", requests={"memory": number + 1}, **NEIGHBOUR)
    until_a_scan_begins(scheduler)
    # After two retries in vain, the scan skips the urgent Run for good.
    for number in range(2):
        scheduler.pool(f"new-{number}")
        until_planned(scheduler, "urgent")
    until_planned(scheduler, f"later-{sum(name.startswith('later') for name in scheduler.plans)}")

    scheduler.end("occupant")
    scheduler.advance(0.5)

    assert list(scheduler.bound_at) == ["urgent"]


def test_a_run_that_lacked_capacity_earlier_in_the_scan_keeps_its_priority():
    scheduler = behind_a_slow_head(active_plugin("PrioritySort"), seconds=5)
    scheduler.pool("n", capacity={"gpu": 2})
    scheduler.run("occupant", pod="n-0", pod_uid="")
    for name in ("high-0", "high-1"):
        scheduler.submit(name, labels={"pool": "n", "priority": "5"}, requests={"gpu": 1}, lasts=0.5)
    add_stuck_runs(scheduler, 12, priority="3", cost="0.1")
    scheduler.submit("low", labels={"pool": "n", "priority": "1"}, requests={"gpu": 2})
    until_a_scan_begins(scheduler)
    scheduler.advance(0.7)

    # After high-0 has taken the slot, high-1 is retried in vain.
    scheduler.end("occupant")
    scheduler.until(5)

    assert list(scheduler.bound_at)[:2] == ["high-0", "high-1"]


def test_a_scan_follows_the_shares_as_they_change():
    scheduler = behind_a_slow_head(active_plugin("FairShare"))
    scheduler.pool("n", runs=99)
    for tenant in "ab":
        for number in range(4):
            labels = {"pool": "n", "tenant": tenant, "cost": "0.05"}
            scheduler.submit(f"{tenant}-{number}", labels=labels)
    until_a_scan_begins(scheduler)

    scheduler.until(3)

    assert sorted(list(scheduler.bound_at)[:4]) == ["a-0", "a-1", "b-0", "b-1"]


def test_freed_capacity_reaches_a_class_behind_slow_ones():
    scheduler = BusyScheduler(with_supplied(costs(), pools("snapshot")))
    scheduler.pool("c", runs=40)
    for number in range(40):
        scheduler.run(f"occupant-{number}", pod="c-0", pod_uid="")
    add_stuck_runs(scheduler, 3, cost="0.2")
    scheduler.submit("last", labels={"pool": "c"})
    scheduler.until_idle()

    scheduler.repeat(lambda number: scheduler.end(f"occupant-{number}"), per_second=10, seconds=4)
    scheduler.advance(3.5)

    assert "last" in scheduler.bound_at


def test_a_scan_reaches_a_class_that_the_hold_search_never_asks():
    scheduler = BusyScheduler(with_supplied(pools(), backfill()), plan_seconds=0.05)
    scheduler.pool("c", runs=99)
    scheduler.churn("c-0", per_second=10, seconds=4, requests={"memory": "1Mi"})
    add_stuck_runs(scheduler, 6)
    scheduler.submit("large", labels={"pool": "c"}, requests={"memory": "9Gi"})

    scheduler.until(3.5)

    assert scheduler.engine.queue.holds.holder_of("team-a", "py", "c-0").run.name == "large"


def test_a_profile_that_a_reload_adds_during_a_scan_gets_turns():
    scheduler = behind_a_slow_head()
    scheduler.pool("j", runtime="js")
    until_a_scan_begins(scheduler)

    scheduler.engine.reload(two_profiles([costs(), pools()], []), scheduler.now)
    assert not scans(scheduler)
    until_a_scan_begins(scheduler)
    scheduler.submit("fresh", runtime="js")
    scheduler.advance(0.1)

    assert "fresh" in scheduler.bound_at


@pytest.mark.parametrize(("cost", "overloaded"), [("0.01", False), ("0.1", True)])
def test_a_busy_profile_is_scanned_only_if_much_of_its_time_is_in_vain(cost, overloaded):
    scheduler = BusyScheduler(with_supplied(costs(), pools("snapshot")))
    scheduler.pool("b", runs=99)
    add_stuck_runs(scheduler, 1, cost=cost)
    for number in range(12):
        scheduler.submit(f"fresh-{number}", labels={"pool": "b", "cost": "0.1"})
    seen = []
    scheduler.repeat(lambda _: seen.append(scans(scheduler)), per_second=50, seconds=1.2)

    scheduler.until_idle()

    assert any(seen) is overloaded
    assert not scans(scheduler)


def test_a_lane_is_overloaded_by_its_own_time_however_much_useful_work_another_has():
    scheduler = BusyScheduler(with_supplied(pools("snapshot")))
    add_changing_pool(scheduler, seconds=2)
    add_stuck_runs(scheduler, 5)
    scheduler.until(0.1)
    scheduler.pool("j", runs=999, runtime="js")
    for number in range(150):
        scheduler.submit(f"fresh-{number}", runtime="js", labels={"pool": "j"})

    scheduler.until(1)

    lanes = scheduler.engine.queue.active.lanes.values()
    assert {lane.runtime: lane.scan is not None for lane in lanes} == {"py": True, "js": False}


def test_first_plans_that_find_no_pod_are_no_overload_but_first_retries_are():
    scheduler = BusyScheduler(with_supplied(pools("snapshot")), plan_seconds=0.2)
    scheduler.pool("a")
    add_stuck_runs(scheduler, 8)
    scheduler.advance(1.1)
    assert not scans(scheduler)
    scheduler.until_idle()

    scheduler.pool("b")
    scheduler.advance(1.1)

    assert scans(scheduler)


def test_short_bursts_of_retries_do_not_add_up_to_an_overload():
    scheduler = BusyScheduler(with_supplied(pools("snapshot")), plan_seconds=0.04)
    add_stuck_runs(scheduler, 5)
    seen = []
    scheduler.repeat(lambda _: seen.append(scans(scheduler)), per_second=50, seconds=2)

    for number in range(4):
        scheduler.advance(0.5)
        scheduler.pool(f"new-{number}")

    assert scheduler.plans.total() == 20
    assert not any(seen)


@pytest.mark.parametrize("verdict", [None, Reject("Closed")], ids=["with a Pod", "without a Pod"])
def test_a_cycle_gives_way_if_the_usage_that_admit_reads_keeps_changing(verdict):
    def admit(state, namespace_usage):
        if not state:
            return None
        namespace_usage.of("tenant", "a")
        spend(0.2)
        return verdict

    rule = fake_plugin(reasons=["Closed"], prefilter=lambda labels: "tenant" in labels, admit=admit)
    scheduler = BusyScheduler(with_supplied(rule))
    scheduler.pool("a")
    scheduler.pool("j", runtime="js", runs=99)
    scheduler.churn("j-0", per_second=10, seconds=4, runtime="js", labels={"tenant": "a"})
    scheduler.submit("slow", labels={"tenant": "a"})
    scheduler.pool("n")
    scheduler.submit("next", **NEIGHBOUR)

    scheduler.until(3.8)
    assert list(scheduler.bound_at) == ["next"]
    scheduler.until_idle()
    assert ("slow" in scheduler.bound_at) is (verdict is None)


def test_a_cycle_gives_way_if_each_check_of_its_pod_is_outdated():
    scheduler = BusyScheduler(with_supplied(pools("snapshot", slow_pool_seconds=0.2)))
    scheduler.pool("slow")
    add_changing_pool(scheduler, runtime="js", seconds=4)
    scheduler.submit("slow", labels={"pool": "slow"})
    scheduler.pool("n")
    scheduler.submit("next", **NEIGHBOUR)

    scheduler.until(3.8)

    assert list(scheduler.bound_at) == ["next"]


def test_a_cycle_does_not_give_way_because_reserve_refuses_many_pods():
    asked = []

    def reserve(pod):
        asked.append(pod.name)
        return None if len(set(asked)) == 8 else Reject("Taken")

    scheduler = BusyScheduler(with_supplied(fake_plugin(reasons=["Taken"], reserve=reserve)))
    scheduler.pool("a", pods=8)
    scheduler.submit("picky")

    scheduler.until(0.5)

    assert len(asked) == 8
    assert scheduler.pod_of("picky") == asked[-1]


@pytest.mark.parametrize(("outdated", "in_one_scan"), [(3, True), (4, False)])
def test_a_scan_gives_a_run_four_plans_if_they_are_outdated(outdated, in_one_scan):
    plans = []

    def admit(state, namespace_usage):
        if state:
            namespace_usage.of("tenant", "a")
            plans.append(scheduler.engine.queue.active.lanes["team-a", "py"].scan)
            if len(plans) <= outdated:
                scheduler.end(f"old-{len(plans)}")

    rule = fake_plugin(prefilter=lambda labels: "tenant" in labels, admit=admit)
    scheduler = BusyScheduler(with_supplied(pools("snapshot"), rule), plan_seconds=0.04)
    add_changing_pool(scheduler, per_second=20, seconds=4)
    for number in range(1, 5):
        scheduler.run(f"old-{number}", pod="b-0", pod_uid="", labels={"tenant": "a"})
    add_stuck_runs(scheduler, 8)
    scheduler.pool("free")
    until_a_scan_begins(scheduler)
    scheduler.submit("slow", labels={"tenant": "a", "pool": "free"})

    play_until_bound(scheduler, "slow", 5)

    assert len(plans) > outdated
    assert (plans[outdated] is plans[0]) is in_one_scan
