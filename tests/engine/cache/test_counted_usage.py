"""What the cache reports of usage and offered capacity, for limits and shares."""

from collections import Counter

import pytest

from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.harness import PODS


class Totals:
    """Adds up what the cache reports."""

    def __init__(self):
        self.used, self.capacity, self.reports = Counter(), Counter(), 0

    def allocated(self, allocation, sign):
        self.used[allocation.labels.get("tenant")] += sign * allocation.request["runs"]
        self.reports += 1

    def offered(self, namespace, runtime, capacity, sign):
        self.capacity[namespace, runtime] += sign * capacity["runs"]
        self.reports += 1


@pytest.fixture
def totals(scheduler):
    """Counting begins with an available Pod of 4 slots, an unready one, and one Run of the tenant `a`."""
    scheduler.pod("py-0", runs=4)
    scheduler.pod("py-1", runs=16, ready=False)
    scheduler.run("r", pod="py-0", labels={"tenant": "a"})
    scheduler.settle()
    totals = Totals()
    scheduler.engine.cache.count_usage(totals)
    return totals


def used(scheduler, tenant):
    return scheduler.engine.cache.usage(NAMESPACE).of("tenant", tenant)


def annotate(scheduler, key, value):
    scheduler.server.change(PODS, NAMESPACE, "py-0", {"metadata": {"annotations": {key: value}}})


def test_usage_counting_includes_existing_runs_and_pods_once(scheduler, totals):
    assert (totals.capacity, totals.used) == ({(NAMESPACE, "py"): 4}, {"a": 1})
    assert used(scheduler, "a") == {"runs": 1}
    scheduler.engine.cache.count_usage(Totals())
    assert used(scheduler, "a") == {"runs": 1}


def test_nothing_is_counted_after_counting_has_stopped(scheduler, totals):
    reports = totals.reports
    scheduler.engine.cache.count_usage(None)
    scheduler.run("r2", labels={"tenant": "a"})
    scheduler.pod("py-2")
    scheduler.settle()
    assert (used(scheduler, "a"), totals.reports) == ({}, reports)


@pytest.mark.parametrize(
    ("change", "offered"),
    [
        pytest.param(lambda scheduler: scheduler.pod("py-2", runs=2), 6, id="new"),
        pytest.param(lambda scheduler: scheduler.ready("py-1", True), 20, id="ready"),
        pytest.param(lambda scheduler: scheduler.ready("py-0", False), 0, id="unready"),
        pytest.param(lambda scheduler: scheduler.delete("py-0", kind=PODS), 0, id="deleted"),
        pytest.param(lambda scheduler: scheduler.delete("py-1", kind=PODS), 4, id="unready and deleted"),
        pytest.param(
            lambda scheduler: annotate(scheduler, "kruntimes.io/unschedulable", "true"), 0, id="drained"
        ),
        pytest.param(
            lambda scheduler: annotate(scheduler, "kruntimes.io/capacity.runs", "7"), 7, id="resized"
        ),
    ],
)
def test_the_offered_capacity_is_that_of_the_pods_that_take_new_runs(scheduler, totals, change, offered):
    change(scheduler)
    scheduler.settle()
    assert totals.capacity == {(NAMESPACE, "py"): offered}


def test_a_placement_is_reported_once_on_its_way_from_assumed_to_running(scheduler, totals):
    reports = totals.reports
    scheduler.run("r2", labels={"tenant": "a"})
    scheduler.settle()
    scheduler.change("r2", status={"phase": "Running"})
    scheduler.settle()
    assert (used(scheduler, "a"), totals.reports - reports) == ({"runs": 2}, 1)


def test_usage_follows_the_labels_of_a_run_until_it_ends(scheduler, totals):
    scheduler.change("r", metadata={"labels": {"tenant": "b"}})
    scheduler.settle()
    assert (used(scheduler, "a"), used(scheduler, "b"), totals.used) == ({}, {"runs": 1}, {"a": 0, "b": 1})
    scheduler.end("r")
    scheduler.settle()
    assert (used(scheduler, "b"), totals.used) == ({}, {"a": 0, "b": 0})
