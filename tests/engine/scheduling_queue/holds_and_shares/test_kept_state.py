"""A reload keeps the charges and the holds that still have a use, and a standby keeps the charges."""

from dataclasses import replace

import pytest

from harness import SteppedScheduler
from kruntimes_core import Reject, Watch
from kruntimes_core.engine.events import ObjectsListed
from kruntimes_core.model.watch import Source
from kruntimes_core.testing.plugins import active_plugin, fake_plugin
from tests.engine.scheduling_queue.holds_and_shares.schedulers import (
    backfill,
    fair_share,
    holds,
    placed,
    scheduler_with,
    submit,
    with_plugins,
)

with_and_without_keys = pytest.mark.parametrize("order", [(), ("FairQueue",)], ids=["by arrival", "by key"])


def reload(scheduler, *plugins):
    scheduler.engine.reload(with_plugins(*plugins), scheduler.now)


def compete(scheduler):
    """Tenant a fills the Pod, and its next Run arrives before that of b."""
    submit(scheduler, "a-0", 8, tenant="a", pod="py-0")
    submit(scheduler, "a-1", 8, tenant="a")
    submit(scheduler, "b-1", 8, tenant="b")
    scheduler.settle()


def next_placed(scheduler):
    scheduler.end("a-0")
    (name,) = placed(scheduler)
    return name


def charges(scheduler):
    (shares,) = scheduler.engine.groups
    record = shares.record(scheduler.now.ticks)
    return {name: group.charge for name, group in record.groups.items()}


def standby_with(*plugins, server=None):
    standby = SteppedScheduler(with_plugins(*plugins), server=server, leading=False)
    if server is None:
        standby.pod("py-0", runs=100, capacity={"cpu": "8"})
    standby.relist(*standby.watches._cursors)
    return standby


def costs(group_cost, label="tenant", name="Costs"):
    return replace(fake_plugin(name, group_cost=group_cost), group_label=label)


# Charges at a reload


@with_and_without_keys
@pytest.mark.parametrize("arguments", [{}, {"weights": {"b": 2}}], ids=["unchanged", "another weight"])
def test_after_a_reload_the_tenant_that_has_had_the_least_is_still_next(order, arguments):
    scheduler = scheduler_with(fair_share(), *map(active_plugin, order))
    compete(scheduler)
    scheduler.advance(100)

    reload(scheduler, fair_share(**arguments), *map(active_plugin, order))
    scheduler.settle()

    assert charges(scheduler) == pytest.approx({"a": 100, "b": 0})
    assert next_placed(scheduler) == "b-1"


@pytest.mark.parametrize("changed", [{"label": "team"}, {"name": "Other"}], ids=["label", "plugin"])
def test_charges_begin_at_zero_if_the_groups_mean_something_else(changed):
    scheduler = scheduler_with(costs(lambda: 1))
    for name in ("a-0", "a-1", "b-1"):
        labels = {"tenant": name[0], "team": name[0]}
        submit(scheduler, name, 8, labels=labels, **({"pod": "py-0"} if name == "a-0" else {}))
    scheduler.advance(100)
    reload(scheduler, costs(lambda: 1, **changed))
    assert charges(scheduler) == {"a": 0, "b": 0}


def test_weights_on_a_larger_scale_do_not_turn_minutes_of_debt_into_hours():
    scheduler = scheduler_with(fair_share())
    compete(scheduler)
    scheduler.advance(100)
    reload(scheduler, fair_share(weights={"a": 100, "b": 100}))
    scheduler.advance(100)
    assert charges(scheduler) == pytest.approx({"a": 2, "b": 0})


def test_a_pod_that_starts_during_a_reload_shrinks_no_charge():
    scheduler = scheduler_with(fair_share())
    compete(scheduler)
    scheduler.advance(100)
    reload(scheduler, fair_share())
    scheduler.pod("py-1", capacity={"cpu": "4"})
    scheduler.settle()
    assert charges(scheduler) == pytest.approx({"a": 100, "b": 0})


# Holds at a reload


def holding_behind_an_earlier_run(*plugins):
    """`large` holds py-0. `early` would be tried first and fits now, but would delay it."""
    scheduler = scheduler_with(backfill(), *plugins)
    submit(scheduler, "on", 4, timeout=100, pod="py-0")
    submit(scheduler, "early", 16)
    submit(scheduler, "large", 8)
    scheduler.settle()
    scheduler.change("early", spec={"resources": {"requests": {"cpu": "1"}}})
    assert (holds(scheduler), placed(scheduler)) == ({"large": "py-0"}, [])
    return scheduler


