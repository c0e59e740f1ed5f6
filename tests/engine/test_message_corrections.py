"""An outdated waiting message is corrected once, after a delay and at a limited rate."""

import pytest
from engine_scenes import BASE_MESSAGE, NO_PODS_MESSAGE

from harness import SteppedScheduler
from kruntimes_core.engine.engine import Settings
from kruntimes_core.engine.message_corrections import RUNS_PER_SECOND

STALE_MESSAGE = f"{BASE_MESSAGE}: no fresh heartbeat"


def waiting(scheduler, count, **fields):
    names = [f"r{number}" for number in range(count)]
    for name in names:
        scheduler.run(name, **fields)
    scheduler.settle()
    return names


def full_pod(scheduler, name="py-0", **capacity):
    scheduler.run(f"on-{name}", pod=name)
    scheduler.pod(name, capacity={"runs": 1, **capacity})
    scheduler.settle()


def test_messages_are_corrected_half_a_minute_after_heartbeats_recover(scheduler):
    full_pod(scheduler)
    scheduler.silence("py-0")
    scheduler.advance(20)
    names = waiting(scheduler, 3)
    scheduler.pod("py-0", runs=1)
    scheduler.advance(29)
    assert scheduler.texts("r2") == [STALE_MESSAGE]
    scheduler.advance(600)
    assert [scheduler.texts(name) for name in names] == [[STALE_MESSAGE, BASE_MESSAGE]] * 3


def test_the_too_large_message_is_corrected_when_a_large_but_full_pod_appears(scheduler):
    scheduler.pod("py-0", capacity={"runs": 1, "cpu": 1})
    names = waiting(scheduler, 3, requests={"cpu": 4})
    full_pod(scheduler, "py-1", cpu=8)
    scheduler.advance(31)
    assert [scheduler.texts(name) for name in names] == [
        [f"{BASE_MESSAGE}: larger than any of them", BASE_MESSAGE]
    ] * 3


def test_a_message_is_corrected_once_although_its_pod_keeps_changing_readiness(scheduler):
    waiting(scheduler, 3)
    full_pod(scheduler)
    for _ in range(10):
        scheduler.advance(20)
        scheduler.ready("py-0", False)
        scheduler.advance(5)
        scheduler.pod("py-0", runs=1)
    assert scheduler.texts("r2") == [NO_PODS_MESSAGE, BASE_MESSAGE]


@pytest.mark.slow
def test_thousands_of_messages_cost_a_plan_and_a_write_each_at_a_bounded_rate(scheduler):
    names = waiting(scheduler, 2000)
    full_pod(scheduler)
    scheduler.advance(29.5)
    plans, writes = scheduler.cycles, len(scheduler.requests)
    scheduler.advance(10)
    assert len(scheduler.requests) - writes == 10 * RUNS_PER_SECOND
    assert [scheduler.status(name)["message"] for name in (names[1], names[-1])] == [
        BASE_MESSAGE,
        NO_PODS_MESSAGE,
    ]
    scheduler.advance(290)
    assert {scheduler.status(name)["message"] for name in names} == {BASE_MESSAGE}
    assert len(scheduler.requests) - writes == len(names) - 1  # the first Run had a cycle at once
    assert scheduler.cycles - plans <= len(names) + 10  # with the sweeps


def test_corrections_stop_when_the_message_is_true_again(scheduler):
    names = waiting(scheduler, 3 * RUNS_PER_SECOND)
    full_pod(scheduler)
    scheduler.advance(30.5)
    scheduler.delete("py-0", kind="Pod")
    scheduler.advance(600)
    assert scheduler.texts(names[1]) == [NO_PODS_MESSAGE, BASE_MESSAGE, NO_PODS_MESSAGE]
    assert scheduler.texts(names[-1]) == [NO_PODS_MESSAGE]


def test_corrections_give_way_to_writes_that_wait(scheduler):
    waiting(scheduler, 3)
    full_pod(scheduler)
    scheduler.run("new")
    scheduler.observe()
    scheduler.work()
    for _ in range(2):  # nothing is sent, and the Pod's heartbeat stays fresh
        scheduler.pass_time(31, tick=False)
        scheduler.pod("py-0", runs=1)
        scheduler.observe()
        scheduler.pass_time(0)
    scheduler.settle()
    assert scheduler.texts("r2") == [NO_PODS_MESSAGE]
    scheduler.advance(1)
    assert scheduler.texts("r2") == [NO_PODS_MESSAGE, BASE_MESSAGE]


def test_corrections_keep_the_order_of_the_queue(scheduler):
    waiting(scheduler, 3)
    full_pod(scheduler)
    scheduler.advance(40)
    scheduler.end("on-py-0")
    scheduler.settle()
    assert [scheduler.pod_of(name) for name in ("r0", "r1", "r2")] == ["py-0", None, None]


def test_a_correction_delay_of_none_turns_corrections_off(profiles):
    scheduler = SteppedScheduler(profiles, settings=Settings(correction_delay=None))
    waiting(scheduler, 3)
    full_pod(scheduler)
    scheduler.advance(600)
    assert scheduler.texts("r2") == [NO_PODS_MESSAGE]


def test_a_former_leader_forgets_the_corrections_of_deleted_runs(scheduler):
    names = waiting(scheduler, 3)
    full_pod(scheduler)
    scheduler.engine.stand_down(scheduler.now)
    for name in names:
        scheduler.delete(name)
    scheduler.advance(60)
    assert scheduler.engine.sizes["timers"] == 2  # the sweep and the recheck


def test_a_former_leader_begins_no_corrections(scheduler):
    waiting(scheduler, 3)
    full_pod(scheduler)
    scheduler.engine.stand_down(scheduler.now)
    before = scheduler.engine.sizes
    scheduler.advance(60)
    assert scheduler.engine.sizes == before
