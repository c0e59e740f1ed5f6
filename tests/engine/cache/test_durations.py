"""How long the Runs of a Runtime took, as plugins see it in the snapshot."""

from datetime import timedelta

import pytest

from kruntimes_core.engine.cache.durations import KEPT_DURATIONS, RecentDurations
from kruntimes_core.testing.builders import NAMESPACE, NOW
from kruntimes_core.testing.objects import time_text


def at(seconds):
    return NOW + timedelta(seconds=seconds)


def times(start, end=None):
    named = {"startTime": start, "completionTime": end}
    return {name: time_text(at(seconds)) for name, seconds in named.items() if seconds is not None}


def durations(scheduler, runtime="py", namespace=NAMESPACE):
    scheduler.settle()
    return list(scheduler.engine.cache.snapshot(namespace, runtime, NOW).durations)


def test_durations_are_in_the_order_of_the_ends_for_each_runtime_and_namespace(scheduler):
    scheduler.run("last", phase="Succeeded", status=times(-11, -10))
    scheduler.run("first", phase="Failed", status=times(-32, -30))
    scheduler.run("second", phase="Succeeded", status=times(-23, -20))
    scheduler.run("other", phase="Succeeded", status=times(-4, 0), runtime="js")
    assert (durations(scheduler), durations(scheduler, "js"), durations(scheduler, namespace="team-b")) == (
        [2, 3, 1],
        [4],
        [],
    )


@pytest.mark.parametrize(
    ("start", "end", "recorded"), [(-5, -5, [0]), (-5, -6, []), (-5, None, []), (None, -5, [])]
)
def test_a_run_never_seen_active_gives_a_duration_only_with_valid_start_and_end_times(
    scheduler, start, end, recorded
):
    scheduler.run("listed", phase="Failed", status=times(start, end))
    assert durations(scheduler) == recorded
    scheduler.run("pending", status=times(-50))
    scheduler.settle()
    scheduler.change("pending", status={"phase": "Failed", "startTime": None, **times(start, end)})
    assert durations(scheduler) == recorded * 2


@pytest.mark.parametrize(("start", "end", "recorded"), [(-7, -3, 4), (-7, None, 10), (None, -3, 10)])
def test_an_active_run_that_ends_without_both_times_ran_from_its_start_until_now(
    scheduler, start, end, recorded
):
    scheduler.run("r", pod="py-0", status=times(-10))
    scheduler.settle()
    scheduler.change("r", status={"phase": "Failed", "startTime": None, **times(start, end)})
    assert durations(scheduler) == [recorded]


def test_an_ended_run_counts_once_although_it_is_edited_and_deleted(scheduler):
    scheduler.run("r", pod="py-0", status=times(-10))
    scheduler.end("r")
    scheduler.change("r", metadata={"labels": {"a": "b"}})
    scheduler.delete("r")
    assert durations(scheduler) == [10]


def test_a_deleted_run_counts_only_if_it_was_active(scheduler):
    scheduler.run("active", pod="py-0", status=times(-10))
    scheduler.run("pending", status=times(-20))
    scheduler.delete("active")
    scheduler.delete("pending")
    assert durations(scheduler) == [10]


def test_only_the_runs_that_ended_last_are_kept():
    recent = RecentDurations()
    for seconds in (*range(1, KEPT_DURATIONS + 3), 0):
        recent.add(NAMESPACE, "py", NOW, at(seconds))
    assert recent.all() == {(NAMESPACE, "py"): tuple(range(3, KEPT_DURATIONS + 3))}


def test_durations_from_a_dump_are_older_than_any_run_that_ends():
    recent = RecentDurations()
    recent.restore(NAMESPACE, "py", [5, 3, 4])
    recent.add(NAMESPACE, "py", NOW, at(1))
    assert recent.of(NAMESPACE, "py") == (5, 3, 4, 1)
