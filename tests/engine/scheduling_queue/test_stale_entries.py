"""Dropping the entries of deleted Runs from the queue's heaps loses no other Run, and keeps their order."""

from random import Random

import pytest

from harness import SteppedScheduler
from kruntimes_core.engine.scheduling_queue import active_queue, equivalence_class, run_heap
from kruntimes_core.testing.plugins import active_plugin, profiles_of, supplied_plugins


@pytest.mark.parametrize(
    "plugins", [["PrioritySort"], ["PrioritySort", "FairShare"]], ids=["alone", "in groups"]
)
@pytest.mark.parametrize("stage", ["queued", "waiting"])
def test_the_remaining_runs_start_in_their_order(stage, plugins, monkeypatch):
    for module in (active_queue, equivalence_class, run_heap):
        monkeypatch.setattr(module, "_CLEANED_EVERY", 2)
    scheduler = SteppedScheduler(profiles_of(*supplied_plugins(), *map(active_plugin, plugins)))
    remaining = {"low": 1, "high": 8, "middle": 4}
    deleted = {f"deleted-{priority}": priority for priority in (0, 2, 3, 5, 6, 7, 9)}

    def submit(priorities, tenant):
        for name, priority in priorities.items():
            scheduler.run(name, labels={"priority": str(priority), "tenant": tenant})
            scheduler.observe()
            if stage == "waiting":
                scheduler.work()
            else:
                scheduler.finish(scheduler.take())  # only its queue key

    submit(deleted, tenant="a")
    submit(remaining, tenant="a")
    for name in deleted:
        scheduler.delete(name)
    # The active queue is cleaned when Runs enter it.
    for number in range(12):
        submit({f"brief-{number}": 9}, tenant="b")
        scheduler.delete(f"brief-{number}")
    scheduler.pod("py-0", runs=9)
    scheduler.settle()

    binds = [write.name for write in scheduler.requests if write.kind.value == "bind"]
    assert binds == ["high", "middle", "low"]


@pytest.mark.parametrize("seed", range(3))
def test_a_class_keeps_its_order_whichever_runs_are_deleted(seed, monkeypatch):
    monkeypatch.setattr(equivalence_class, "_CLEANED_EVERY", 0)
    scheduler = SteppedScheduler(profiles_of(*supplied_plugins(), active_plugin("PrioritySort")))
    random = Random(seed)
    priorities = random.sample(range(21), 21)
    for priority in priorities:
        scheduler.run(f"r{priority}", labels={"priority": str(priority)})
        scheduler.settle()
    deleted = random.sample(priorities, 11)
    for priority in deleted:
        scheduler.delete(f"r{priority}")
    scheduler.pod("py-0", runs=99)
    scheduler.settle()

    binds = [write.name for write in scheduler.requests if write.kind.value == "bind"]
    assert binds == [f"r{priority}" for priority in reversed(range(21)) if priority not in deleted]


def test_a_run_that_left_its_class_and_came_back_is_in_it_once(scheduler):
    scheduler.run("stays")
    scheduler.run("returns")
    scheduler.settle()
    for phase in ("Failed", "Pending"):
        scheduler.change("returns", status={"phase": phase})
        scheduler.settle()

    (waiting,) = scheduler.engine.queue.unschedulable.classes()
    assert sorted(entry.run.name for entry in waiting.members()) == ["returns", "stays"]


def test_the_active_queue_does_not_grow_with_runs_that_are_deleted_before_their_turn(profiles, monkeypatch):
    monkeypatch.setattr(active_queue, "_CLEANED_EVERY", 4)
    scheduler = SteppedScheduler(profiles)
    for number in range(20):
        scheduler.run(f"r{number}")
        scheduler.observe()
        scheduler.delete(f"r{number}")
    assert len(scheduler.engine.queue.active) <= 5
