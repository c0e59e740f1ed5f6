"""Hooks see a Pod's active Runs without the help of other plugins. They are built only when read."""

from datetime import timedelta
from operator import attrgetter

import pytest

from harness import SteppedScheduler
from kruntimes_core import ActiveRun, Reject
from kruntimes_core.testing.builders import NOW
from kruntimes_core.testing.objects import time_text
from kruntimes_core.testing.plugins import fake_plugin, profiles_of, supplied_plugins

NAMES = [f"r{number}" for number in range(5)]
TIMEOUT = {"timeout": "100s"}


def scheduler_with(filter_hook):
    scheduler = SteppedScheduler(
        profiles_of(*supplied_plugins(), fake_plugin(reasons=["Limit"], filter=filter_hook))
    )
    scheduler.pod("py-0", runs=9)
    return scheduler


def limit(reached):
    return Reject("Limit") if reached else None


def placed(scheduler):
    scheduler.settle()
    return [name for name in NAMES if scheduler.status(name).get("phase") == "Scheduled"]


def start(scheduler, name, seconds):
    moment = time_text(NOW + timedelta(seconds=seconds))
    scheduler.change(name, status={"phase": "Running", "startTime": moment})
    scheduler.settle()


@pytest.mark.parametrize(
    "filter_hook",
    [
        pytest.param(lambda pod: limit(len(pod.runs) >= 2), id="runs"),
        pytest.param(lambda pod: limit(len(attrgetter("runs")(pod)) >= 2), id="runs, indirectly"),
        pytest.param(lambda pod: limit(len(pod.latest_ends) >= 2), id="latest_ends"),
        pytest.param(lambda snapshot: limit(snapshot.usage.of("", "").get("runs", 0) >= 2), id="usage"),
    ],
)
def test_a_limit_of_two_places_two_runs_at_a_time(filter_hook):
    scheduler = scheduler_with(filter_hook)
    for name in NAMES:
        scheduler.run(name)
    assert placed(scheduler) == ["r0", "r1"]
    scheduler.end("r0")
    assert placed(scheduler) == ["r1", "r2"]


def test_a_start_that_a_plugin_has_read_is_corrected_and_wakes_the_waiting_runs():
    seen = []

    def after_the_start(pod):
        seen.extend(pod.runs)
        return limit(any(run.started == NOW for run in pod.runs))

    scheduler = scheduler_with(after_the_start)
    for name in NAMES:
        scheduler.run(name, spec=TIMEOUT)
    assert placed(scheduler) == ["r0"]
    scheduler.advance(3)
    start(scheduler, "r0", 2)
    assert placed(scheduler)[0] == "r1"
    assert seen[0].started == NOW  # a value that a plugin has seen never changes


def test_runs_that_no_plugin_reads_are_not_built_and_their_starts_change_no_pod(monkeypatch):
    built, build = [], ActiveRun.__init__
    monkeypatch.setattr(ActiveRun, "__init__", lambda run, **fields: built.append(build(run, **fields)))
    scheduler = scheduler_with(lambda pod: limit(pod.usage.get("runs", 0) >= 2))
    for name in NAMES:
        scheduler.run(name, spec=TIMEOUT)
    assert placed(scheduler) == ["r0", "r1"]
    pod = scheduler.pods()["py-0"]
    scheduler.advance(3)
    start(scheduler, "r0", 2)
    scheduler.advance(60)  # heartbeats and a sweep
    assert scheduler.pods()["py-0"] is pod
    assert built == []
    assert [(run.started - NOW).total_seconds() for run in pod.runs] == [0, 2]
    assert len(built) == 2
