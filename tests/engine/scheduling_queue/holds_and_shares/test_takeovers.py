"""A Run that may pass a hold may take it over."""

import pytest

from harness import defer_request
from kruntimes_core import Nomination
from kruntimes_core.engine.api_calls import Refused
from kruntimes_core.testing.plugins import active_plugin, fake_plugin
from tests.engine.scheduling_queue.holds_and_shares.schedulers import (
    backfill,
    fair_share,
    holds,
    placed,
    scheduler_with,
    submit,
)

URGENT = {"priority": "9"}


def with_a_holder(*plugins, pods=("py-0",)):
    """Half of each Pod is in use, py-0 will be free first, and `low` holds it."""
    scheduler = scheduler_with(active_plugin("PrioritySort"), *plugins, pods=pods)
    for number, pod in enumerate(pods, 1):
        submit(scheduler, f"on-{pod}", 4, timeout=100 * number, pod=pod)
    submit(scheduler, "low", 8)
    assert holds(scheduler) == {"low": "py-0"}
    return scheduler


def refuse_the_bind(scheduler, name):
    write, _ = scheduler.deferred.pop(f"uid-{name}")
    scheduler.respond(write, Refused(403, None))


def test_a_higher_priority_takes_the_only_hold_and_keeps_out_the_runs_that_passed_it():
    scheduler = with_a_holder(backfill())
    submit(scheduler, "urgent", 8, labels=URGENT)
    assert holds(scheduler) == {"urgent": "py-0"}
    submit(scheduler, "small", 1, labels={"priority": "1"})
    assert placed(scheduler) == []
    scheduler.end("on-py-0")
    assert placed(scheduler) == ["urgent"]


def test_the_former_holder_gets_the_hold_back_if_the_urgent_run_is_deleted():
    scheduler = with_a_holder(backfill())
    submit(scheduler, "urgent", 8, labels=URGENT)
    scheduler.settle()
    scheduler.delete("urgent")
    assert holds(scheduler) == {"low": "py-0"}


@pytest.mark.parametrize("labels", [{}, {**URGENT, "tenant": "b"}], ids=["same priority", "another tenant"])
def test_a_run_that_must_respect_a_hold_cannot_take_it_over(labels):
    scheduler = with_a_holder(backfill(), fair_share())
    submit(scheduler, "other", 8, labels=labels)
    assert holds(scheduler) == {"low": "py-0"}


@pytest.mark.parametrize("cpu", [1, 8, 80], ids=["kept out by the hold", "large", "never fits"])
def test_a_waiting_tenant_that_goes_first_does_not_prevent_a_takeover_within_another(cpu):
    scheduler = with_a_holder(backfill(), fair_share())
    submit(scheduler, "other", cpu, tenant="b")
    submit(scheduler, "urgent", 8, labels=URGENT)
    assert holds(scheduler) == {"urgent": "py-0"}


@pytest.mark.parametrize(("most", "others"), [(1, {}), (2, {"low": 0})])
def test_a_hold_on_another_pod_ends_only_if_no_hold_is_left(most, others):
    scheduler = with_a_holder(backfill(maxHolds=most))
    began = scheduler.now.wall
    scheduler.advance(1)
    scheduler.pod("big", runs=100, capacity={"cpu": "16"})
    submit(scheduler, "on-big", 9, timeout=900, pod="big")
    submit(scheduler, "urgent", 16, labels=URGENT)
    assert holds(scheduler)["urgent"] == "big"
    since = {hold.run.name: (hold.since - began).seconds for hold in scheduler.engine.holds.all()}
    assert since == {"urgent": 1, **others}


def test_the_lowest_priority_is_left_without_a_hold():
    scheduler = with_a_holder(backfill(maxHolds=2), pods=("py-0", "py-1"))
    submit(scheduler, "middle", 8, labels={"priority": "5"})
    assert holds(scheduler) == {"middle": "py-0", "low": "py-1"}
    submit(scheduler, "urgent", 8, labels=URGENT)
    assert holds(scheduler) == {"urgent": "py-0", "middle": "py-1"}


def test_a_plugin_without_the_parameter_sees_the_hold_and_is_not_offered_its_pod():
    seen = set()

    def postfilter(run, holds, candidates):
        pods = [one.pod.name for one in candidates]
        if run.name == "urgent":
            seen.add((*(one.run.name for one in holds), *pods))
        return Nomination(pods[0]) if pods else None

    scheduler = with_a_holder(fake_plugin("Older", postfilter=postfilter))
    submit(scheduler, "urgent", 8, labels=URGENT)
    assert (holds(scheduler), seen) == ({"low": "py-0"}, {("low",)})


def test_a_plugin_without_the_parameter_is_not_called_only_for_a_takeover():
    asked = []

    def postfilter(run, hold, holds, candidates):
        asked.append(run.name)
        return None if holds else Nomination("py-0")

    scheduler = with_a_holder(
        fake_plugin("Older", postfilter=postfilter), fair_share(), pods=("py-0", "py-1")
    )
    submit(scheduler, "other", 8, tenant="b")
    submit(scheduler, "urgent", 8, labels=URGENT)
    assert (holds(scheduler), asked.count("urgent")) == ({"low": "py-0"}, 1)  # for its first plan


def test_a_run_keeps_the_hold_that_it_took_over_if_its_bind_is_refused():
    scheduler = with_a_holder(backfill())
    submit(scheduler, "urgent", 7, timeout=50, labels=URGENT)
    scheduler.settle()
    scheduler.disturb("urgent", defer_request)
    scheduler.end("on-py-0")
    assert holds(scheduler) == {"low": "py-0"}
    refuse_the_bind(scheduler, "urgent")
    assert holds(scheduler) == {"urgent": "py-0"}
    scheduler.advance(5)
    assert (placed(scheduler), holds(scheduler)) == (["urgent"], {"low": "py-0"})


def test_a_holder_whose_bind_was_refused_can_lose_its_hold_and_is_placed_later():
    scheduler = scheduler_with(active_plugin("PrioritySort"), backfill())
    submit(scheduler, "short", 4, timeout=10, pod="py-0")
    submit(scheduler, "long", 1, timeout=100, pod="py-0")
    submit(scheduler, "low", 7)
    assert holds(scheduler) == {"low": "py-0"}
    scheduler.disturb("low", defer_request)
    scheduler.end("short")
    scheduler.settle()
    submit(scheduler, "urgent", 8, labels=URGENT)
    scheduler.settle()
    refuse_the_bind(scheduler, "low")
    assert holds(scheduler) == {"urgent": "py-0"}
    scheduler.advance(5)
    scheduler.end("long")
    assert placed(scheduler) == ["urgent"]
    scheduler.end("urgent")
    assert (placed(scheduler), scheduler.engine.sizes["holds"]) == (["urgent", "low"], 0)