def test_after_a_reload_an_earlier_run_does_not_take_the_held_capacity():
    scheduler = holding_behind_an_earlier_run()
    reload(scheduler, backfill())
    assert (holds(scheduler), placed(scheduler)) == ({"large": "py-0"}, [])


def holding_for_a_minute(*plugins):
    scheduler = scheduler_with(backfill(), *plugins)
    submit(scheduler, "on", 4, timeout=100, pod="py-0")
    submit(scheduler, "large", 8)
    scheduler.advance(60)
    (hold,) = scheduler.engine.holds.all()
    return scheduler, hold


@with_and_without_keys
def test_a_hold_goes_on_when_a_reload_adds_groups(order):
    scheduler, hold = holding_for_a_minute(*map(active_plugin, order))
    reload(scheduler, backfill(), fair_share(), *map(active_plugin, order))
    scheduler.settle()
    (held,) = scheduler.engine.holds.of_runtime("team-a", "py").values()
    assert (held.hold.since, held.group) == (hold.since, "")


def test_an_urgent_run_passes_a_hold_by_the_new_keys():
    scheduler, _ = holding_for_a_minute()
    submit(scheduler, "urgent", 1, labels={"priority": "3"})
    submit(scheduler, "usual", 1)
    assert placed(scheduler) == []
    reload(scheduler, backfill(), active_plugin("PrioritySort"))
    assert (placed(scheduler), holds(scheduler)) == (["urgent"], {"large": "py-0"})


def test_a_hold_ends_if_a_new_rule_keeps_its_run_off_the_pod():
    scheduler, _ = holding_for_a_minute()
    submit(scheduler, "small", 1)
    closed = fake_plugin(reasons=["No"], filter=lambda run: Reject("No") if run.name == "large" else None)
    reload(scheduler, backfill(), closed)
    assert (holds(scheduler), placed(scheduler)) == ({}, ["small"])


def test_a_hold_lasts_while_a_new_watch_is_listed():
    scheduler = holding_behind_an_earlier_run()
    reload(
        scheduler,
        backfill(),
        fake_plugin(filter=lambda watched: None, watches={"all": Watch("nodes", keep=len)}),
    )
    scheduler.settle()
    scheduler.tell(ObjectsListed(Source("nodes"), {}))
    assert (holds(scheduler), placed(scheduler)) == ({"large": "py-0"}, [])


def test_a_lower_max_holds_applies_at_once():
    scheduler = scheduler_with(backfill(maxHolds=2), pods=("py-0", "py-1"))
    for number in "01":
        submit(scheduler, f"on-{number}", 4, timeout=100, pod=f"py-{number}")
        submit(scheduler, f"large-{number}", 8)
    assert len(holds(scheduler)) == 2
    reload(scheduler, backfill(maxHolds=1))
    assert list(holds(scheduler)) == ["large-0"]


# A standby


@with_and_without_keys
def test_after_a_takeover_the_tenant_that_has_had_the_least_is_still_next(order):
    standby = standby_with(fair_share(), *map(active_plugin, order))
    compete(standby)
    standby.advance(100)
    assert standby.requests == []
    standby.engine.lead(standby.now)
    assert next_placed(standby) == "b-1"


@with_and_without_keys
def test_a_standby_has_the_charges_of_the_leader(order):
    def plugins():
        return fair_share(weights={"a": 3}), *map(active_plugin, order)

    leader = scheduler_with(*plugins())
    standby = standby_with(*plugins(), server=leader.server)
    for number in range(12):
        for tenant in "ab":
            submit(leader, f"{tenant}-{number}", 4, tenant=tenant)
    for turn in range(16):
        if turn % 5 == 4:
            submit(leader, f"c-{turn}", 4, tenant="c")
        leader.settle()
        standby.settle()
        for _ in range(8):  # in short steps, so that both see fresh heartbeats
            leader.advance(5)
            standby.advance(5)
        assert charges(standby) == pytest.approx(charges(leader))
        leader.end(placed(leader)[turn])
    assert min(charges(standby).values()) > 0


def test_an_error_that_a_standby_got_delays_no_run_after_the_takeover():
    broken = [True]
    standby = standby_with(costs(lambda: 1 / 0 if broken else 1))
    submit(standby, "a-0", 4, tenant="a", pod="py-0")
    submit(standby, "a-1", 4, tenant="a")
    standby.advance(10)
    broken.clear()
    standby.engine.lead(standby.now)
    assert placed(standby) == ["a-1"]


def test_a_scheduler_that_stops_calls_no_group_hook():
    standby = standby_with(fair_share())
    standby.engine.stop_charging()
    compete(standby)
    assert standby.works == {}
