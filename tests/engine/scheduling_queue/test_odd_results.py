"""What a plugin returns for one Run or group is remembered, but never blocks or reorders the others."""

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import pytest

from harness import SteppedScheduler
from kruntimes_core.framework.profile import InterruptedCallError
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.plugins import fake_plugin
from tests.engine.scheduling_queue.holds_and_shares.schedulers import (
    placed,
    scheduler_with,
    submit,
    with_plugins,
)

NAIVE = datetime(2030, 1, 1)
AWARE = NAIVE.replace(tzinfo=UTC)


@dataclass(order=True)
class Ticket:
    priority: int
    deadline: datetime


def deadline(run):
    """The Run r3 is due after three days, and a Run whose name begins with odd has no time zone."""
    return NAIVE if run.name.startswith("odd") else AWARE + timedelta(days=int(run.name[1:]))


KEYS = {
    "times": deadline,
    "in a tuple": lambda run: (0, deadline(run)),
    "in a dataclass": lambda run: Ticket(0, deadline(run)),
    "text among numbers": lambda run: "soon" if run.name.startswith("odd") else int(run.name[1:]),
    "a number among tuples": lambda run: 1 if run.name.startswith("odd") else (int(run.name[1:]),),
}


def reported(scheduler):
    errors = []
    scheduler.engine.journal.error_listeners.append(lambda error: errors.append(str(error)))
    return errors


def one_after_another(scheduler, *names):
    for name in names:
        submit(scheduler, name, 1)
        scheduler.settle()


@pytest.mark.parametrize("deleted", [False, True])
@pytest.mark.parametrize("key", KEYS)
def test_an_incomparable_key_of_the_first_run_blocks_no_later_run(key, deleted):
    scheduler = scheduler_with(fake_plugin("Order", queue_key=KEYS[key]))
    one_after_another(scheduler, "odd")
    if deleted:
        scheduler.delete("odd")
    one_after_another(scheduler, "r1", "r2", "r3")
    assert placed(scheduler) == ["odd", "r1", "r2", "r3"]
    assert scheduler.engine.counters.plugin_errors == {("Order", "queue_key"): 1}


@pytest.mark.parametrize("position", range(8))
@pytest.mark.parametrize("key", KEYS)
def test_an_incomparable_key_reorders_no_other_run_and_its_error_reports_two_runs(key, position):
    scheduler, names = (
        scheduler_with(fake_plugin("Order", queue_key=KEYS[key])),
        [f"r{day}" for day in "5274163"],
    )
    errors = reported(scheduler)
    for name in (*names[:position], "odd", *names[position:]):
        submit(scheduler, name, 1)
    order = placed(scheduler)
    order.remove("odd")
    assert order == sorted(names)
    (error,) = errors
    assert "for the Run team-a/odd" in error
    assert "for the Run team-a/r" in error


def test_keys_whose_types_differ_only_in_parts_that_are_never_compared_are_no_error():
    keys = {"a": (2, "text"), "b": (1, 5), "c": (2, "other"), "d": (1, 0.5), "e": (0,)}
    scheduler = scheduler_with(fake_plugin(queue_key=lambda run: keys[run.name]))
    for name in keys:
        submit(scheduler, name, 1)
    assert placed(scheduler) == ["e", "d", "b", "c", "a"]
    assert not scheduler.engine.counters.plugin_errors


def test_a_reload_to_a_plugin_with_another_key_type_is_no_error():
    scheduler = scheduler_with(fake_plugin(queue_key=lambda: 1))
    submit(scheduler, "a", 1)
    scheduler.observe()
    scheduler.finish(scheduler.take())
    scheduler.engine.reload(with_plugins(fake_plugin(queue_key=lambda: "text")), scheduler.now)
    assert placed(scheduler) == ["a"]
    assert not scheduler.engine.counters.plugin_errors


@pytest.mark.parametrize("key", [object(), {}])
def test_a_first_key_without_any_order_stops_only_its_run(key):
    scheduler = scheduler_with(fake_plugin(queue_key=lambda run: key if run.name == "odd" else 1))
    one_after_another(scheduler, "odd", "r1")
    assert placed(scheduler) == ["r1"]


