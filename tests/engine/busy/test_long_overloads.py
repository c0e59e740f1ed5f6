"""In an overload that lasts, each scan comes to an end, and the cause is reported."""

from tests.engine.busy.driver import BusyScheduler, with_supplied
from tests.engine.busy.rules import pools
from tests.engine.busy.scenes import add_changing_pool, add_stuck_runs, scans, until_a_scan_begins


def test_the_most_frequent_cause_is_reported_after_five_seconds_and_then_every_five():
    scheduler = BusyScheduler(with_supplied(pools("snapshot")), plan_seconds=0.06)
    reports = []
    scheduler.engine.arbiter.overload_listeners.append(
        lambda cause: reports.append((scheduler.second, cause))
    )
    scheduler.pool("j", runtime="js")
    add_stuck_runs(scheduler, 3)
    add_stuck_runs(scheduler, 1, runtime="js")
    add_changing_pool(scheduler, seconds=12)
    until_a_scan_begins(scheduler)
    began = scheduler.second

    scheduler.until(12)

    assert [round(second - began) for second, _ in reports] == [5, 10]
    assert {cause for _, cause in reports} == {("team-a", "py", "Pools", None)}


def test_a_scan_ends_although_new_runs_arrive_faster_than_they_are_planned():
    scheduler = BusyScheduler(with_supplied(pools("snapshot")), plan_seconds=0.1)
    scheduler.pool("b", runs=99)
    add_stuck_runs(scheduler, 2)
    scheduler.stream("new", per_second=12, seconds=4, labels={"pool": "b"})
    until_a_scan_begins(scheduler)
    lane = scheduler.engine.queue.active.lanes["team-a", "py"]
    first_scan = lane.scan

    scheduler.until(4)

    assert scheduler.busy
    assert lane.scan is not first_scan


def test_a_scan_ends_when_the_lease_is_lost():
    scheduler = BusyScheduler(with_supplied(pools("snapshot")), plan_seconds=0.1)
    add_stuck_runs(scheduler, 4)
    add_changing_pool(scheduler, seconds=2)
    until_a_scan_begins(scheduler)

    scheduler.engine.stand_down(scheduler.now)
    scheduler.engine.lead(scheduler.now)

    assert not scans(scheduler)
