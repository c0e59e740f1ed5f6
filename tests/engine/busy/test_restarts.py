"""Each change restarts the queue, the capacity offer and the hold search. A scan reaches what they miss."""

from tests.engine.busy.driver import BusyScheduler, with_supplied
from tests.engine.busy.rules import backfill, pools
from tests.engine.busy.scenes import add_changing_pool, add_stuck_runs, scans, until_a_scan_begins


def test_a_run_that_arrives_during_a_scan_does_not_wait_for_the_next():
    scheduler = BusyScheduler(with_supplied(pools()), plan_seconds=0.02)
    add_changing_pool(scheduler, seconds=5)
    add_stuck_runs(scheduler)
    scheduler.pool("n")
    until_a_scan_begins(scheduler)
    scheduler.advance(0.5)

    scheduler.submit("new", labels={"pool": "n"})
    while scans(scheduler):
        assert scheduler.second < 5
        scheduler.advance(0.01)

    assert "new" in scheduler.bound_at


def test_a_freed_slot_is_offered_to_the_last_of_many_sleeping_classes():
    """A Pod that is not ready keeps being offered to the first classes, because it has the capacity."""
    scheduler = BusyScheduler(with_supplied(pools("snapshot")), plan_seconds=0)
    labels = {"pool": "small"}
    scheduler.pool("unready", runs=999)
    scheduler.ready("unready-0", False)
    scheduler.churn("unready-0", per_second=50, seconds=4)
    scheduler.pool("small", capacity={"memory": "1Mi"})
    scheduler.submit("running", labels=labels)
    for number in range(150):
        scheduler.submit(f"large-{number}", requests={"memory": f"{number + 2}Mi"}, labels=labels)
    scheduler.submit("last", labels=labels)
    scheduler.settle()
    scheduler.plan_seconds = 0.003

    scheduler.end("running")
    scheduler.until(2.5)

    assert "last" in scheduler.bound_at


def test_a_sleeping_large_run_gets_a_hold_although_no_capacity_is_on_offer():
    scheduler = BusyScheduler(with_supplied(pools(), backfill()))
    scheduler.pool("b", runs=99)
    scheduler.churn("b-0", per_second=10, seconds=6, requests={"memory": "1Mi"})
    add_stuck_runs(scheduler)
    scheduler.until(1)
    scheduler.submit("large", labels={"pool": "b"}, requests={"memory": "9Gi"})

    scheduler.until(3.5)

    assert [hold.run.name for hold in scheduler.engine.holds.all()] == ["large"]