@pytest.mark.parametrize(
    ("names", "day"),
    [("odd r2 r1", 2), ("r2 odd r1", 2), ("r2 odd-1 r1 odd-2", 2), ("odd-1 odd-2 r1 r3 r2", 3)],
)
def test_last_ignores_keys_of_a_minority_type(names, day):
    seen = {}

    def queue_key(run, last, last_of_runtime, last_of_group):
        seen[run.name] = {last, last_of_runtime, last_of_group}
        return deadline(run)

    one_after_another(scheduler_with(fake_plugin(queue_key=queue_key)), *names.split(), "r9")
    assert seen["r9"] == {AWARE + timedelta(days=day)}


@pytest.mark.parametrize("odd", [NAIVE, datetime.max.replace(tzinfo=UTC)], ids=["naive", "too large"])
def test_a_value_of_last_that_makes_queue_key_fail_is_replaced_and_blocks_no_run(odd):
    def queue_key(run, last_of_group):
        return odd if run.name == "odd" else max(last_of_group or AWARE, AWARE) + timedelta(days=1)

    scheduler = scheduler_with(fake_plugin(queue_key=queue_key))
    errors = reported(scheduler)
    one_after_another(scheduler, "odd", "r1", "r2")
    assert "for the Run team-a/r1" in errors[0]
    assert "from the Run team-a/odd" in errors[0]
    errors.clear()
    one_after_another(scheduler, "r3", "r4")
    assert (placed(scheduler), errors) == (["odd", "r1", "r2", "r3", "r4"], [])


def test_a_call_with_last_that_runs_out_of_time_is_not_repeated_at_once():
    calls = []

    def queue_key(run, last):
        calls.append(run.name)
        if run.name == "slow":
            raise InterruptedCallError
        return 1

    one_after_another(scheduler_with(fake_plugin(queue_key=queue_key)), "a", "slow")
    assert calls == ["a", "slow"]


def test_a_call_that_also_fails_without_last_is_reported_with_its_first_error():
    def queue_key(run, last):
        if run.name == "odd":
            raise ValueError(f"after {last}")
        return 1

    scheduler = scheduler_with(fake_plugin(queue_key=queue_key))
    one_after_another(scheduler, "a", "odd", "b")
    assert placed(scheduler) == ["a", "b"]
    assert "after 1" in str(scheduler.engine.find(NAMESPACE, "odd").decision.error)


def test_a_group_on_which_the_plugin_runs_out_of_time_blocks_no_other_group():
    def group_key(group):
        if group == "odd":
            raise InterruptedCallError
        return 0

    scheduler = scheduler_with(fake_plugin(group_label="tenant", group_key=group_key))
    for tenant in ("a", "odd", "b", "c", "d", "e"):
        submit(scheduler, tenant, 1, tenant=tenant)
    scheduler.advance(10)
    assert sorted(placed(scheduler)) == ["a", "b", "c", "d", "e"]


@pytest.mark.parametrize("odd_cost", [1, 1e18, 1e100, 1e-100])
def test_an_extreme_cost_of_one_run_leaves_the_shares_of_the_other_groups_intact(odd_cost):
    costs = {"odd": odd_cost, "a": 1, "b": 1}
    scheduler = SteppedScheduler(
        with_plugins(fake_plugin(group_label="tenant", group_cost=lambda group: costs[group]))
    )
    scheduler.pod("py-0", runs=1, capacity={"cpu": "8"})
    for tenant in costs:
        for number in range(1 if tenant == "odd" else 3):
            submit(scheduler, f"{tenant}-{number}", 1, tenant=tenant)
    for number in range(3, 23):
        running = placed(scheduler)[-1]
        scheduler.advance(5)
        if running != "odd-0":
            submit(scheduler, f"{running[0]}-{number}", 1, tenant=running[0])
        scheduler.end(running)
    assert 5 <= [name[0] for name in placed(scheduler)[-12:]].count("a") <= 7
