"""Which work is next while work takes no time. `busy/test_turns.py` has the rest."""

from itertools import count
from weakref import WeakSet

import pytest

from harness import SteppedScheduler
from kruntimes_core.engine.plugin_work import GroupWork, PlanWork, QueueKeyWork, ReserveWork
from kruntimes_core.testing.plugins import active_plugin, fake_plugin, profiles_of, supplied_plugins


def scheduler_with(plugin):
    scheduler = SteppedScheduler(profiles_of(*supplied_plugins(), plugin))
    scheduler.pod("py-0", runs=100)
    return scheduler


def test_a_profile_that_is_busy_gets_no_work(scheduler):
    for one in (
        scheduler,
        scheduler_with(fake_plugin(queue_key=lambda: 0)),
        scheduler_with(active_plugin("FairShare")),
    ):
        names = {profile.name for profile in one.engine.profiles.all}
        one.run("r")
        one.observe()
        assert one.engine.take(one.now, busy=names) is None
        assert one.engine.take(one.now, busy={"another"}) is not None


def test_a_cycle_that_has_begun_goes_on_before_the_next_queue_key():
    scheduler = scheduler_with(fake_plugin(queue_key=lambda: 0, reserve=lambda: None))
    scheduler.run("r1")
    scheduler.observe()
    assert [type(scheduler.work_once()) for _ in range(2)] == [QueueKeyWork, PlanWork]
    scheduler.run("r2")
    scheduler.observe()
    assert isinstance(scheduler.work_once(), ReserveWork)
    assert isinstance(scheduler.work_once(), QueueKeyWork)


def test_groups_that_keep_changing_delay_each_run_by_three_calls():
    scheduler = scheduler_with(active_plugin("FairShare"))
    for name in ("a1", "b1", "a2", "b2"):
        scheduler.run(name, labels={"tenant": name[0]})
    works = []
    while works.count(PlanWork) < 2 and len(works) < 20:
        scheduler.run(f"active-{len(works)}", pod="py-0", labels={"tenant": "a"})
        scheduler.observe()
        works.append(type(scheduler.work_once()))
    assert [work for work in works if work is not QueueKeyWork] == [*[GroupWork] * 3, PlanWork] * 2


def test_a_group_whose_key_falls_goes_before_the_groups_of_other_runtimes():
    plugin = fake_plugin(group_label="tenant", group_key=lambda used: used.get("runs", 0))
    scheduler = scheduler_with(plugin)
    scheduler.pod("js-0", runtime="js", runs=100)
    for name, runtime in (("py1", "py"), ("js1", "js"), ("js2", "js")):
        scheduler.run(name, runtime=runtime, pod=f"{runtime}-0")
    for runtime in ("py", "js"):
        scheduler.run(f"{runtime}-first", runtime=runtime)
        scheduler.run(f"{runtime}-second", runtime=runtime)
    scheduler.observe()
    assert next_plan(scheduler) == "py-first"

    scheduler.end("js1")
    scheduler.end("js2")
    scheduler.observe()

    assert next_plan(scheduler) == "js-first"


def next_plan(scheduler):
    while not isinstance(work := scheduler.work_once(), PlanWork):
        assert work is not None
    return work.run.name


def test_lanes_that_are_gone_are_not_kept_if_newer_runs_always_go_first():
    keys = count(step=-1)
    scheduler = scheduler_with(fake_plugin(queue_key=lambda: next(keys)))
    scheduler.pod("js-0", runtime="js", runs=100)
    lanes = WeakSet()
    for number in range(10):
        scheduler.run(f"py{number}")
        scheduler.run(f"js{number}", runtime="js")
        scheduler.observe()
        while scheduler.work_once() is not None:
            lanes.update(scheduler.engine.queue.active.lanes.values())

    assert len(lanes) <= 1


@pytest.mark.parametrize(
    ("limited", "priority", "first"), [(False, "9", "younger"), (True, "9", "older"), (True, "10", "younger")]
)
def test_keys_count_between_namespaces_only_without_a_limit_on_the_cluster(limited, priority, first):
    quota = [active_plugin("Quota", {"limits": {"licence": {"solver": {"runs": 9}}}})] * limited
    scheduler = SteppedScheduler(
        profiles_of(*supplied_plugins(), active_plugin("PrioritySort", {"urgentFrom": 10}), *quota)
    )
    scheduler.run("older", namespace="a", labels={"priority": "1"})
    scheduler.run("younger", namespace="b", labels={"priority": priority})
    scheduler.observe()

    assert next_plan(scheduler) == first
