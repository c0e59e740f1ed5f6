"""Which changes wake a class, depending on why its last plan found no Pod."""

from dataclasses import replace
from datetime import timedelta

import pytest

from harness import SteppedScheduler, refuse
from kruntimes_core import Reject, Watch
from kruntimes_core.engine.counters import WakeupSource
from kruntimes_core.engine.events import ObjectChanged, ObjectsListed
from kruntimes_core.framework.profile import Profile, Profiles
from kruntimes_core.model.watch import Source
from kruntimes_core.testing import matching
from kruntimes_core.testing.builders import NOW
from kruntimes_core.testing.plugins import active_plugin, fake_plugin, profiles_of
from tests.engine.scheduling_queue.holds_and_shares.schedulers import (
    backfill,
    fair_share,
    holds,
    placed,
    scheduler_with,
    submit,
)
from tests.engine.scheduling_queue.wakeups.full_pods import behind_a_hold, filled

NODES = Source("nodes")


def plans_for(scheduler, change):
    scheduler.settle()
    before = scheduler.cycles
    change()
    scheduler.settle()
    return scheduler.cycles - before


def test_an_urgent_run_keeps_its_place_if_its_class_was_woken_during_its_plan():
    scheduler = filled(active_plugin("FairQueue"))
    submit(scheduler, "first", 5)
    submit(scheduler, "second", 6)
    scheduler.settle()
    submit(scheduler, "urgent", 6, labels={"priority": "3"})
    scheduler.observe()
    scheduler.work_once()
    plan = scheduler.take()
    scheduler.pod("py-1", runs=9, capacity={"cpu": "8"})
    scheduler.observe()
    assert scheduler.engine.take(scheduler.now, busy={plan.profile.name}) is None
    scheduler.finish(plan)
    assert placed(scheduler) == ["urgent"]


def test_the_message_follows_when_a_pod_that_a_filter_rejected_becomes_full_and_free_again():
    scheduler = scheduler_with(fake_plugin(reasons=["Closed"], filter=lambda pod: Reject("Closed")))
    submit(scheduler, "r", 1)
    scheduler.settle()
    (waiting,) = scheduler.engine.queue.unschedulable.classes()
    assert plans_for(scheduler, lambda: submit(scheduler, "on", 4, pod="py-0")) == 1
    assert waiting.message.plugin == "Fake"
    assert plans_for(scheduler, lambda: submit(scheduler, "rest", 4, pod="py-0")) == 1
    assert waiting.message.plugin == "RuntimePodAvailability"
    assert plans_for(scheduler, lambda: submit(scheduler, "more", 1, pod="py-0")) == 0


def test_a_change_of_a_pod_is_acted_on_once():
    scheduler = filled(cpus=(1, 7))
    submit(scheduler, "r", 8)
    assert plans_for(scheduler, lambda: scheduler.pod("py-1", capacity={"cpu": "1"})) == 1
    assert plans_for(scheduler, lambda: scheduler.end("py-0-1")) == 0


def test_a_wakeup_is_counted_under_one_source_even_after_several_changes():
    scheduler = scheduler_with(fake_plugin(reasons=["Closed"], filter=lambda pod: Reject("Closed")))
    for name in ("ends", "ends-too"):
        submit(scheduler, name, 1, pod="py-0")
    submit(scheduler, "r", 1)
    scheduler.settle()
    scheduler.end("ends")
    scheduler.observe()
    scheduler.pod("py-1")
    scheduler.observe()
    scheduler.settle()
    assert scheduler.wakeups == {WakeupSource.RUNTIME_POD: 1}
    scheduler.end("ends-too")
    scheduler.settle()
    assert scheduler.wakeups == {WakeupSource.RUNTIME_POD: 1, WakeupSource.CAPACITY_RELEASED: 1}


def test_a_run_at_its_limit_is_woken_by_the_usage_of_its_tenant_only():
    scheduler = scheduler_with(fair_share(limits={"a": {"runs": 1}}))
    for tenant in "ab":
        submit(scheduler, f"on-{tenant}", 1, pod="js-0", runtime="js", tenant=tenant)
    submit(scheduler, "r", 1, tenant="a")
    assert plans_for(scheduler, lambda: scheduler.end("on-b")) == 0
    scheduler.end("on-a")
    assert placed(scheduler) == ["r"]


def test_a_class_is_woken_by_what_its_prefilter_read_last():
    def prefilter(targets, watched):
        return targets.any(matching(app="db")) and "n0" in watched["nodes"]

    scheduler = watching_scheduler(prefilter=prefilter, filter=lambda state: None if state else Reject("No"))
    scheduler.run("r")
    scheduler.settle()
    scheduler.run("db", labels={"app": "db"}, runtime="go", pod="go-0")
    assert placed(scheduler) == []
    add_node(scheduler, "n0")
    assert placed(scheduler) == ["r"]


