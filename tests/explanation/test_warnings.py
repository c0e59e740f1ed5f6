"""`why` warns of long waits, and not of short ones."""

import pytest

from competition.forecasts import figures, forecasts
from kruntimes_core.explanation.obstacle_words import LONG_WAIT
from tests.explanation.asking import run_for
from tests.explanation.obstacles import LIMIT, create, passed_by_small_runs, said, with_plugins

FLOOR = 0.6
"""Just below the lower figure in the manual, so that the test notices if `why` gets worse."""


@pytest.mark.parametrize(("cpu", "warned"), [(8, True), (1, False)])
def test_the_scarcest_resource_decides_how_long_a_queue_takes(cpu, warned):
    """The Pod has nine slots. Runs of 8 cpu start one by one, and Runs of 1 cpu eight at a time."""
    scheduler = with_plugins()
    for number in range(8 // cpu):
        create(scheduler, f"running-{number}", cpu)
    run_for(scheduler, 100)
    for name in [*(f"ahead-{number}" for number in range(7)), "r"]:
        create(scheduler, name, cpu)
    assert (LONG_WAIT in said(scheduler)) is warned


def queue_between(scheduler, cpu, *, running, later, others_cpu=1):
    """Create the Run `r` after some Runs that start, and before some that wait."""
    for number in range(running):
        create(scheduler, f"running-{number}", others_cpu)
    create(scheduler, "r", cpu)
    for number in range(later):
        create(scheduler, f"later-{number}", others_cpu)


@pytest.mark.parametrize(("later", "warned"), [(30, True), (5, False)])
def test_a_new_run_that_needs_half_a_pod_is_warned_only_if_many_will_pass_it(later, warned):
    queue_between(scheduler := with_plugins(), 4, running=8, later=later)
    assert (LONG_WAIT in said(scheduler)) is warned


@pytest.mark.heavy
@pytest.mark.parametrize(("cpu", "warned"), [(8, True), (16, False)])
def test_a_few_passing_runs_matter_only_if_the_run_needs_most_of_every_pod(cpu, warned):
    scheduler = with_plugins()
    scheduler.pod("py-1", runs=9, capacity={"cpu": cpu})
    queue_between(scheduler, 8, running=(8 + cpu) // 2, later=3, others_cpu=2)
    assert (LONG_WAIT in said(scheduler)) is warned


def test_a_run_that_will_get_a_hold_is_not_warned():
    scheduler = with_plugins("{name: Backfill, arguments: {afterSeconds: 30}}")
    queue_between(scheduler, 8, running=1, later=3)
    assert LONG_WAIT not in said(scheduler)


def test_a_run_that_is_passed_at_its_limit_is_warned_although_backfill_is_on():
    passed_by_small_runs(scheduler := with_plugins(f"Backfill, {LIMIT}"), 4, labels={"tenant": "y"})
    text = said(scheduler)
    assert (LONG_WAIT in text, "Backfill" in text) == (True, False)


def test_new_tasks_that_use_up_a_limit_cause_no_warning():
    scheduler = with_plugins(LIMIT)
    for name in ("running", "r"):
        create(scheduler, name, 4, labels={"tenant": "y"})
    assert LONG_WAIT not in said(scheduler)


@pytest.mark.parametrize(("timeout", "warned"), [("12m", False), ("30m", True)])
def test_a_long_task_causes_no_warning_if_its_timeout_is_near(timeout, warned):
    scheduler = with_plugins()
    create(scheduler, "train", 8, spec={"timeout": timeout})
    create(scheduler, "r", 8)
    run_for(scheduler, 301)
    assert (LONG_WAIT in said(scheduler)) is warned


@pytest.mark.slow
def test_most_long_waits_get_a_warning_and_most_warnings_are_right():
    found = [one for seed in range(1000, 1016) for one in forecasts(seed)]
    assert figures(found).reach(FLOOR), figures(found)
    # The workloads have enough waits of both kinds that it does not pay to warn always or never.
    for warning in ("always", None):
        assert not figures([one._replace(warning=warning) for one in found]).reach(FLOOR)
