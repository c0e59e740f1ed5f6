"""Freed capacity goes to the first waiting Runs that can use it, and the others are not planned."""

import pytest

from kruntimes_core import Reject
from kruntimes_core.engine.counters import WakeupSource
from kruntimes_core.testing.plugins import active_plugin, fake_plugin
from tests.engine.scheduling_queue.holds_and_shares.schedulers import fair_share, placed, submit
from tests.engine.scheduling_queue.wakeups.full_pods import behind_a_hold, filled


def plans_after(scheduler, *ending):
    """Let these Runs end, and return the number of plans that follow."""
    scheduler.settle()
    scheduler.engine.counters.wakeups.clear()
    before = scheduler.cycles
    for name in ending:
        scheduler.end(name)
    scheduler.observe()
    scheduler.settle()
    return scheduler.cycles - before


def test_only_the_first_class_that_fits_is_planned():
    scheduler = filled(cpus=(3, 5))
    for cpu in (5, 4, 3, 2, 1):
        submit(scheduler, f"r{cpu}", cpu)
    assert (plans_after(scheduler, "py-0-3"), placed(scheduler)) == (1, ["r3"])
    assert scheduler.wakeups == {WakeupSource.CAPACITY_RELEASED: 1}


def test_capacity_that_is_too_small_for_every_class_costs_no_plan():
    scheduler = filled(cpus=(3, 5))
    submit(scheduler, "r", 4)
    assert plans_after(scheduler, "py-0-3") == 0
    assert (plans_after(scheduler, "py-0-5"), placed(scheduler)) == (1, ["r"])


def test_capacity_that_is_left_over_goes_to_the_next_classes():
    scheduler = filled()
    for cpu in (4, 5, 3, 2, 1):
        submit(scheduler, f"r{cpu}", cpu)
    assert (plans_after(scheduler, "py-0-8"), placed(scheduler)) == (3, ["r4", "r3", "r1"])


@pytest.mark.parametrize("ending", [("py-0-3", "py-1-5"), ("py-1-5", "py-0-3")])
def test_a_class_is_woken_if_it_fits_on_any_of_the_freed_pods(ending):
    scheduler = filled(pods=2, cpus=(3, 5))
    submit(scheduler, "large", 6)
    submit(scheduler, "r", 4)
    assert (plans_after(scheduler, *ending), scheduler.pod_of("r")) == (1, "py-1")


@pytest.mark.parametrize("pods", [16, 17, 20])
def test_many_pods_that_become_free_together_are_all_used_in_order(pods):
    scheduler = filled(pods=pods)
    names = [f"r{number}" for number in range(pods + 2)]
    for number, name in enumerate(names):
        submit(scheduler, name, 5 + number % 3)
    plans_after(scheduler, *[f"py-{number}-8" for number in range(pods)])
    assert placed(scheduler) == names[:pods]


@pytest.mark.parametrize("rejected", [1, 2, 3, 7])
def test_the_offer_goes_on_past_classes_that_another_filter_rejects(rejected):
    def closed(pod, state):
        return Reject("Closed") if state > 8 - rejected and not pod.usage else None

    scheduler = filled(
        fake_plugin(reasons=["Closed"], prefilter=lambda request: request["cpu"], filter=closed)
    )
    for cpu in range(8, 0, -1):
        submit(scheduler, f"r{cpu}", cpu)
    plans_after(scheduler, "py-0-8")
    assert placed(scheduler)[0] == f"r{8 - rejected}"


def test_a_class_whose_first_run_is_gone_waits_at_the_place_of_its_next_run():
    scheduler = filled(cpus=(1, 7))
    for name, cpu in [("gone", 6), ("first", 5), ("second", 6)]:
        submit(scheduler, name, cpu)
    plans_after(scheduler, "py-0-1")
    scheduler.delete("gone")
    assert (plans_after(scheduler, "py-0-7"), placed(scheduler)) == (1, ["first"])


def test_a_class_that_an_urgent_run_joins_moves_ahead():
    scheduler = filled(active_plugin("FairQueue"), cpus=(1, 7))
    submit(scheduler, "first", 5)
    submit(scheduler, "second", 6)
    plans_after(scheduler, "py-0-1")
    submit(scheduler, "urgent", 6, labels={"priority": "3"})
    plans_after(scheduler, "py-0-7")
    assert placed(scheduler) == ["urgent"]


def test_a_class_that_waits_for_its_limit_is_not_offered_capacity():
    scheduler = filled(fair_share(limits={"a": {"runs": 1}}))
    submit(scheduler, "elsewhere", 1, tenant="a", runtime="js", pod="js-0")
    submit(scheduler, "limited", 1, tenant="a")
    assert plans_after(scheduler, "py-0-8") == 0


def test_a_smaller_class_of_a_tenant_is_found_beside_its_larger_one():
    scheduler = filled(fair_share(), cpus=(1, 2, 5))
    submit(scheduler, "large", 8, tenant="a")
    plans_after(scheduler, "py-0-1")
    submit(scheduler, "small", 3, tenant="a")
    plans_after(scheduler, "py-0-2")
    assert placed(scheduler) == ["small"]


def test_runs_that_would_delay_a_holder_are_not_planned_for_its_pod():
    alone, crowded = behind_a_hold(), behind_a_hold()
    submit(alone, "long", 1, timeout=900)
    for cpu in (1, 2, 3):
        submit(crowded, f"long-{cpu}", cpu, timeout=900)
        submit(crowded, f"endless-{cpu}", cpu)
    submit(crowded, "short-but-large", 5, timeout=10)
    assert plans_after(crowded, "gap") == plans_after(alone, "gap")
    assert placed(crowded) == []


@pytest.mark.parametrize("order", ["abc", "acb", "bac", "bca", "cab", "cba"])
def test_short_runs_get_a_gap_in_queue_order_whether_or_not_they_are_first_in_their_class(order):
    scheduler = behind_a_hold(gap=6)
    submit(scheduler, "long-a", 4, timeout=900)
    submit(scheduler, "long-b", 5, timeout=900)
    for name in order:
        submit(scheduler, name, {"a": 4, "b": 5, "c": 6}[name], timeout=50)
    plans_after(scheduler, "gap")
    assert placed(scheduler) == [order[0]]


@pytest.mark.parametrize(("heavy", "light"), ["ab", "ba"])
def test_capacity_goes_to_the_tenant_that_has_become_the_lighter_one_while_both_waited(heavy, light):
    scheduler = filled(fair_share(), cpus=(1, 3, 4))
    for tenant in "ab":
        submit(scheduler, tenant, 4, tenant=tenant)
    plans_after(scheduler, "py-0-1")
    scheduler.change("py-0-4", metadata={"labels": {"tenant": heavy}})
    scheduler.advance(3)
    plans_after(scheduler, "py-0-3")
    assert placed(scheduler) == [light]


def test_a_gap_is_offered_to_a_short_run_that_joined_the_long_ones_of_its_tenant():
    scheduler = behind_a_hold(fair_share())
    submit(scheduler, "next-to-hold", 6, tenant="a")
    submit(scheduler, "long", 4, timeout=900, tenant="b")
    scheduler.settle()
    submit(scheduler, "short", 4, timeout=50, tenant="b")
    plans_after(scheduler, "gap")
    assert placed(scheduler) == ["short"]
