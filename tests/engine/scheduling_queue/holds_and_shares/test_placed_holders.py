"""What becomes of the holds when a holder is placed, and when its bind then fails."""

import pytest

from harness import defer_request, refuse
from kruntimes_core.engine.api_calls import Refused
from kruntimes_core.testing.harness import PODS
from kruntimes_core.testing.plugins import active_plugin, fake_plugin
from tests.engine.scheduling_queue.holds_and_shares.schedulers import (
    backfill,
    holds,
    placed,
    scheduler_with,
    submit,
)


def held_now(scheduler):
    """Return the holds without letting any plan repair them."""
    scheduler.observe()
    return {hold.run.name: hold.pod.name for hold in scheduler.engine.holds.all()}


@pytest.mark.parametrize(("timeout", "has_start"), [(10, True), (900, False)])
def test_a_hold_stays_on_its_pod_if_an_urgent_holder_is_placed_there(timeout, has_start):
    scheduler = scheduler_with(backfill(maxHolds=2), active_plugin("FairQueue"), pods=("py-0", "py-1"))
    submit(scheduler, "on-py-0", 6, timeout=50, pod="py-0")
    submit(scheduler, "beside", 1, timeout=50, pod="py-0")
    submit(scheduler, "on-py-1", 3, timeout=200, pod="py-1")
    submit(scheduler, "gap", 5, timeout=200, pod="py-1")
    submit(scheduler, "urgent", 5, timeout=timeout, labels={"priority": "3"})
    submit(scheduler, "second", 8)
    assert holds(scheduler) == {"urgent": "py-0", "second": "py-1"}
    scheduler.end("gap")
    assert (placed(scheduler), holds(scheduler)) == (["urgent"], {"second": "py-1"})
    assert (scheduler.engine.holds.all()[0].start is not None) is has_start


def being_bound(*plugins, wait_seconds=0):
    """`large` held py-0, and its bind to that Pod has no response yet."""
    scheduler = scheduler_with(backfill(), *plugins)
    submit(scheduler, "on", 4, timeout=100, pod="py-0")
    submit(scheduler, "large", 8)
    scheduler.advance(wait_seconds)
    assert holds(scheduler) == {"large": "py-0"}
    scheduler.disturb("large", defer_request)
    scheduler.end("on")
    assert holds(scheduler) == {}
    return scheduler


def refuse_the_bind(scheduler, status=403, retry_after=None):
    write, _ = scheduler.deferred.pop("uid-large")
    scheduler.respond(write, Refused(status, retry_after))


@pytest.mark.parametrize(("replaced", "status"), [(False, 403), (True, 403), (False, 409)])
def test_a_hold_is_not_resumed_on_a_pod_that_is_gone(replaced, status):
    scheduler = being_bound()
    scheduler.change("large", metadata={"annotations": {"edit": "1"}})
    scheduler.delete("py-0", kind=PODS)
    if replaced:
        scheduler.pod("py-0", uid="another", runs=100, capacity={"cpu": "8"})
    scheduler.observe()
    refuse_the_bind(scheduler, status)
    assert (held_now(scheduler), scheduler.engine.sizes["holds"]) == ({}, 0)


@pytest.mark.parametrize(("status", "retry_after"), [(429, 20), (409, None)])
def test_a_holder_that_waits_long_after_a_refusal_keeps_its_hold_only_for_the_shortest_backoff(
    status, retry_after
):
    scheduler = being_bound()
    scheduler.read_faults.append(lambda scheduler, read: None)
    refuse_the_bind(scheduler, status, retry_after)
    submit(scheduler, "small", 1, timeout=900)
    assert (holds(scheduler), placed(scheduler)) == ({"large": "py-0"}, [])
    scheduler.advance(3)
    assert (holds(scheduler), placed(scheduler)) == ({}, ["small"])


def test_a_holder_whose_bind_met_a_newer_version_gets_its_hold_back_at_once():
    scheduler = being_bound()
    scheduler.change("large", metadata={"annotations": {"edit": "1"}})
    scheduler.observe()
    refuse_the_bind(scheduler, 409)
    assert held_now(scheduler) == {"large": "py-0"}


def test_a_hold_that_outlived_a_refusal_is_not_ended_by_the_timer_of_that_refusal():
    scheduler = being_bound()
    submit(scheduler, "intruder", 4, timeout=100, pod="py-0")
    scheduler.observe()
    refuse_the_bind(scheduler)
    (hold,) = scheduler.engine.holds.all()
    scheduler.advance(3)
    assert [(one.run.name, one.since) for one in scheduler.engine.holds.all()] == [("large", hold.since)]


def test_a_second_refusal_ends_the_hold_at_once():
    scheduler = being_bound()
    scheduler.disturb("large", defer_request)
    refuse_the_bind(scheduler)
    scheduler.advance(3)
    refuse_the_bind(scheduler)
    assert (held_now(scheduler), scheduler.engine.sizes["holds"]) == ({}, 0)


def test_a_holder_that_backs_off_after_a_plugin_error_loses_its_hold():
    broken = []
    plugin = fake_plugin(filter=lambda run, pod: 1 / 0 if run.name in broken else None)
    scheduler = scheduler_with(backfill(), plugin)
    submit(scheduler, "on", 4, timeout=100, pod="py-0")
    submit(scheduler, "large", 8)
    assert holds(scheduler) == {"large": "py-0"}
    broken.append("large")
    scheduler.end("on")
    assert holds(scheduler) == {}


def test_a_holder_keeps_its_hold_through_the_backoff_after_a_conflict_that_changed_nothing():
    scheduler = being_bound()
    scheduler.disturb("large", refuse(409), defer_request)
    refuse_the_bind(scheduler, 409)
    submit(scheduler, "small", 1, timeout=900)
    assert (holds(scheduler), placed(scheduler)) == ({"large": "py-0"}, [])
    scheduler.advance(3)
    refuse_the_bind(scheduler)
    assert (holds(scheduler), placed(scheduler)) == ({}, ["small"])


def test_an_earlier_plugin_error_does_not_cost_a_holder_its_hold_at_the_first_refusal():
    errors = [ZeroDivisionError()]

    def prefilter(run):
        if run.name == "large" and errors:
            raise errors.pop()

    scheduler = being_bound(fake_plugin(prefilter=prefilter), wait_seconds=3)
    refuse_the_bind(scheduler)
    assert (errors, held_now(scheduler)) == ([], {"large": "py-0"})


def test_a_holder_that_is_pending_again_may_keep_its_hold_through_another_refusal():
    scheduler = being_bound()
    refuse_the_bind(scheduler)
    scheduler.advance(3)
    assert placed(scheduler) == ["large"]
    submit(scheduler, "next", 4, timeout=100, pod="py-0")
    scheduler.change("large", status={"phase": "Pending", "assignedPod": None, "assignedPodUID": None})
    assert holds(scheduler) == {"large": "py-0"}
    scheduler.disturb("large", refuse(403))
    scheduler.end("next")
    assert holds(scheduler) == {"large": "py-0"}
