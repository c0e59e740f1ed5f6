"""Changes of ranks and holds wake waiting Runs, also while free capacity is being offered to them."""

import gc

import pytest

from harness import defer_request, refuse
from kruntimes_core import Nomination, Watch
from kruntimes_core.engine.api_calls import Refused
from kruntimes_core.engine.events import ObjectChanged, ObjectsListed
from kruntimes_core.model.watch import source_of
from kruntimes_core.testing.harness import PODS, apply
from kruntimes_core.testing.plugins import fake_plugin
from tests.engine.scheduling_queue.holds_and_shares.schedulers import (
    backfill,
    holds,
    placed,
    scheduler_with,
    submit,
)


def holds_for(*names):
    def postfilter(run, hold, candidates):
        best = hold or next(iter(candidates), None)
        return Nomination(best.pod.name) if best and run.name in names else None

    return fake_plugin("Holds", postfilter=postfilter)


def equal_tenants():
    return fake_plugin(group_label="tenant", group_key=lambda: 0)


def blocked_by_a_hold():
    """Only the hold of `large` keeps `long` and `longer` waiting, and a change of the Pod has woken them."""
    scheduler = scheduler_with(holds_for("large"))
    submit(scheduler, "on", 4, timeout=100, pod="py-0")
    submit(scheduler, "large", 8)
    submit(scheduler, "next-turn", 6)
    scheduler.settle()
    submit(scheduler, "long", 4, timeout=900)
    submit(scheduler, "longer", 4, timeout=901)
    assert (holds(scheduler), placed(scheduler)) == ({"large": "py-0"}, [])
    scheduler.server.change(PODS, "team-a", "py-0", {"metadata": {"labels": {"edit": "1"}}})
    scheduler.observe()
    return scheduler


@pytest.mark.parametrize("steps", range(1, 5))
def test_the_first_run_that_a_hold_blocked_is_placed_whenever_that_hold_ends(steps):
    scheduler = blocked_by_a_hold()
    for _ in range(steps):
        scheduler.work_once()
    scheduler.delete("large")
    assert placed(scheduler) == ["long"]


def test_an_offer_that_is_over_does_not_keep_a_deleted_run_in_memory():
    scheduler = blocked_by_a_hold()
    scheduler.settle()
    entry = scheduler.engine.find("team-a", "long")
    scheduler.delete("long")
    scheduler.settle()
    assert [one for one in gc.get_referrers(entry) if isinstance(one, set)] == []


def test_a_run_that_joins_a_class_does_not_cause_another_plan_of_its_first_run():
    scheduler = scheduler_with(holds_for())
    submit(scheduler, "on", 8, timeout=100, pod="py-0")
    submit(scheduler, "first", 4)
    scheduler.settle()
    before = scheduler.cycles
    submit(scheduler, "second", 4)
    scheduler.settle()
    assert scheduler.cycles - before == 1


def test_the_second_run_of_a_class_gets_a_hold_as_soon_as_the_first_is_deleted():
    scheduler = scheduler_with(holds_for("second"))
    submit(scheduler, "on", 8, timeout=100, pod="py-0")
    for name in ("first", "second"):
        submit(scheduler, name, 4)
    assert holds(scheduler) == {}
    scheduler.delete("first")
    assert holds(scheduler) == {"second": "py-0"}


def test_a_group_whose_new_key_puts_it_first_gets_a_hold_at_once():
    maps = Watch("configmaps", keep=len)
    keys = fake_plugin(
        group_label="tenant",
        group_key=lambda group, watched: -1 if group in watched["maps"] else 0,
        watches={"maps": maps},
    )
    scheduler = scheduler_with(keys, holds_for("b"))
    scheduler.tell(ObjectsListed(source_of(maps), {}))
    submit(scheduler, "on", 8, timeout=100, pod="py-0")
    for name in "ab":
        submit(scheduler, name, 4, tenant=name)
    assert holds(scheduler) == {}
    scheduler.tell(ObjectChanged(source_of(maps), "b", {"metadata": {"name": "b"}}))
    assert holds(scheduler) == {"b": "py-0"}


@pytest.mark.parametrize(("late_seconds", "first"), [(0, "a"), (4, "b")])
def test_free_capacity_goes_to_the_group_that_is_first_when_it_is_offered(late_seconds, first):
    scheduler = scheduler_with(equal_tenants())
    for tenant in ("b", "other"):
        submit(scheduler, f"on-{tenant}", 4, pod="py-0", tenant=tenant)
    for name in "ab":
        submit(scheduler, name, 6, tenant=name)
    scheduler.advance(16)
    # The rank of b stays at 16 * 4/8. That of a begins at 30 * 2/8, and passes it after two seconds.
    scheduler.end("on-b")
    submit(scheduler, "on-a", 2, pod="py-0", tenant="a")
    scheduler.settle()
    scheduler.end("on-other")
    scheduler.observe()
    scheduler.pass_time(late_seconds)
    assert placed(scheduler) == [first]


def test_a_run_that_never_fits_saves_up_no_credit_for_the_later_runs_of_its_group():
    scheduler = scheduler_with(equal_tenants())
    submit(scheduler, "on", 4, pod="py-0", tenant="other")
    for tenant in "ab":
        submit(scheduler, f"never-{tenant}", 9, tenant=tenant)
    scheduler.advance(10)
    submit(scheduler, "early-a", 4, tenant="a")
    scheduler.settle()
    scheduler.end("early-a")
    for name in "ab":
        submit(scheduler, name, 4, tenant=name)
    assert placed(scheduler) == ["early-a", "b"]


def test_the_backoff_of_a_holder_doubles_at_its_second_refusal():
    scheduler, sent = scheduler_with(backfill()), []

    def noting(fault):
        return lambda scheduler, write: sent.append(scheduler.now.ticks) or fault(scheduler, write)

    submit(scheduler, "on", 4, timeout=100, pod="py-0")
    submit(scheduler, "large", 8)
    assert holds(scheduler) == {"large": "py-0"}
    scheduler.disturb("large", *map(noting, (refuse(403), refuse(403), apply)))
    scheduler.end("on")
    scheduler.advance(10)
    first, second, third = sent
    assert third - second == 2 * (second - first)


def test_a_run_is_planned_again_when_it_loses_its_hold_to_a_holder_whose_bind_was_refused():
    scheduler = scheduler_with(holds_for("a", "c"), fake_plugin(queue_key=lambda run: run.name))
    scheduler.pod("py-1", runs=100, capacity={"cpu": "16"})
    submit(scheduler, "on-py-0", 4, timeout=50, pod="py-0")
    submit(scheduler, "on-py-1", 16, timeout=100, pod="py-1")
    submit(scheduler, "a", 8)
    assert holds(scheduler) == {"a": "py-0"}
    scheduler.disturb("a", defer_request)
    scheduler.end("on-py-0")
    scheduler.settle()
    submit(scheduler, "c", 12)
    scheduler.settle()
    submit(scheduler, "b", 11)
    assert holds(scheduler) == {"c": "py-1"}
    before = scheduler.cycles
    scheduler.respond(scheduler.writes("a")[-1], Refused(403))
    assert (holds(scheduler), scheduler.cycles - before) == ({"a": "py-0"}, 2)