def watching_scheduler(**hooks):
    """The Runtimes `py` and `js` have a Pod and a profile each, and both profiles watch the Nodes."""

    def plugins():
        plugin = fake_plugin(reasons=["No"], **hooks)
        return (replace(plugin, watches={"nodes": Watch("nodes", keep=lambda obj: 1)}),)

    js = Profile(name="js", plugins=plugins(), runtimes=frozenset({"js"}))
    scheduler = SteppedScheduler(Profiles((Profile(plugins=plugins()), js)))
    scheduler.tell(ObjectsListed(NODES, {}))
    scheduler.pod("py-0", runs=9)
    scheduler.pod("js-0", runs=9, runtime="js")
    return scheduler


def add_node(scheduler, name):
    scheduler.tell(ObjectChanged(NODES, name, {"metadata": {"name": name}}))


def needs_n0(watched):
    return None if "n0" in watched["nodes"] else Reject("No")


@pytest.mark.parametrize(
    "hooks",
    [
        {"filter": needs_n0},
        {"prefilter": lambda watched: (needs_n0(watched),), "filter": lambda state: state[0]},
    ],
    ids=["filter", "prefilter"],
)
def test_a_watched_key_wakes_each_of_its_readers_once(hooks):
    scheduler = watching_scheduler(**hooks)
    scheduler.run("py")
    scheduler.run("js", runtime="js")
    assert plans_for(scheduler, lambda: add_node(scheduler, "n1")) == 0
    add_node(scheduler, "n0")
    assert (sorted(placed(scheduler)), scheduler.wakeups) == (["js", "py"], {WakeupSource.WATCH: 2})


def test_a_retry_time_that_an_earlier_one_replaced_wakes_nobody():
    times = [NOW + timedelta(seconds=4), NOW + timedelta(seconds=2)]

    def closed(pod):
        return Reject("No", retry_at=times.pop(0) if times else None)

    scheduler = SteppedScheduler(profiles_of(fake_plugin(reasons=["No"], filter=closed, stateful=True)))
    scheduler.pod("py-0")
    scheduler.run("r")
    scheduler.settle()
    scheduler.workspace("ws")
    scheduler.advance(4.5)
    assert scheduler.wakeups == {WakeupSource.WORKSPACE: 1, WakeupSource.TIMER: 1}


def test_a_run_whose_bind_was_refused_is_counted_as_in_backoff():
    scheduler = scheduler_with()
    scheduler.disturb("r", refuse(403))
    submit(scheduler, "r", 1)
    scheduler.settle()
    assert [bucket.key.state for bucket in scheduler.engine.queue.index.buckets()] == ["backoff"]


def test_a_holder_waits_in_a_class_of_its_own_only_while_it_has_its_hold():
    scheduler = scheduler_with(backfill())
    submit(scheduler, "on", 4, timeout=100, pod="py-0")
    for name in ("large", "equal", "equal-too"):
        submit(scheduler, name, 8)
    assert holds(scheduler) == {"large": "py-0"}
    assert sorted(one.size for one in scheduler.engine.queue.unschedulable.classes()) == [1, 2]
    scheduler.ready("py-0", False)
    assert holds(scheduler) == {}
    assert [one.size for one in scheduler.engine.queue.unschedulable.classes()] == [3]


def test_a_hold_follows_the_runs_on_its_pod():
    scheduler = behind_a_hold()
    scheduler.end("on")
    scheduler.observe()
    assert [hold.pod.usage["cpu"] for hold in scheduler.engine.holds.all()] == [4]
    scheduler.settle()
    assert [hold.start for hold in scheduler.engine.holds.all()] == [NOW + timedelta(seconds=10)]


def test_a_run_can_hold_a_new_pod_that_is_larger_than_all_earlier_ones():
    never = fake_plugin(reasons=["No"], filter=lambda run: Reject("No") if run.name == "ahead" else None)
    scheduler = scheduler_with(backfill(), never)
    submit(scheduler, "ahead", 1)
    submit(scheduler, "huge", 16)
    submit(scheduler, "on", 4, timeout=100, pod="py-1")
    assert holds(scheduler) == {}
    scheduler.pod("py-1", runs=9, capacity={"cpu": "16"})
    assert holds(scheduler) == {"huge": "py-1"}


