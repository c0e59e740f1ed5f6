"""Runs of one Runtime with the same cause share an Event, and Events that need action are sent first."""

from collections import Counter
from typing import Any

import pytest
from virtual.calls import status, target
from virtual.scheduler_cluster import SchedulerCluster

from kruntimes_core.cluster.client.transport import Call, Response
from kruntimes_core.cluster.event_recorder.event import (
    EventContent,
    EventLane,
    EventReason,
    reference_to_run,
    shared_note,
)
from kruntimes_core.cluster.event_recorder.pending_conditions import (
    ConditionKind,
    NoEvent,
    PendingCause,
    PendingCondition,
    PendingConditions,
)
from kruntimes_core.cluster.event_recorder.recorder import EventQueue
from kruntimes_core.cluster.event_recorder.sources import BlockedRun
from kruntimes_core.engine.clock import SECOND, Now
from kruntimes_core.testing.builders import NOW
from kruntimes_core.testing.objects import affinity_object, term_object
from kruntimes_core.testing.plugins import fake_plugin, profiles_of
from tests.cluster.event_recorder.scene import AFTER, REPEAT, EventWay, Play, no_waiting_runs, recorder_of
from tests.cluster.played import event_scene

STALE_AFTER = 15.0
"""Seconds: the limit of a heartbeat's age."""
WAITING = 'waiting for available runtime pods for runtime "{}"'
NO_PODS = WAITING + ": there are none"


def told(way: EventWay) -> list[tuple[str, str, str]]:
    """Of each Event in the order in which they were sent: the Run, the reason and the note."""
    return [(event["regarding"]["name"], event["reason"], event["note"]) for event in way.events]


def more(number: int) -> str:
    return f" (this also blocks {number} more runs of this runtime)"


@pytest.mark.slow
@event_scene()
async def test_a_thousand_waiting_runs_of_five_causes_make_five_events(
    site: SchedulerCluster, way: EventWay
) -> None:
    counts = {"full": 400, "absent": 200, "cohort": 60, "stale": 300, "large": 40}
    needs: dict[str, dict[str, Any]] = {
        "large": {"requests": {"runs": 9}},
        "cohort": {"affinity": affinity_object(required=[term_object({"app": "db"})])},
    }
    for runtime in ("full", "cohort", "large"):
        site.pod(f"{runtime}-0", runtime=runtime, runs=2)
    site.pod("stale-0", runtime="stale", beating=False)
    site.run("held", runtime="full", requests={"runs": 2}, pod="full-0")
    site.start()
    await site.passes(STALE_AFTER + 1)
    for runtime, many in counts.items():
        for number in range(many):
            site.run(f"{runtime}-{number:03}", runtime=runtime, **needs.get(runtime, {}))
    await site.passes(AFTER + 2)
    said = told(way)
    assert [reason for _, reason, _ in said[:2]] == ["HeartbeatStale", "NeverFits"]
    affinity = "waiting for a runtime pod that satisfies required run affinity"
    assert sorted(said) == [
        ("absent-000", "FailedScheduling", NO_PODS.format("absent") + more(199)),
        ("cohort-000", "FailedScheduling", affinity + more(59)),
        ("full-000", "FailedScheduling", WAITING.format("full") + more(399)),
        ("large-000", "NeverFits", f"{WAITING.format('large')}: larger than any of them{more(39)}"),
        ("stale-000", "HeartbeatStale", f"{WAITING.format('stale')}: no fresh heartbeat{more(299)}"),
    ]
    await site.passes(REPEAT + 1)
    assert Counter(call.method for _, call in way.calls) == {"POST": 5, "PATCH": 5}


@event_scene()
async def test_an_event_regards_the_oldest_run_that_still_waits(
    site: SchedulerCluster, way: EventWay
) -> None:
    site.start()
    for name in ("r0", "r1", "r2"):
        site.run(name)
        await site.passes(0.1)
    await site.passes(AFTER + 1)
    note = NO_PODS.format("py")
    assert told(way) == [("r0", "FailedScheduling", note + more(2))]
    site.delete("r0")
    await site.passes(REPEAT + 1)
    one_more = " (this also blocks 1 more run of this runtime)"
    assert told(way)[1:] == [("r1", "FailedScheduling", note + one_more)]
    site.delete("r1")
    await site.passes(REPEAT)
    assert told(way)[2:] == [("r2", "FailedScheduling", note)]


@event_scene()
async def test_runs_that_join_are_counted_when_the_event_is_due_again(
    site: SchedulerCluster, way: EventWay
) -> None:
    site.start()
    site.run("r0")
    await site.passes(AFTER + 1)
    for number in range(1, 10):
        site.run(f"r{number}")
    await site.passes(REPEAT - 2)
    assert told(way) == [("r0", "FailedScheduling", NO_PODS.format("py"))]
    await site.passes(2)
    assert told(way)[1:] == [("r0", "FailedScheduling", NO_PODS.format("py") + more(9))]


