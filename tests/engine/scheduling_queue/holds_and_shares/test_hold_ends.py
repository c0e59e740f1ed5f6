"""Which Runs a hold expects to end, and what happens to it when the holder's bind is refused."""

from datetime import timedelta

import pytest

from harness import SteppedScheduler, defer_request, refuse
from kruntimes_core.engine.api_calls import Refused
from kruntimes_core.model.metadata import UNSCHEDULABLE
from kruntimes_core.testing.builders import NOW
from kruntimes_core.testing.harness.object_tracker import PODS
from kruntimes_core.testing.objects import time_text
from kruntimes_core.testing.plugins import fake_plugin
from tests.engine.scheduling_queue.holds_and_shares.schedulers import (
    backfill,
    holds,
    placed,
    scheduler_with,
    submit,
    with_plugins,
)

FUNCTION = {"mode": {"function": {"handler": "main.handle"}}}


def drain(scheduler, pod):
    scheduler.server.change(PODS, "team-a", pod, {"metadata": {"annotations": {UNSCHEDULABLE: "true"}}})


@pytest.mark.parametrize(
    ("timeout", "cpu", "expected"), [(None, 8, {}), (None, 7, {"large": "py-0"}), (500, 8, {"large": "py-0"})]
)
def test_a_hold_expects_a_function_to_end_only_if_it_has_a_timeout(timeout, cpu, expected):
    scheduler = scheduler_with(backfill())
    submit(scheduler, "function", 1, timeout, spec=FUNCTION, pod="py-0")
    submit(scheduler, "task", 4, pod="py-0")
    submit(scheduler, "large", cpu)
    assert holds(scheduler) == expected


def test_a_hold_ends_when_a_run_is_a_minute_past_its_timeout():
    scheduler = scheduler_with(backfill())
    submit(scheduler, "stuck", 4, timeout=20, pod="py-0")
    submit(scheduler, "large", 8)
    submit(scheduler, "small", 1, timeout=900)
    scheduler.settle()
    scheduler.advance(79)
    assert (holds(scheduler), placed(scheduler)) == ({"large": "py-0"}, [])
    scheduler.advance(2)
    assert (holds(scheduler), placed(scheduler)) == ({}, ["small"])


def test_a_hold_leaves_a_drained_pod_and_takes_no_other_drained_one():
    scheduler = scheduler_with(backfill(), pods=("py-0", "py-1"))
    for pod in ("py-0", "py-1"):
        submit(scheduler, f"on-{pod}", 4, timeout=100, pod=pod)
    submit(scheduler, "large", 8)
    assert holds(scheduler) == {"large": "py-0"}
    drain(scheduler, "py-0")
    assert holds(scheduler) == {"large": "py-1"}
    drain(scheduler, "py-1")
    assert holds(scheduler) == {}


def test_a_drained_pod_adds_nothing_to_the_capacity_that_tenants_share():
    seen = []
    plugin = fake_plugin(group_label="tenant", group_cost=lambda capacity: seen.append(capacity["cpu"]) or 1)
    scheduler = scheduler_with(plugin, pods=("py-0", "py-1"))
    for pod in ("py-0", "py-1"):
        submit(scheduler, f"on-{pod}", 8, pod=pod)
    submit(scheduler, "waits", 1)
    scheduler.settle()
    assert seen[-1] == 16
    drain(scheduler, "py-1")
    scheduler.settle()
    assert seen[-1] == 8


def with_a_bind_under_way(refused_messages=0):
    """`large` held py-0 and is being bound to it, so that `next` holds it now."""
    scheduler = scheduler_with(backfill())
    submit(scheduler, "on", 4, timeout=100, pod="py-0")
    submit(scheduler, "beside", 1, timeout=500, pod="py-0")  # alone behind `large`, `next` would need no hold
    scheduler.disturb("large", *[refuse(403)] * refused_messages)
    submit(scheduler, "large", 7)
    submit(scheduler, "next", 6)
    submit(scheduler, "small", 1, timeout=900)
    scheduler.advance(10)
    assert holds(scheduler) == {"large": "py-0"}
    scheduler.disturb("large", defer_request)
    scheduler.end("on")
    assert holds(scheduler) == {"next": "py-0"}
    return scheduler


def refuse_the_bind(scheduler):
    write, _ = scheduler.deferred.pop("uid-large")
    scheduler.respond(write, Refused(403, None))


def test_after_a_refused_bind_the_hold_is_resumed_and_a_later_hold_ends():
    scheduler = with_a_bind_under_way()
    refuse_the_bind(scheduler)
    assert (holds(scheduler), placed(scheduler)) == ({"large": "py-0"}, [])
    scheduler.advance(5)
    assert (holds(scheduler), placed(scheduler)) == ({"next": "py-0"}, ["large"])


def test_a_resumed_hold_ends_the_hold_on_its_pod_and_leaves_an_older_hold_in_place():
    scheduler = scheduler_with(backfill(maxHolds=2), pods=("py-0", "py-1"))
    for pod, timeout in (("py-0", 100), ("py-1", 200)):
        submit(scheduler, f"on-{pod}", 4, timeout=timeout, pod=pod)
    submit(scheduler, "beside", 1, timeout=100, pod="py-0")
    submit(scheduler, "large", 7, timeout=900)
    assert holds(scheduler) == {"large": "py-0"}
    scheduler.disturb("large", defer_request)
    scheduler.end("on-py-0")
    for name in ("next", "second", "third"):
        submit(scheduler, name, 6)
    assert holds(scheduler) == {"next": "py-1", "second": "py-0"}
    refuse_the_bind(scheduler)
    assert holds(scheduler) == {"large": "py-0", "next": "py-1"}


@pytest.mark.parametrize("status", [403, 409])
def test_earlier_failures_of_other_writes_do_not_cost_a_holder_its_hold_at_the_first_refusal(status):
    scheduler = with_a_bind_under_way(refused_messages=2)
    write, _ = scheduler.deferred.pop("uid-large")
    scheduler.respond(write, Refused(status, None))
    scheduler.advance(5)
    assert placed(scheduler) == ["large"]


def test_a_holder_whose_binds_are_all_refused_blocks_its_pod_for_one_backoff():
    scheduler = with_a_bind_under_way()
    scheduler.disturb("large", *[refuse(403)] * 20)
    refuse_the_bind(scheduler)
    assert placed(scheduler) == []
    scheduler.advance(5)
    assert placed(scheduler) == ["next", "small"]


@pytest.mark.parametrize(("stored", "expected"), [(10, {"large": "py-0"}), (9, {})])
def test_a_new_leader_estimates_durations_from_ten_or_more_finished_runs(stored, expected):
    def ago(seconds):
        return time_text(NOW - timedelta(seconds=seconds))

    scheduler = SteppedScheduler(with_plugins(backfill()), leading=False)
    scheduler.pod("py-0", runs=100, capacity={"cpu": "8"})
    for number in range(stored):
        times = {"startTime": ago(700), "completionTime": ago(100)}
        submit(scheduler, f"past-{number}", 1, pod="py-0", phase="Succeeded", status=times)
    submit(scheduler, "on", 4, pod="py-0", status={"startTime": ago(500)})
    submit(scheduler, "large", 8)
    scheduler.relist(*scheduler.watches._cursors)
    scheduler.engine.lead(scheduler.now)
    assert holds(scheduler) == expected
