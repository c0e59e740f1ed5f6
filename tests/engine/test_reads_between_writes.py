"""A read that fails or comes late causes no further write, and does not shorten a backoff."""

from harness import defer_request, lose_request, refuse
from kruntimes_core.engine.api_calls import OutcomeUnknown, WriteKind
from kruntimes_core.testing.harness import PODS, RUNS


def kinds(scheduler):
    return [write.kind for write in scheduler.writes("r")]


def bind(scheduler, *faults):
    scheduler.pod("py-0")
    scheduler.run("r")
    scheduler.disturb("r", *faults)
    scheduler.settle()


def repeat_in_flight(scheduler, read_after_seconds):
    """A refused message causes a read. Just after that refusal a bind is lost, and its repeat is slow."""
    scheduler.run("r")
    scheduler.disturb("r", refuse(429, read_after_seconds), lose_request, defer_request)
    scheduler.advance(0.001)
    scheduler.pod("py-0")
    scheduler.advance(4)


def apply_the_repeat(scheduler):
    scheduler.watches.pause(RUNS)
    scheduler.release("r")
    scheduler.advance(4)
    assert scheduler.pod_of("r") == "py-0"


def test_a_run_whose_read_fails_after_a_conflict_is_shown_in_backoff(scheduler):
    scheduler.read_faults.append(lambda scheduler, read: OutcomeUnknown())
    bind(scheduler, refuse(409))
    (group,) = scheduler.engine.pending.groups(scheduler.now)
    assert (group.state, group.reason) == ("backoff", "FailedUpdateStatus")


def test_a_second_read_does_not_resend_a_bind_that_is_in_flight(scheduler):
    repeat_in_flight(scheduler, read_after_seconds=None)
    assert scheduler.reads("r") == 2
    apply_the_repeat(scheduler)
    assert kinds(scheduler) == [WriteKind.MESSAGE, WriteKind.BIND, WriteKind.BIND]


def test_a_read_does_not_withdraw_a_repeated_bind_that_is_in_flight(scheduler):
    repeat_in_flight(scheduler, read_after_seconds=5)
    scheduler.server.change(PODS, "team-a", "py-0", {"metadata": {"labels": {"edit": "1"}}})
    scheduler.advance(2)
    assert scheduler.reads("r") == 2
    apply_the_repeat(scheduler)
    assert kinds(scheduler) == [WriteKind.MESSAGE, WriteKind.BIND, WriteKind.BIND]


def test_a_late_read_writes_nothing_for_a_run_in_backoff_that_never_had_a_message(scheduler):
    scheduler.read_faults.append(lambda scheduler, read: OutcomeUnknown())
    bind(scheduler, refuse(409), refuse(429, 20))
    scheduler.change("r", metadata={"annotations": {"edit": "1"}})
    scheduler.advance(4)
    assert (scheduler.reads("r"), kinds(scheduler)) == (2, [WriteKind.BIND, WriteKind.BIND])


def test_a_bind_that_can_no_longer_be_applied_is_not_withdrawn(scheduler):
    bind(scheduler, defer_request)
    scheduler.change("r", status={"message": "edited"})
    scheduler.observe()
    scheduler.release("r", OutcomeUnknown())
    while scheduler.send():
        pass
    assert (scheduler.reads("r"), kinds(scheduler), scheduler.usage()) == (1, [WriteKind.BIND], {})


def test_a_refused_withdrawal_waits_as_long_as_the_server_asks(scheduler):
    bind(scheduler, defer_request, refuse(429, 8))
    scheduler.ready("py-0", False)
    scheduler.observe()
    scheduler.respond(scheduler.writes("r")[0], OutcomeUnknown())
    scheduler.advance(7)
    assert kinds(scheduler) == [WriteKind.BIND, WriteKind.WITHDRAW]
    scheduler.advance(2)
    assert scheduler.usage() == {}