@pytest.mark.parametrize(
    ("renewed", "expected"), [(False, {WakeupSource.RESERVATION_RELEASED: 1}), (True, {})]
)
def test_a_hold_change_other_than_a_renewal_wakes_a_class_that_a_filter_rejected(renewed, expected):
    scheduler = scheduler_with(fake_plugin(reasons=["Closed"], filter=lambda pod: Reject("Closed")))
    scheduler.pod("py-1", runs=0)
    submit(scheduler, "r", 1)
    scheduler.settle()
    scheduler.engine.queue.holds.changed(scheduler.pods()["py-1"], renewed)
    scheduler.settle()
    assert scheduler.wakeups == expected


def test_a_runtime_in_which_nothing_has_changed_is_not_looked_at():
    scheduler, looks = behind_a_hold(), []
    unschedulable = scheduler.engine.queue.unschedulable
    pods_of = unschedulable.pods_of
    unschedulable.pods_of = lambda *runtime: looks.append(runtime) or pods_of(*runtime)
    scheduler.settle()
    assert looks == []


def test_a_run_woken_by_its_workspace_records_the_source():
    scheduler = scheduler_with()
    scheduler.run("r", workspace="ws")
    scheduler.settle()
    scheduler.workspace("ws")
    scheduler.observe()
    assert scheduler.engine.find("team-a", "r").woken_by == WakeupSource.WORKSPACE
    assert scheduler.engine.sizes["unschedulable"] == 0


def test_objects_that_arrive_for_one_profile_leave_the_runs_of_another_asleep():
    scheduler = watching_scheduler(filter=needs_n0)
    scheduler.run("py")
    scheduler.run("js", runtime="js")
    assert plans_for(scheduler, lambda: scheduler.engine.queue.unschedulable.activate_profile("js")) == 1


def test_a_class_that_admit_lets_through_is_no_longer_woken_by_what_admit_read_before():
    def admit(namespace_usage):
        return (
            Reject("No") if namespace_usage.of("tenant", "a") and namespace_usage.of("tenant", "b") else None
        )

    scheduler = filled(fake_plugin(reasons=["No"], admit=admit))
    for tenant in "ab":
        submit(scheduler, tenant, 1, tenant=tenant, runtime="js", pod="js-0")
    submit(scheduler, "r", 1)
    assert plans_for(scheduler, lambda: scheduler.end("a")) == 1
    scheduler.delete("r")
    assert plans_for(scheduler, lambda: scheduler.end("b")) == 0
    assert scheduler.wakeups == {WakeupSource.CAPACITY_RELEASED: 1}


def test_a_run_whose_profile_lacks_its_watched_objects_is_not_offered_capacity():
    scheduler = filled(
        fake_plugin(watches={"nodes": Watch("nodes", keep=lambda obj: 1)}, filter=lambda watched: None)
    )
    submit(scheduler, "r", 1)
    assert plans_for(scheduler, lambda: scheduler.end("py-0-8")) == 0


def test_a_class_that_is_awake_already_is_not_woken_and_counted_again():
    scheduler = filled()
    submit(scheduler, "r", 8)
    scheduler.settle()
    for name in ("py-1", "py-2"):
        scheduler.pod(name)
        scheduler.observe()
        scheduler.engine.queue.unschedulable.flush_changes()
    assert scheduler.wakeups == {WakeupSource.RUNTIME_POD: 1}


def test_a_class_that_is_gone_is_not_woken():
    scheduler = scheduler_with(fake_plugin(reasons=["Closed"], filter=lambda pod: Reject("Closed")))
    submit(scheduler, "gone", 1)
    submit(scheduler, "too-large", 9)
    scheduler.settle()
    scheduler.delete("gone")
    submit(scheduler, "on", 1, pod="py-0")
    scheduler.settle()
    assert scheduler.wakeups == {}


def test_if_reasons_need_not_stay_current_only_enough_capacity_wakes_a_class():
    scheduler = scheduler_with(fake_plugin(reasons=["Closed"], filter=lambda pod: Reject("Closed")))
    scheduler.engine.queue.unschedulable.keeps_reasons_current = False
    submit(scheduler, "r", 4)
    assert plans_for(scheduler, lambda: scheduler.pod("py-1", capacity={"cpu": "1"})) == 0
    assert plans_for(scheduler, lambda: submit(scheduler, "on", 8, pod="py-0")) == 0
    assert plans_for(scheduler, lambda: scheduler.end("on")) == 1


def test_a_tenant_at_its_limit_is_woken_after_the_run_of_another_such_tenant_is_gone():
    scheduler = scheduler_with(fair_share(limits={"a": {"runs": 1}, "b": {"runs": 1}}))
    for tenant in "ab":
        submit(scheduler, f"on-{tenant}", 1, pod="js-0", runtime="js", tenant=tenant)
        submit(scheduler, tenant, 1, tenant=tenant)
    scheduler.settle()
    scheduler.delete("a")
    scheduler.end("on-b")
    assert placed(scheduler) == ["b"]
