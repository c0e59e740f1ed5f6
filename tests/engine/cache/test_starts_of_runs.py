"""The start of each Run on a Pod, from which holds estimate when capacity becomes free."""

from datetime import timedelta

import pytest

from harness import SteppedScheduler
from kruntimes_core.testing.builders import NAMESPACE, NOW
from kruntimes_core.testing.objects import time_text
from kruntimes_core.testing.plugins import active_plugin, profiles_of, supplied_plugins

TIMEOUT = {"timeout": "100s"}


@pytest.fixture
def holding():
    scheduler = SteppedScheduler(profiles_of(*supplied_plugins(), active_plugin("Backfill")))
    scheduler.pod("py-0", runs=9)
    return scheduler


def started(seconds):
    return {"startTime": time_text(NOW + timedelta(seconds=seconds))}


def starts(scheduler, pod="py-0"):
    scheduler.settle()
    return [(run.started - NOW).total_seconds() for run in scheduler.pods()[pod].runs]


def test_starts_are_kept_even_if_no_plugin_holds_capacity(scheduler):
    scheduler.pod("py-0")
    scheduler.run("r", pod="py-0", spec=TIMEOUT, status=started(-10))
    assert starts(scheduler) == [-10]


@pytest.mark.parametrize("spec", [{}, TIMEOUT])
@pytest.mark.parametrize(("status", "start"), [(started(-10), -10), (started(10), 0), ({}, 0)])
def test_a_missing_or_future_start_time_is_replaced_by_when_the_run_was_first_seen(
    holding, spec, status, start
):
    holding.run("r", pod="py-0", spec=spec, status=status)
    holding.advance(3)
    holding.change("r", metadata={"labels": {"a": "b"}})
    assert starts(holding) == [start]


@pytest.mark.parametrize(("spec", "start"), [({}, 0), (TIMEOUT, 3)])
def test_the_real_start_replaces_the_placement_only_for_a_run_with_a_timeout(holding, spec, start):
    holding.run("r", spec=spec)
    holding.advance(3)
    targets = holding.engine.cache.targets(NAMESPACE)
    holding.change("r", status={"phase": "Running", **started(3)})
    assert starts(holding) == [start]
    assert holding.engine.cache.targets(NAMESPACE) is targets


def test_a_run_that_is_seen_on_another_pod_gets_a_new_start_time(holding):
    holding.pod("py-1")
    holding.run("r", pod="py-0")
    holding.advance(3)
    holding.change("r", status={"assignedPod": "py-1", "assignedPodUID": "uid-py-1"})
    assert (starts(holding), starts(holding, "py-1")) == ([], [3])


def test_a_pod_lists_its_runs_by_their_latest_ends_until_they_end(holding):
    for name, start in {"c": -10, "a": -30, "b": -20, "like-b": -20}.items():
        holding.run(name, pod="py-0", spec=TIMEOUT, status=started(start))
    assert starts(holding) == [-30, -20, -20, -10]
    holding.end("b")
    assert starts(holding) == [-30, -20, -10]


def test_a_reload_that_adds_holds_finds_the_starts_of_active_runs(scheduler, holding):
    scheduler.pod("py-0")
    scheduler.run("r", pod="py-0", status=started(-10))
    scheduler.settle()
    scheduler.engine.reload(holding.engine.profiles, scheduler.now)
    assert (starts(scheduler), scheduler.usage()) == ([-10], {"runs": 1})
