"""A refused write was not applied: the capacity is free at once."""

import pytest

from harness import SteppedScheduler, defer_request, refuse
from kruntimes_core.engine.api_calls import Refused
from kruntimes_core.engine.counters import ConflictStage
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.harness import RUNS

DEFINITE = [400, 401, 403, 404, 409, 410, 413, 415, 422, 429]


@pytest.mark.parametrize("status", DEFINITE)
def test_a_refused_bind_frees_its_capacity_at_once_for_the_next(
    contested: SteppedScheduler, status: int
) -> None:
    scheduler = contested
    scheduler.disturb("r1", refuse(status))
    scheduler.settle()
    assert scheduler.pod_of("r2") == "py-0"
    assert scheduler.engine.counters.reservation_conflicts == (
        {ConflictStage.BIND: 1} if status == 409 else {}
    )


def test_a_conflict_keeps_the_runs_place_in_the_queue(contested: SteppedScheduler) -> None:
    """After the conflict, the Run still goes before Runs that arrived later."""
    scheduler = contested
    scheduler.disturb("r1", refuse(409))
    scheduler.settle()
    assert (scheduler.pod_of("r1"), scheduler.pod_of("r2")) == (None, "py-0")
    scheduler.run("r3")
    scheduler.settle()
    scheduler.end("r2")
    scheduler.settle()
    assert (scheduler.pod_of("r1"), scheduler.pod_of("r3")) == ("py-0", None)


def test_a_conflict_reads_the_newer_run_when_no_event_told_of_it(contested: SteppedScheduler) -> None:
    scheduler = contested
    scheduler.work()
    scheduler.watches.pause(RUNS)
    scheduler.change("r1", metadata={"annotations": {"a": "b"}})
    scheduler.settle()
    assert scheduler.reads("r1") == 1
    assert not scheduler.engine.counters.plugin_errors


def test_a_conflict_needs_no_read_when_the_event_came_first(contested: SteppedScheduler) -> None:
    scheduler = contested
    scheduler.disturb("r1", defer_request)
    scheduler.settle()
    scheduler.change("r1", metadata={"annotations": {"a": "b"}})
    scheduler.settle()
    scheduler.release("r1")
    scheduler.settle()
    assert scheduler.reads("r1") == 0
    assert (scheduler.pod_of("r1"), scheduler.pod_of("r2")) == ("py-0", None)


def test_a_404_forgets_the_run(contested: SteppedScheduler) -> None:
    scheduler = contested
    scheduler.watches.pause(RUNS)
    scheduler.delete("r1")
    scheduler.settle()
    assert scheduler.engine.find(NAMESPACE, "r1") is None
    assert scheduler.pod_of("r2") == "py-0"


@pytest.mark.parametrize(("retry_after", "bound_at"), [(7.0, 7), (None, 1), (0.0, 1), (1e9, 60)])
def test_a_429_is_not_applied_and_tried_again_after_retry_after_within_a_cap(
    scheduler: SteppedScheduler, retry_after: float | None, bound_at: int
) -> None:
    scheduler.pod("py-0")
    scheduler.run("r")
    scheduler.disturb("r", refuse(429, retry_after))
    scheduler.settle()
    assert not scheduler.usage()
    scheduler.advance(bound_at - 0.001)
    assert scheduler.pod_of("r") is None
    scheduler.advance(0.001)
    assert scheduler.pod_of("r") == "py-0"


def test_other_refusals_back_off_longer_each_time(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0")
    scheduler.run("r")
    scheduler.disturb("r", *[refuse(422)] * 4)
    sent = []
    for _ in range(20):
        sent.append(len(scheduler.writes("r")))
        scheduler.advance(1)
    assert [sent.index(number) for number in (2, 3, 4, 5)] == [1, 3, 7, 15]


def test_capacity_freed_by_a_refusal_goes_to_the_older_of_two_that_wait(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0", runs=1)
    for name in ("r1", "r2", "r3"):
        scheduler.run(name)
    scheduler.disturb("r1", defer_request)
    scheduler.settle()
    scheduler.advance(3)
    assert [scheduler.pod_of(name) for name in ("r1", "r2", "r3")] == [None] * 3
    scheduler.delete("r1")
    scheduler.watches.pause(RUNS)
    scheduler.release("r1", Refused(404))
    scheduler.settle()
    assert [scheduler.pod_of(name) for name in ("r2", "r3")] == ["py-0", None]


def test_a_backoff_begins_with_the_response_however_long_that_took(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0")
    scheduler.run("r")
    scheduler.disturb("r", defer_request)
    scheduler.settle()
    scheduler.pass_time(3, tick=False)
    write, _ = scheduler.deferred["uid-r"]
    scheduler.respond(write, Refused(422))
    scheduler.advance(0.999)
    assert scheduler.pod_of("r") is None
    scheduler.advance(0.001)
    assert scheduler.pod_of("r") == "py-0"
