"""`watched` in the hooks that order the queue and give holds, and quotas by namespace and Runtime."""

from dataclasses import replace

import pytest

from harness import SteppedScheduler
from kruntimes_core import Nomination, Reject, Watch
from kruntimes_core.engine.events import ObjectChanged, ObjectsListed, ObjectsUnavailable
from kruntimes_core.framework.profile import Profile, Profiles
from kruntimes_core.model.watch import source_of
from kruntimes_core.testing.plugins import fake_plugin, supplied_plugins
from tests.engine.scheduling_queue.holds_and_shares.schedulers import holds, placed, scheduler_with, submit

NUMBERS = Watch("configmaps", keep=lambda obj: obj["data"]["number"])


def watching(**hooks):
    return replace(fake_plugin("Numbers", **hooks), watches={"numbers": NUMBERS}, group_label="tenant")


def config_map(name, number):
    return {"metadata": {"name": name}, "data": {"number": number}}


def listed(scheduler, **numbers):
    scheduler.tell(
        ObjectsListed(source_of(NUMBERS), {name: config_map(name, n) for name, n in numbers.items()})
    )
    scheduler.settle()


def change(scheduler, name, number):
    scheduler.tell(ObjectChanged(source_of(NUMBERS), name, config_map(name, number)))
    scheduler.settle()


def by_number(asked):
    def queue_key(run, watched):
        asked.append(run.name)
        return watched["numbers"][run.name]

    return watching(queue_key=queue_key)


def test_queue_key_is_asked_once_and_not_before_the_first_list():
    asked = []
    scheduler = scheduler_with(by_number(asked))
    for name in "abc":
        submit(scheduler, name, 4)
    assert (placed(scheduler), asked) == ([], [])
    listed(scheduler, a=3, b=2, c=1)
    change(scheduler, "a", 0)
    assert (placed(scheduler), asked) == (["c", "b"], ["a", "b", "c"])


def test_runs_of_every_profile_report_that_the_queue_plugin_cannot_list_its_objects():
    other = Profile(name="other", plugins=tuple(supplied_plugins()), runtimes=frozenset({"js"}))
    scheduler = SteppedScheduler(Profiles((Profile(plugins=(*supplied_plugins(), by_number([]))), other)))
    scheduler.pod("js-0", runtime="js", runs=1)
    for name in "ab":
        scheduler.run(name, runtime="js")
    scheduler.tell(ObjectsUnavailable(source_of(NUMBERS), forbidden=True))
    assert placed(scheduler) == []
    assert "permission to list and watch configmaps" in scheduler.engine.find("team-a", "a").decision.message
    listed(scheduler, a=2, b=1)
    assert placed(scheduler) == ["b"]


@pytest.mark.parametrize("hook", ["group_key", "group_cost"])
def test_a_changed_value_reorders_only_the_groups_that_read_it(hook):
    asked = []

    def rank(group, watched):
        asked.append(group)
        return watched["numbers"][group]

    scheduler = scheduler_with(watching(**{hook: rank}))
    submit(scheduler, "on", 6, pod="py-0", tenant="other")
    for tenant in "ab":
        submit(scheduler, f"on-{tenant}", 1, pod="py-0", tenant=tenant)
        submit(scheduler, tenant, 6, tenant=tenant)
    scheduler.settle()
    assert asked == []
    listed(scheduler, a=1, b=2, other=1)
    asked.clear()
    change(scheduler, "a", 3)
    assert asked == ["a"]
    scheduler.end("on")
    assert placed(scheduler) == ["b"]


def test_a_changed_value_begins_and_ends_a_hold():
    def postfilter(hold, candidates, watched):
        best = hold or next(iter(candidates), None)
        return Nomination(best.pod.name) if best and watched["numbers"].get("holds") else None

    scheduler = scheduler_with(watching(postfilter=postfilter))
    listed(scheduler)
    submit(scheduler, "on", 4, pod="py-0")
    submit(scheduler, "large", 8)
    assert holds(scheduler) == {}
    change(scheduler, "holds", 1)
    assert holds(scheduler) == {"large": "py-0"}
    change(scheduler, "holds", 0)
    assert holds(scheduler) == {}


@pytest.mark.parametrize("hook", ["admit", "prefilter"])
def test_a_quota_by_namespace_costs_no_plan_for_each_waiting_run(hook):
    def quota(namespace, runtime, namespace_usage):
        full = (namespace, runtime) == ("team-a", "py") and namespace_usage.of("", "").get("runs", 0) >= 1
        return Reject("Quota") if full else None

    hooks = {"admit": quota}
    if hook == "prefilter":
        hooks = {
            "prefilter": lambda namespace, runtime: (namespace, runtime),
            "admit": lambda state, namespace_usage: quota(*state, namespace_usage),
        }
    scheduler = scheduler_with(fake_plugin(reasons=["Quota"], **hooks))
    for number in range(30):
        submit(scheduler, f"r{number}", 1)
    assert placed(scheduler) == ["r0"]
    before = scheduler.cycles
    scheduler.end("r0")
    assert placed(scheduler) == ["r0", "r1"]
    assert scheduler.cycles - before == 2
