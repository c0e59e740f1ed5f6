"""Which work the engine hands out next, and what it records of a Run that needs no plan."""

from datetime import timedelta

from engine_scenes import in_work

from harness import SteppedScheduler
from kruntimes_core.engine.decisions import Outcome
from kruntimes_core.engine.plugin_work import GroupWork, PlanWork, QueueKeyWork, ReserveWork
from kruntimes_core.testing import condition_object
from kruntimes_core.testing.builders import NAMESPACE, NOW
from kruntimes_core.testing.plugins import active_plugin, fake_plugin, profiles_of, supplied_plugins


def scheduler_with(plugin):
    scheduler = SteppedScheduler(profiles_of(*supplied_plugins(), plugin))
    scheduler.pod("py-0", runs=100)
    return scheduler


def test_a_profile_that_is_busy_or_deferred_gets_no_work(scheduler):
    for one in (
        scheduler,
        scheduler_with(fake_plugin(queue_key=lambda: 0)),
        scheduler_with(active_plugin("FairShare")),
    ):
        names = {profile.name for profile in one.engine.profiles.all}
        one.run("r")
        one.observe()
        assert one.engine.take(one.now, busy=names) is None
        assert one.engine.take(one.now, later=names) is None
        assert one.engine.take(one.now, busy=names, later={"another"}) is None
        assert one.engine.take(one.now, later={"another"}) is not None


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


def test_a_run_that_is_being_deleted_or_in_a_retry_delay_has_that_as_its_decision(scheduler):
    stopped = [condition_object("Running", False, since=NOW)]
    scheduler.run("deleted", metadata={"deletionTimestamp": "2026-01-02T03:04:05Z"})
    scheduler.run("delayed", status={"attempt": 2, "conditions": stopped})
    scheduler.settle()
    made = [scheduler.engine.find(NAMESPACE, name).decision for name in ("deleted", "delayed")]
    assert [(one.outcome, one.until) for one in made] == [
        (Outcome.IGNORED, None),
        (Outcome.BACKOFF, NOW + timedelta(seconds=1)),
    ]


def test_a_run_that_was_placed_while_its_queue_key_was_computed_is_not_queued():
    scheduler = scheduler_with(fake_plugin(queue_key=lambda: 0))
    scheduler.run("r")
    with in_work(scheduler):
        scheduler.change("r", status={"phase": "Running", "assignedPod": "py-0"})
    assert scheduler.engine.take(scheduler.now) is None
