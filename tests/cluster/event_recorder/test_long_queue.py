"""The recorder and the log read a long queue in slices, and the queue may change between two of them."""

import asyncio
from itertools import cycle

import pytest

from harness import SteppedScheduler
from kruntimes_core.cluster import clock
from kruntimes_core.cluster.event_recorder.event import EventLane
from kruntimes_core.cluster.event_recorder.pending_conditions import PendingConditions
from kruntimes_core.cluster.event_recorder.recorder import EventQueue
from kruntimes_core.cluster.event_recorder.sources import ConditionEvents
from kruntimes_core.cluster.scheduler import waiting_log
from kruntimes_core.engine import pending_runs
from kruntimes_core.engine.clock import SECOND, Now
from tests.cluster.event_recorder.scene import AFTER, recorder_of
from tests.cluster.played import event_scene

ROWS = 60


def count_rows_a_turn(monkeypatch):
    """Return a list that gets a set of the rows that were read, for each turn of the loop that reads any."""
    turns, this_turn = [], set()

    def end_turn():
        turns.append(set(this_turn))
        this_turn.clear()

    def read(group, name):
        if not this_turn:
            asyncio.get_running_loop().call_soon(end_turn)
        this_turn.add(id(group))
        return object.__getattribute__(group, name)

    monkeypatch.setattr(pending_runs.PendingGroup, "__getattribute__", read)
    return turns


def shorten_slices(monkeypatch):
    """End each slice after one step, because no time passes in a slice of virtual time."""
    over = cycle([False, True])
    monkeypatch.setattr(clock.TimeSlices, "over", property(lambda slices: next(over)))
    monkeypatch.setattr(clock, "_SHORT_SLICE_TICKS", 0)


async def long_queue(site, runtimes=1):
    for number in range(ROWS):
        site.run(f"r{number:02}", runtime=f"rt-{number % runtimes}", requests={"memory": number + 1})
    site.start()
    await site.passes(1)


@pytest.mark.parametrize("causes", [1, ROWS])
@event_scene(per_second=100)
async def test_the_recorder_reads_few_rows_in_each_turn_of_the_loop(site, way, monkeypatch, causes):
    await long_queue(site, causes)
    await site.passes(AFTER - 1.5)
    shorten_slices(monkeypatch)
    turns = count_rows_a_turn(monkeypatch)
    await site.passes(1)
    assert len(way.events) == causes
    assert 0 < max(map(len, turns)) <= 4


@event_scene(per_second=0)
async def test_the_log_reads_few_rows_in_each_turn_of_the_loop(site, way, monkeypatch):
    monkeypatch.setattr(waiting_log, "_INTERVAL_SECONDS", 2)
    monkeypatch.setattr(pending_runs, "MANY_CLASSES", ROWS)
    await long_queue(site)
    shorten_slices(monkeypatch)
    turns = count_rows_a_turn(monkeypatch)
    await site.passes(1.5)
    assert f'runs wait runs={ROWS} reasons="now/NoRuntimePods {ROWS}" oldest=team-a/r00 ' in site.log
    assert 0 < max(map(len, turns)) <= 4


@event_scene()
async def test_a_scheduler_that_stops_deciding_in_a_round_sends_nothing_and_keeps_no_rows(
    site, way, monkeypatch
):
    await long_queue(site)
    await site.passes(AFTER - 1.5)
    recorder = recorder_of(site)
    assert recorder.lengths[EventLane.LASTING] == ROWS
    shorten_slices(monkeypatch)
    turns = count_rows_a_turn(monkeypatch)
    with monkeypatch.context() as patch:
        patch.setattr(recorder, "_may_record", lambda: len(turns) < ROWS // 2)
        await site.passes(2)
        assert (way.calls, recorder.lengths[EventLane.LASTING]) == ([], 0)
        site.run("later", runtime="rt-0")
        await site.passes(1)
    await site.passes(1.5)
    (event,) = way.events
    assert f"also blocks {ROWS} more runs" in event["note"]


# Changes between two steps of a round


def waiting(profiles, requests):
    """Return a scheduler whose Runs have waited long enough for an Event, and its queue of Events."""
    scheduler = SteppedScheduler(profiles)
    scheduler.pod("py-0", capacity={"runs": 1, "memory": 1000})
    scheduler.run("active", pod="py-0")
    for number, memory in enumerate(requests):
        scheduler.run(f"r{number}", requests={"memory": memory})
    scheduler.settle()
    scheduler.advance(2)
    conditions = PendingConditions(SECOND, 100 * SECOND, scheduler.engine.pending)
    return scheduler, EventQueue(conditions, ConditionEvents(scheduler.engine, SECOND).of)


def next_event(scheduler, queue):
    while queue.look(scheduler.now):
        pass
    return queue.pop()


@pytest.mark.parametrize("requests", [(1, 1, 1), (1, 2, 3), (1, 2, 1)])
@pytest.mark.parametrize("steps", [1, 100])
@pytest.mark.parametrize("leaves", ["deleted", "placed"])
def test_the_event_regards_the_next_run_if_the_oldest_leaves_during_or_after_the_round(
    profiles, requests, steps, leaves
):
    scheduler, queue = waiting(profiles, requests)
    for _ in range(steps):
        queue.look(scheduler.now)
    scheduler.delete("r0" if leaves == "deleted" else "active")
    scheduler.settle()
    content = next_event(scheduler, queue).content
    assert content.regarding.name == "r1"
    assert "also blocks 1 more run " in content.note


def test_runs_that_have_all_left_are_dropped_in_steps_and_get_no_event(profiles):
    scheduler, queue = waiting(profiles, range(1, 11))
    while queue.look(scheduler.now):
        pass
    for number in range(10):
        scheduler.delete(f"r{number}")
    scheduler.settle()
    assert queue.look(scheduler.now)
    assert queue.lengths[EventLane.LASTING] == 9
    assert next_event(scheduler, queue) is None


def test_a_run_that_has_just_arrived_does_not_get_the_event_of_one_that_has_left(profiles):
    scheduler, queue = waiting(profiles, [1])
    scheduler.run("new", requests={"memory": 1})
    scheduler.settle()
    assert queue.look(scheduler.now)
    scheduler.delete("r0")
    scheduler.settle()
    assert next_event(scheduler, queue) is None


def test_the_pause_between_two_rounds_begins_when_the_first_ends(profiles):
    scheduler, queue = waiting(profiles, [1])
    assert queue.look(scheduler.now)
    scheduler.advance(2)
    assert next_event(scheduler, queue) is not None
    assert queue.next_at(scheduler.now.ticks) > scheduler.now.ticks


def test_shared_rows_that_expire_during_a_scrape_are_not_computed_again_in_one_step(profiles, monkeypatch):
    monkeypatch.setattr(pending_runs, "MANY_CLASSES", 1)
    scheduler, _ = waiting(profiles, [1])
    pending = scheduler.engine.pending
    (shared,) = pending.recent_groups(scheduler.now)
    soon = Now(scheduler.now.wall, scheduler.now.ticks + SECOND // 10)
    assert pending.needs_shared_groups(soon)
    assert pending.recent_groups(soon)[0] is shared
