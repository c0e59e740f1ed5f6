"""What the engine does with a Run that needs no plan."""

from datetime import timedelta

from engine_scenes import in_work

from harness import SteppedScheduler
from kruntimes_core.engine.decisions import Outcome
from kruntimes_core.testing import condition_object
from kruntimes_core.testing.builders import NAMESPACE, NOW
from kruntimes_core.testing.plugins import fake_plugin, profiles_of, supplied_plugins


def scheduler_with(plugin):
    scheduler = SteppedScheduler(profiles_of(*supplied_plugins(), plugin))
    scheduler.pod("py-0", runs=100)
    return scheduler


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