@event_scene()
async def test_runs_that_have_not_waited_for_long_are_counted_and_make_no_event_of_their_own(
    site: SchedulerCluster, way: EventWay
) -> None:
    site.start()
    site.run("r0")
    await site.passes(AFTER - 2)
    for number in range(1, 10):
        site.run(f"r{number}")
    site.run("other", runtime="go")
    await site.passes(3)
    assert told(way) == [("r0", "FailedScheduling", NO_PODS.format("py") + more(9))]


@event_scene()
async def test_runs_of_different_runtimes_or_namespaces_share_no_event(
    site: SchedulerCluster, way: EventWay
) -> None:
    way.namespace("team-b")
    site.start()
    for number in range(2):
        site.run(f"a{number}", runtime="py")
        site.run(f"b{number}", runtime="go")
        site.run(f"c{number}", namespace="team-b", runtime="py")
    await site.passes(AFTER + 1)
    assert sorted(name for name, _, _ in told(way)) == ["a0", "b0", "c0"]


@event_scene()
async def test_an_outage_is_one_event_whatever_the_runs_waited_for_before(
    site: SchedulerCluster, way: EventWay
) -> None:
    """A Run's message is from its last cycle, but the Event describes the current state of the Pods."""
    site.pod("py-0", runs=1)
    site.pod("py-1", ready=False)
    site.run("held", pod="py-0")
    site.start()
    site.run("full")
    await site.passes(0.1)
    site.run("alone", affinity=affinity_object(required=[term_object({"app": "db"})]))
    await site.passes(AFTER + 1)
    assert {reason for _, reason, _ in told(way)} == {"FailedScheduling"}
    before = len(way.events)
    site.silence("py-0")
    await site.passes(STALE_AFTER + AFTER + 1)
    one_more = " (this also blocks 1 more run of this runtime)"
    assert told(way)[before:] == [
        ("full", "HeartbeatStale", f"{WAITING.format('py')}: no fresh heartbeat{one_more}"),
    ]
    site.beat("py-0")
    site.pod("py-2", runs=1, beating=False)
    await site.passes(2)
    assert site.pod_of("full") == "py-2"


@event_scene()
async def test_runs_that_waited_for_different_reasons_share_an_event_when_no_pod_is_ready(
    site: SchedulerCluster, way: EventWay
) -> None:
    site.pod("py-0", runs=1)
    site.run("held", pod="py-0")
    site.start()
    site.run("a-full")
    site.run("b-alone", affinity=affinity_object(required=[term_object({"app": "db"})]))
    await site.passes(1)
    site.ready("py-0", ready=False)
    await site.passes(AFTER)
    one_more = " (this also blocks 1 more run of this runtime)"
    assert told(way) == [("a-full", "FailedScheduling", WAITING.format("py") + ": none is ready" + one_more)]


@pytest.mark.parametrize("beats", ["one of two", "none is ready"])
@event_scene()
async def test_no_outage_is_reported_if_one_heartbeat_is_fresh_or_no_pod_is_ready(
    site: SchedulerCluster, way: EventWay, beats: str
) -> None:
    site.pod("py-0", runs=1, beating=False, ready=beats == "one of two")
    site.pod("py-1", runs=1, ready=beats == "one of two")
    site.run("held", pod="py-1")
    site.start()
    await site.passes(STALE_AFTER + 1)
    site.run("r1")
    await site.passes(AFTER + 1)
    assert [reason for _, reason, _ in told(way)] == ["FailedScheduling"]


@event_scene()
async def test_a_cause_that_comes_and_goes_is_not_recorded_each_time(
    site: SchedulerCluster, way: EventWay
) -> None:
    site.pod("py-0")
    site.start()
    site.run("r", affinity=affinity_object(required=[term_object({"app": "db"})]))
    await site.passes(AFTER)
    for number in range(4):
        site.run(f"fills-{number}")
        await site.passes(2)
        site.end(f"fills-{number}")
        await site.passes(2)
    assert [call.method for _, call in way.calls] == ["POST", "POST"]


def test_runs_for_which_one_plugin_fails_share_an_event(announced: Play) -> None:
    def breaks(pod: object) -> None:
        raise RuntimeError("no")

    async def scene(site: SchedulerCluster, way: EventWay) -> None:
        site.pod("py-0")
        site.start()
        for number in range(20):
            site.run(f"r{number:02}")
        await site.passes(3 * AFTER)
        ((name, reason, note),) = told(way)
        assert (name, reason) == ("r00", "PluginError")
        assert note.endswith(more(19))

    announced(scene, of=profiles_of(fake_plugin("Fickle", filter=breaks)))


