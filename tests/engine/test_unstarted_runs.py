"""The engine knows how long Runs have been Scheduled on a living Pod, without visiting other Runs."""

import pytest
from counting.effort import counted_lines

from harness import SteppedScheduler
from kruntimes_core.engine.engine import Settings
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.harness import PODS, RUNS
from kruntimes_core.testing.objects import condition_object


@pytest.fixture(params=[True, False], ids=["take-backs", "no take-backs"])
def scheduler(profiles, request):
    scheduler = SteppedScheduler(profiles, settings=Settings(take_back=request.param))
    scheduler.pod("py-0", runs=100, uid="old")
    return scheduler


def age(scheduler):
    since = scheduler.engine.stranded.oldest_unstarted()
    return None if since is None else (scheduler.now.wall - since).total_seconds()


def submit(scheduler, name="r", seconds=100, **fields):
    scheduler.run(name, **fields)
    scheduler.settle()
    scheduler.advance(seconds)


def test_the_oldest_run_counts_until_it_starts_or_is_deleted(scheduler):
    submit(scheduler, "first")
    submit(scheduler, "second")
    assert age(scheduler) == 200
    scheduler.change("first", status={"phase": "Running"})
    scheduler.settle()
    assert age(scheduler) == 100
    scheduler.delete("second")
    scheduler.settle()
    assert (age(scheduler), scheduler.engine.sizes["scheduled"]) == (None, 0)


@pytest.mark.parametrize("fate", ["deleted", "replaced", "failed"])
def test_a_run_whose_pod_went_away_does_not_count(scheduler, fate):
    submit(scheduler)
    if fate == "failed":
        scheduler.server.change(PODS, NAMESPACE, "py-0", {"status": {"phase": "Failed"}})
    else:
        scheduler.delete("py-0", kind=PODS)
    if fate == "replaced":
        scheduler.pod("py-0", uid="new")
    scheduler.settle()
    assert (scheduler.status("r")["phase"], age(scheduler)) == ("Scheduled", None)


def test_a_paused_namespace_does_not_count(scheduler):
    submit(scheduler)
    scheduler.engine.suspend(NAMESPACE, scheduler.now)
    assert age(scheduler) is None
    scheduler.engine.resume(NAMESPACE, scheduler.now)
    assert age(scheduler) == 100


def test_a_retried_run_counts_from_our_bind_although_the_watch_is_late(scheduler):
    first_bind = condition_object("Scheduled", since=scheduler.now.wall)
    scheduler.advance(500)
    scheduler.run("r", status={"attempt": 2, "conditions": [first_bind]})
    while scheduler.watches.step():
        pass
    scheduler.watches.pause(RUNS)
    scheduler.advance(6)
    scheduler.watches.resume(RUNS)
    scheduler.settle()
    assert age(scheduler) == 6


def test_a_retry_that_another_scheduler_bound_counts_from_when_it_was_first_seen(scheduler):
    submit(scheduler)
    # The watch has skipped the versions in which the Run was Running and Pending.
    scheduler.change("r", status={"attempt": 2})
    scheduler.settle()
    scheduler.advance(30)
    scheduler.change("r", status={"message": "another version"})
    scheduler.settle()
    assert age(scheduler) == 30


def test_other_runs_cost_nothing(scheduler):
    def lines():
        with counted_lines() as counted:
            age(scheduler)
        return counted()

    submit(scheduler)
    alone = lines()
    for number in range(20):
        scheduler.run(f"running-{number}", pod="py-0", phase="Running")
        scheduler.run(f"waiting-{number}", runtime="none")
    scheduler.settle()
    assert lines() == alone > 0
