"""The queue keeps nothing of Runs that are gone, whatever they were waiting for."""

import gc
from dataclasses import replace
from types import FunctionType, MethodType, ModuleType

import pytest

from harness import SteppedScheduler
from kruntimes_core import Reject, Watch
from kruntimes_core.engine.events import ObjectsListed
from kruntimes_core.engine.runs import RunEntry
from kruntimes_core.engine.scheduling_queue import EquivalenceClass
from kruntimes_core.engine.scheduling_queue.shares import Group
from kruntimes_core.engine.scheduling_queue.waiting_runtime import WaitingRuntime
from kruntimes_core.model.watch import Source
from kruntimes_core.testing import matching
from kruntimes_core.testing.plugins import fake_plugin, profiles_of
from tests.engine.scheduling_queue.holds_and_shares.schedulers import (
    backfill,
    fair_share,
    scheduler_with,
    submit,
)


def reachable(root, skip=()):
    """Return what `root` keeps in memory, but not through callbacks or the objects in `skip`."""
    seen, found, todo = set(map(id, skip)), [], [root]
    while todo:
        one = todo.pop()
        if id(one) not in seen and not isinstance(one, type | ModuleType | FunctionType | MethodType):
            seen.add(id(one))
            found.append(one)
            todo += [*one, *one.values()] if type(one) is dict else gc.get_referents(one)
    return found


def kept_for_wakeups(scheduler):
    queue, engine = scheduler.engine.queue, scheduler.engine
    others = [queue.active, queue.groups, queue.holds, queue.unschedulable.paces, engine.counters]
    return reachable(
        queue.unschedulable, skip=[*others, engine.cache, engine._timers, engine.current_profiles, engine.now]
    )


def rows(objects):
    return sum(len(one) for one in objects if isinstance(one, dict | list | set))


def closed(*_):
    return Reject("Closed")


READERS = {
    "one selector": {"prefilter": lambda targets: targets.any(matching(app="a"))},
    "own selectors": {"prefilter": lambda targets, labels: targets.count(matching(app=labels["name"]))},
    "all targets": {"prefilter": lambda targets: len(list(targets))},
    "workspace": {"prefilter": lambda workspace: workspace is None},
    "snapshot": {"prefilter": lambda snapshot: 0},
    "snapshot in filter": {"filter": lambda snapshot: closed()},
    "usage": {
        "admit": lambda namespace_usage: closed(
            namespace_usage.of("tenant", "a"), namespace_usage.of("tenant", "b")
        )
    },
    "watched by prefilter": {"prefilter": lambda watched: "n0" in watched["nodes"]},
    "watched by filter": {"filter": lambda watched: closed("n0" in watched["nodes"])},
}


@pytest.mark.parametrize("reader", READERS)
def test_the_indexes_for_wakeups_are_empty_when_the_last_run_is_gone(reader):
    plugin = fake_plugin(reasons=["Closed"], **{"filter": lambda: closed()} | READERS[reader])
    scheduler = SteppedScheduler(
        profiles_of(replace(plugin, watches={"nodes": Watch("nodes", keep=lambda obj: 1)}))
    )
    scheduler.tell(ObjectsListed(Source("nodes"), {}))
    scheduler.pod("py-0")
    scheduler.workspace("ws")
    scheduler.settle()
    before = rows(kept_for_wakeups(scheduler))
    for name in "abc":
        scheduler.run(name, labels={"name": name}, workspace="ws")
    scheduler.settle()
    scheduler.pod("py-1")
    scheduler.settle()
    assert scheduler.engine.sizes["unschedulable"] == 3
    for name in "abc":
        scheduler.delete(name)
    scheduler.observe()
    assert rows(kept_for_wakeups(scheduler)) == before


@pytest.mark.parametrize("plugins", [(), (fair_share,), (backfill, fair_share)], ids=len)
def test_classes_and_groups_are_dropped_while_another_run_of_the_runtime_waits_on(plugins):
    scheduler = scheduler_with(*[make() for make in plugins])
    for number in range(3):
        submit(scheduler, f"on-{number}", 1, pod="py-0")
    submit(scheduler, "on", 5, pod="py-0")
    submit(scheduler, "stays", 8)
    for cpu in (4, 5, 6):
        submit(scheduler, f"r{cpu}", cpu, tenant=f"t{cpu % 2}")
    scheduler.settle()
    scheduler.end("on-0")
    scheduler.settle()
    for cpu in (4, 5, 6):
        scheduler.delete(f"r{cpu}")
    scheduler.end("on-1")
    scheduler.settle()
    kept = kept_for_wakeups(scheduler)
    assert [one.key.request["cpu"] for one in kept if isinstance(one, EquivalenceClass)] == [8]
    assert [one.run.name for one in kept if isinstance(one, RunEntry)] == ["stays"]
    assert sum(isinstance(one, WaitingRuntime) for one in kept) == 1
    assert {one.name for one in kept if isinstance(one, Group)}.isdisjoint({"t0", "t1"})


def test_a_class_is_freed_although_admit_read_different_usage_in_an_earlier_plan():
    def admit(namespace_usage):
        if namespace_usage.of("tenant", "a"):
            namespace_usage.of("tenant", "b")

    scheduler = scheduler_with(fake_plugin(admit=admit))
    submit(scheduler, "on", 8, pod="py-0")
    submit(scheduler, "a", 1, tenant="a", runtime="js", pod="js-0")
    submit(scheduler, "r", 1)
    scheduler.settle()
    scheduler.end("a")
    scheduler.settle()
    scheduler.delete("r")
    scheduler.observe()
    assert not any(isinstance(one, EquivalenceClass) for one in kept_for_wakeups(scheduler))