@event_scene()
async def test_runs_whose_status_writes_are_refused_share_an_event(
    site: SchedulerCluster, way: EventWay
) -> None:
    async def refuse(call: Call) -> Response | None:
        return status(422, "Invalid", "no") if target(call).verb == "patch" else None

    site.api.faults.append(refuse)
    site.pod("py-0", runs=9)
    site.start()
    for number in range(5):
        site.run(f"r{number}")
    await site.passes(4 * AFTER)
    ((name, reason, note),) = told(way)
    assert (name, reason) == ("r0", "FailedUpdateStatus")
    assert note.endswith(more(4))


def test_events_that_need_action_are_sent_before_events_about_waiting(announced: Play) -> None:
    async def scene(site: SchedulerCluster, way: EventWay) -> None:
        for number in range(10):
            site.pod(f"large-{number}", runtime=f"large-{number}", runs=1)
        site.start()
        for number in range(60):
            site.run(f"waits-{number:02}", runtime=f"absent-{number}")
        await site.passes(1)
        for number in range(10):
            site.run(f"never-{number}", runtime=f"large-{number}", requests={"runs": 2})
        await site.passes(AFTER + 7)
        site.run("bad", affinity=affinity_object(required=[term_object()]))
        await site.passes(2)
        sent = [name for name, _, _ in told(way)]
        late = [place for place, name in enumerate(sent) if not name.startswith("waits")]
        # They came later than all that wait. What of those had been sent by then was sent at the pace.
        assert len(late) == 11
        assert late[:10] == list(range(late[0], late[0] + 10))
        assert sent[late[10] - 1].startswith("waits")

    announced(scene, per_second=2.0)


# The queue by itself


def queue_of(
    conditions: PendingConditions, causes: dict[str, BlockedRun | EventContent | NoEvent]
) -> tuple[EventQueue, Counter[str]]:
    looked: Counter[str] = Counter()

    def look(condition: PendingCondition) -> BlockedRun | EventContent | NoEvent:
        looked[condition.name] += 1
        return causes[condition.name]

    return EventQueue(conditions, look), looked


def held(reason: EventReason, arrival: int = 0, runtime: str = "py") -> BlockedRun:
    return BlockedRun(PendingCause("a", runtime, reason, "waits"), arrival)


def looked_through(queue: EventQueue, at: int) -> None:
    while queue.look(Now(NOW, at)):
        pass


def observe(conditions: PendingConditions, *names: str, at: int = 0) -> None:
    for name in names:
        conditions.observe(("a", name), name, ConditionKind.BROKEN, at)


@pytest.mark.heavy
def test_all_tracked_runs_are_scanned_periodically_and_before_their_event_is_sent() -> None:
    conditions = PendingConditions(60 * SECOND, 1_800 * SECOND, no_waiting_runs())
    names = [f"r{number}" for number in range(1_000)]
    causes = {name: held(EventReason.FAILED_SCHEDULING, -place) for place, name in enumerate(names)}
    queue, looked = queue_of(conditions, dict(causes))
    observe(conditions, *names)
    looked_through(queue, 0)
    assert queue.pop() is None
    assert queue.next_at(0) == 15 * SECOND
    assert not queue.look(Now(NOW, 15 * SECOND - 1))
    looked_through(queue, 60 * SECOND)
    assert set(looked.values()) == {2}
    event = queue.pop()
    assert event is not None
    assert event.shared is not None
    assert event.content.regarding.name == "r999"
    assert event.content.note == "waits" + more(999)
    assert queue.pop() is None
    conditions.recorded(event.shared, 61 * SECOND, written=True)
    for quarter in range(5, 4 * 31):
        looked_through(queue, quarter * 15 * SECOND)
        assert queue.pop() is None
    looked_through(queue, 1_861 * SECOND)
    assert queue.pop() is not None


def test_scans_start_when_an_event_is_due_but_keep_a_minimum_interval() -> None:
    conditions = PendingConditions(60 * SECOND, 1_800 * SECOND, no_waiting_runs())
    queue, _ = queue_of(
        conditions, {"r": held(EventReason.FAILED_SCHEDULING), "s": held(EventReason.NEVER_FITS)}
    )
    observe(conditions, "r", at=0)
    looked_through(queue, 50 * SECOND)
    assert queue.next_at(50 * SECOND) == 60 * SECOND
    observe(conditions, "s", at=SECOND)
    looked_through(queue, 60 * SECOND)
    assert [event.content.regarding.name for event in iter(queue.pop, None)] == ["r"]
    assert queue.next_at(60 * SECOND) == 63 * SECOND


