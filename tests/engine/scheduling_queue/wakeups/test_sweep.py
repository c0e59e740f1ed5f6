"""The periodic sweep of waiting Runs places one (a rescue) only if a wakeup was lost, also under load."""

from functools import partial

import pytest
from engine_scenes import TOO_LARGE_MESSAGE, full, in_work

from harness import SteppedScheduler, arrive_late
from kruntimes_core.engine import events
from kruntimes_core.engine.plugin_work import PlanWork
from kruntimes_core.model.run import RunObservation
from kruntimes_core.testing import make_run
from kruntimes_core.testing.harness import RUNS
from kruntimes_core.testing.objects import affinity_object, term_object


def test_the_sweep_looks_at_each_class_every_30_s_and_finds_nothing(scheduler: SteppedScheduler) -> None:
    for number in range(50):
        scheduler.run(f"r{number}", requests={f"gpu{number % 5}": "1"})
    scheduler.pod("py-0", runs=1)
    scheduler.settle()
    cycles = scheduler.cycles
    scheduler.advance(29.9)
    assert scheduler.cycles == cycles
    scheduler.advance(60)
    assert scheduler.cycles - cycles == 2 * 5
    assert scheduler.engine.counters.rescues == 0


def test_a_wakeup_that_was_lost_is_rescued_by_the_sweep_and_counted(
    scheduler: SteppedScheduler, monkeypatch: pytest.MonkeyPatch
) -> None:
    full(scheduler)
    waiting = scheduler.engine.queue.unschedulable
    with monkeypatch.context() as lossy:
        lossy.setattr(waiting, "pod_changed", lambda *change: None)
        scheduler.end("x")
        scheduler.settle()
    assert scheduler.pod_of("r") is None
    scheduler.advance(31)
    assert scheduler.pod_of("r") == "py-0"
    assert scheduler.engine.counters.rescues == 1


def test_a_sweep_that_rescues_one_run_goes_on_with_its_class(
    scheduler: SteppedScheduler, monkeypatch: pytest.MonkeyPatch
) -> None:
    for number in range(3):
        scheduler.run(f"r{number}")
    scheduler.settle()
    with monkeypatch.context() as lossy:
        lossy.setattr(scheduler.engine.queue.unschedulable, "pod_changed", lambda *change: None)
        scheduler.pod("py-0", runs=3)
        scheduler.settle()
    scheduler.advance(31)
    assert [scheduler.pod_of(f"r{number}") for number in range(3)] == ["py-0"] * 3
    assert scheduler.engine.counters.rescues == 1
    assert scheduler.wakeups == {}  # the others of the class are tried because the first one was placed


def test_the_sweep_gets_its_turn_while_the_queue_is_never_empty(
    scheduler: SteppedScheduler, monkeypatch: pytest.MonkeyPatch
) -> None:
    full(scheduler)
    with monkeypatch.context() as lossy:
        lossy.setattr(scheduler.engine.queue.unschedulable, "pod_changed", lambda *change: None)
        scheduler.end("x")
        scheduler.settle()
    scheduler.advance(29.9)
    for number in range(40):
        arrived = RunObservation(run=make_run(f"n{number}", runtime="js"), version="1")
        scheduler.tell(events.RunObserved(arrived))
        scheduler.pass_time(0.01)
        scheduler.finish(scheduler.take())
    assert scheduler.engine.counters.rescues == 1


def test_many_heartbeats_wake_no_run_and_do_not_delay_one_that_fits(
    scheduler: SteppedScheduler,
) -> None:
    for number in range(20):
        scheduler.pod(f"py-{number:02}", runs=9)
    for number in range(60):
        scheduler.run(f"r{number:02}", requests={"gpu": "1"})
    scheduler.settle()
    cycles = scheduler.cycles
    scheduler.advance(60)
    assert scheduler.cycles - cycles == 2
    scheduler.run("ok")
    scheduler.settle()
    assert scheduler.pod_of("ok") == "py-00"
    assert len(scheduler.requests) == 61
    assert all(scheduler.texts(f"r{number:02}") == [TOO_LARGE_MESSAGE] for number in range(60))
    assert scheduler.engine.counters.rescues == 0


def test_each_run_is_bound_once_despite_slow_writes_and_a_lagging_watch(scheduler: SteppedScheduler) -> None:
    """Forty Runs, four slots, 200 ms a write, a watch that is 3 s late; each ends 1 s after its bind."""
    scheduler.transport = arrive_late(0.2)
    scheduler.pod("py-0", runs=4)
    names = [f"r{number:02}" for number in range(40)]
    for name in names:
        scheduler.run(name)
    scheduler.settle()
    ended: set[str] = set()
    for _ in range(400):
        scheduler.watches.pause(RUNS)
        scheduler.later(3, partial(scheduler.watches.let_through, RUNS, scheduler.server.api.store.version))
        scheduler.advance(0.25)
        for name in names:
            if scheduler.pod_of(name) and name not in ended:
                ended.add(name)
                scheduler.later(1, partial(scheduler.end, name))
    assert ended == set(names)
    assert set(scheduler.server.invariants.binds.values()) == {1}


def test_a_busy_scheduler_gives_every_sixteenth_plan_to_the_sweep(scheduler: SteppedScheduler) -> None:
    waiting = [f"w{number}" for number in range(3)]
    for number, name in enumerate(waiting):
        scheduler.run(name, requests={f"gpu{number}": "1"})
    scheduler.settle()
    scheduler.pass_time(30)
    swept = []
    for number in range(64):
        arrived = RunObservation(run=make_run(f"n{number}", runtime="js"), version="1")
        scheduler.tell(events.RunObserved(arrived))
        work = scheduler.take()
        assert isinstance(work, PlanWork)
        if work.run.name in waiting:
            swept.append((number, work.run.name))
        scheduler.finish(work)
    first = swept[0][0]
    assert swept == [(first, "w0"), (first + 16, "w1"), (first + 32, "w2")]


def test_a_change_during_the_sweeps_plan_is_no_rescue(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0", runs=2)
    scheduler.run("r", affinity=affinity_object(required=[term_object({"app": "db"})]))
    scheduler.settle()
    scheduler.advance(29.9)
    scheduler.pass_time(0.2)
    with in_work(scheduler):
        scheduler.run("db", labels={"app": "db"}, pod="py-0")
    scheduler.finish(scheduler.take())
    scheduler.settle()
    assert (scheduler.pod_of("r"), scheduler.engine.counters.rescues) == ("py-0", 0)


@pytest.mark.parametrize("idle_turns", range(16))
def test_a_change_just_before_the_sweeps_turn_is_no_rescue(
    scheduler: SteppedScheduler, idle_turns: int
) -> None:
    full(scheduler)
    scheduler.advance(29.9)
    for _ in range(idle_turns):
        scheduler.engine.take(scheduler.now)
    scheduler.pass_time(0.2)
    scheduler.end("x")
    scheduler.observe()
    scheduler.finish(scheduler.take())
    scheduler.settle()
    assert (scheduler.pod_of("r"), scheduler.engine.counters.rescues) == ("py-0", 0)
