"""`why` reports a plugin whose rejection is outdated, but not for a Run that is about to be tried."""

from datetime import timedelta

import pytest

from harness import SteppedScheduler
from kruntimes_core import Reject
from kruntimes_core.testing.builders import NOW
from kruntimes_core.testing.plugins import fake_plugin, profiles_of, supplied_plugins
from tests.explanation.asking import ask

NO = Reject("Closed")


def waiting(*later, **hooks):
    plugin = fake_plugin("Outside", reasons=["Closed"], **hooks)
    scheduler = SteppedScheduler(profiles_of(*supplied_plugins(), plugin, *later))
    scheduler.pod()
    scheduler.run("r")
    scheduler.settle()
    return scheduler


@pytest.mark.parametrize("hook", ["filter", "admit"])
def test_the_plugin_is_named_and_waiting_helps_as_promised(hook):
    result = [NO]
    scheduler = waiting(**{hook: lambda: result[0]})
    result[0] = None
    answer = ask(scheduler)
    assert (answer["plugin"], answer["reason"], answer["missingPods"]) == ("Outside", "Closed", None)
    assert "The plugin Outside rejected the Run, and would accept it now." in answer["summary"]
    assert answer["summary"].endswith(
        "calls the plugin again in about five minutes, or later if the plugin is slow."
    )
    scheduler.advance(300)
    assert scheduler.pod_of("r") == "py-0"


def test_a_later_filter_that_still_rejects_another_pod_is_not_blamed():
    closed = {"py-0"}
    later = fake_plugin("Later", reasons=["Closed"], filter=lambda pod: NO if pod.name == "py-1" else None)
    scheduler = waiting(later, filter=lambda pod: NO if pod.name in closed else None)
    scheduler.pod("py-1")
    scheduler.settle()
    assert ask(scheduler)["plugin"] == "Later"
    closed.clear()
    assert ask(scheduler)["plugin"] == "Outside"


def test_runs_are_queued_at_each_step_after_capacity_is_freed(scheduler):
    scheduler.pod(runs=9)
    scheduler.run("old", requests={"runs": 9})
    for name, slots in {"a": 1, "b": 1, "c": 2, "d": 3}.items():
        scheduler.run(name, requests={"runs": slots})
    scheduler.settle()
    scheduler.end("old")
    seen = set()
    while scheduler.step():
        seen |= {ask(scheduler, name)["reason"] for name in "abcd"}
    assert seen == {"Queued", "Assigned"}


def test_a_run_is_queued_when_its_retry_time_has_come():
    opens = NOW + timedelta(seconds=2)
    scheduler = waiting(admit=lambda now: Reject("Closed", retry_at=opens) if now < opens else None)
    scheduler.pass_time(2, tick=False)
    assert ask(scheduler)["reason"] == "Queued"


def test_a_run_is_queued_when_its_snapshot_has_changed():
    scheduler = waiting(filter=lambda snapshot: None if snapshot.workspaces else NO)
    scheduler.workspace()
    scheduler.observe()
    assert ask(scheduler)["reason"] == "Queued"