def test_an_event_that_could_not_be_written_is_due_again_after_a_while() -> None:
    conditions = PendingConditions(60 * SECOND, 1_800 * SECOND, no_waiting_runs())
    queue, _ = queue_of(conditions, {"r": held(EventReason.FAILED_SCHEDULING)})
    observe(conditions, "r")
    looked_through(queue, 60 * SECOND)
    event = queue.pop()
    assert event is not None
    assert event.shared is not None
    conditions.recorded(event.shared, 60 * SECOND, written=False)
    for at, due in ((75, False), (105, False), (120, True)):
        looked_through(queue, at * SECOND)
        assert (queue.pop() is not None) is due


def test_unsent_events_are_queued_again_behind_urgent_ones() -> None:
    conditions = PendingConditions(60 * SECOND, 1_800 * SECOND, no_waiting_runs())
    causes: dict[str, BlockedRun | EventContent | NoEvent] = {
        name: held(EventReason.FAILED_SCHEDULING, runtime=name) for name in ("r0", "r1", "r2")
    }
    queue, _ = queue_of(conditions, causes)
    observe(conditions, *causes)
    looked_through(queue, 60 * SECOND)
    causes["r2"] = held(EventReason.NEVER_FITS, runtime="r2")
    looked_through(queue, 75 * SECOND)
    assert [event.content.regarding.name for event in iter(queue.pop, None)] == ["r2", "r0", "r1"]


def test_a_cause_that_ends_before_its_event_is_sent_gets_no_event() -> None:
    conditions = PendingConditions(60 * SECOND, 1_800 * SECOND, no_waiting_runs())
    causes: dict[str, BlockedRun | EventContent | NoEvent] = {
        name: held(EventReason.FAILED_SCHEDULING, runtime=name) for name in ("gone", "over", "early", "other")
    }
    queue, _ = queue_of(conditions, causes)
    observe(conditions, *causes)
    looked_through(queue, 60 * SECOND)
    conditions.end(("a", "gone"))
    causes |= {"over": NoEvent.OVER, "early": NoEvent.EARLY, "other": held(EventReason.NEVER_FITS)}
    looked_through(queue, 120 * SECOND)
    sent = [event.content.reason for event in iter(queue.pop, None)]
    assert sent == [EventReason.NEVER_FITS]
    assert len(conditions) == 2


def test_urgent_and_immediate_events_alternate_and_precede_all_others() -> None:
    conditions = PendingConditions(SECOND, SECOND, no_waiting_runs())
    causes: dict[str, BlockedRun | EventContent | NoEvent] = {}
    for number in range(2):
        causes[f"waits-{number}"] = held(EventReason.FAILED_SCHEDULING, runtime=f"w{number}")
        causes[f"never-{number}"] = held(EventReason.NEVER_FITS, runtime=f"n{number}")
    queue, _ = queue_of(conditions, causes)
    observe(conditions, *causes)
    looked_through(queue, SECOND)
    run = reference_to_run("a", "r", "U")
    for lane, reason in (
        (EventLane.PLACEMENTS, EventReason.SCHEDULED),
        (EventLane.AT_ONCE, EventReason.INVALID_RUN),
    ):
        for number in range(2):
            queue.add(lane, EventContent(reason, run, str(number)))
    sent = [event.content.reason for event in iter(queue.pop, None)]
    assert Counter(sent[:4]) == {EventReason.INVALID_RUN: 2, EventReason.NEVER_FITS: 2}
    assert sent[0] != sent[1]
    assert Counter(sent[4:]) == {EventReason.FAILED_SCHEDULING: 2, EventReason.SCHEDULED: 2}
    assert sent[4] != sent[5]


@pytest.mark.parametrize("note", ["x" * 5_000, "ü" * 1_023])
def test_a_truncated_note_still_ends_with_the_number_of_other_runs(note: str) -> None:
    said = shared_note(note, 12)
    assert said.endswith("..." + more(12))
    assert len(said.encode()) <= 1_024
    assert shared_note("short", 0) == "short"


@event_scene()
async def test_the_recorder_forgets_a_cause_when_its_runs_are_placed(
    site: SchedulerCluster, way: EventWay
) -> None:
    site.start()
    for number in range(30):
        site.run(f"r{number}", runtime=f"rt-{number % 3}")
    await site.passes(AFTER + 1)
    assert len(way.events) == 3
    for number in range(3):
        site.pod(f"py-{number}", runtime=f"rt-{number}", runs=10)
    await site.passes(2 * AFTER)
    recorder = recorder_of(site)
    assert recorder.lengths[EventLane.LASTING] == 0
    assert recorder._conditions._causes == {}
    assert len(way.calls) == 3
