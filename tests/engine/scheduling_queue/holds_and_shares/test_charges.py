"""The arithmetic of fair sharing: the charges of groups, and the reference charge (the level)."""

import pytest

from kruntimes_core import Capacity
from kruntimes_core.engine.clock import ticks
from kruntimes_core.engine.scheduling_queue.group_order import GroupOrder
from kruntimes_core.engine.scheduling_queue.shares import (
    Group,
    GroupRecord,
    Shares,
    SharesRecord,
    dominant_share,
)
from kruntimes_core.framework.profile import Profile
from kruntimes_core.model.need import Need

SLOT = {"runs": 1}


def shares_of(waiting="", **costs):
    """waiting: the letters of the groups that wait, in order. costs: those of the groups that run."""
    shares = Shares("team-a", "py", Profile(plugins=()), 0)
    for name, cost in costs.items():
        run(shares, name, cost)
    for arrival, name in enumerate(waiting, 1):
        shares.begin_waiting(shares.group(name), arrival)
    return shares


def run(shares, name, cost):
    group = shares.group(name)
    group.used, group.cost = SLOT, cost
    shares.update(group)


def stop(shares, name):
    group = shares.group(name)
    group.used = {}
    shares.update(group)


def charges(shares, seconds=0):
    return {name: group.charge for name, group in shares.record(ticks(seconds)).groups.items()}


@pytest.mark.parametrize(("waiting", "level"), [("c", 30), ("bc", 30), ("ac", 10), ("abc", 10)])
def test_the_level_rises_with_the_mean_cost_but_no_faster_than_a_group_that_runs_and_waits(waiting, level):
    shares = shares_of(waiting, a=1, b=8)
    for seconds in (0.5, 4, 10):
        shares.advance(ticks(seconds))
    assert (shares.level, charges(shares)) == (level, {"a": 10, "b": 80, "c": 0})


def test_a_fraction_of_a_second_is_charged():
    shares = shares_of("a", a=2)
    shares.advance(ticks(0.5))
    assert charges(shares) == {"a": 1}


def test_time_in_which_no_run_waits_is_not_charged():
    shares = shares_of(a=1)
    assert charges(shares, 50) == {"a": 0}
    shares.advance(ticks(100))
    shares.begin_waiting(shares.group("b"), 1)
    shares.advance(ticks(110))
    assert charges(shares) == {"a": 10, "b": 0}


def test_debt_is_limited_to_ten_minutes_of_the_cost_and_a_lower_cost_refunds_nothing():
    shares = shares_of("ab", a=1, b=4)
    shares.advance(ticks(1000))
    assert charges(shares) == {"a": 1000, "b": 1000 + 600 * 4}
    run(shares, "b", 1)
    shares.advance(ticks(1010))
    assert charges(shares) == {"a": 1010, "b": 3400}


def test_a_group_is_raised_to_the_level_only_when_it_begins_to_wait():
    shares = shares_of("b", a=4)
    shares.advance(ticks(10))
    for name in "abc":
        shares.begin_waiting(shares.group(name), 9)
    assert charges(shares) == {"a": 40, "b": 0, "c": 20}


def test_a_group_keeps_the_arrival_of_its_earliest_run_until_none_of_its_runs_waits():
    shares = shares_of("b", a=1)
    group, seen = shares.group("a"), []
    for arrival in (5, 7, 3):
        shares.begin_waiting(group, arrival)
        seen.append(group.since)
    for _ in range(3):
        shares.end_waiting(group)
    shares.begin_waiting(group, 9)
    assert [*seen, group.since] == [5, 5, 3, 9]


def charged(shares, **charges):
    for name, charge in charges.items():
        shares.group(name).charge = charge
    return shares


def test_the_level_catches_up_with_a_slow_group_that_is_above_it():
    shares = charged(shares_of("a", a=1, b=7), a=30)
    assert [shares.record(ticks(seconds)).level for seconds in (5, 20)] == [20, 50]


def test_a_placement_raises_its_group_to_the_level_at_arrival():
    shares = charged(shares_of("ab"), b=30)
    for name in "ab":
        shares.placed(shares.group(name), 10)
    assert charges(shares) == {"a": 10, "b": 30}


def test_a_placement_lifts_the_level_to_the_smallest_charge_of_a_served_group_that_still_waits():
    shares, levels = charged(shares_of("abc", a=1), a=10, b=30), []
    for name in "ab":
        shares.placed(shares.group(name), 0)
        levels.append(shares.level)
    shares.end_waiting(shares.group("a"))
    shares.placed(shares.group("b"), 0)
    assert [*levels, shares.level] == [10, 10, 30]


@pytest.mark.parametrize(
    ("costs", "queued", "rise"),
    [
        pytest.param({"c": 1}, 2, 1000 - 50 - 105, id="to 105 s of its cost"),
        pytest.param({"c": 1}, 0, 0, id="not if the Run did not wait"),
        pytest.param({"c": 8}, 2, 0, id="not if the nearest is within 120 s"),
        pytest.param({"c": 1, "b": 8}, 2, 0, id="the larger cost counts"),
        pytest.param({"d": 2}, 2, 1000 - 50, id="a queue without a cost leaves no gap"),
        pytest.param({"d": 2}, 1, 1000 - 50 - 210, id="a lone Run uses the largest cost"),
    ],
)
def test_a_placement_raises_the_level_and_the_waiting_groups_far_below_together(costs, queued, rise):
    shares = shares_of("abce", **{"d": 0.1, **costs})
    shares.placed(shares.group("a"), 0)
    charged(shares, b=50, c=1000, e=2000)
    moved = shares.placed(shares.group("c"), 0, queued)
    assert (shares.level, charges(shares)) == (
        rise,
        {"a": rise, "b": 50 + rise, "c": 1000, "d": 0, "e": 2000},
    )
    assert {group.name for group in moved} == set("abc" if rise else "c")


def test_the_groups_far_below_are_not_moved_by_every_placement():
    shares, moves = shares_of("ab", b=1), 0
    shares.placed(shares.group("a"), 0)
    run(shares, "a", 0.001)
    for second in range(1, 281):
        shares.advance(ticks(second))
        moves += len(shares.placed(shares.group("b"), 0, 2)) - 1
    assert moves == 10


def test_a_restored_record_knows_which_groups_were_served():
    shares, restored = charged(shares_of("abc"), a=10, b=30), shares_of("abc")
    shares.placed(shares.group("a"), 0)
    restored.restore(charged(shares, a=20).record(0))
    restored.placed(restored.group("b"), 0)
    assert restored.level == 20


def test_everything_is_reset_when_the_last_run_stops_waiting():
    shares = shares_of("cc", a=1, b=8)
    shares.advance(ticks(10))
    shares.placed(shares.group("c"), 5)
    stop(shares, "b")
    shares.end_waiting(shares.group("c"))
    assert charges(shares) == {"a": 10, "b": 80, "c": 5}
    shares.end_waiting(shares.group("c"))
    assert shares.record(ticks(20)) == SharesRecord(0, {"a": GroupRecord(0, None, SLOT, 0, 1)})


def test_a_group_that_stops_running_costs_nothing_and_keeps_only_a_debt():
    shares = shares_of("d", a=1, b=3, c=7, d=1)
    shares.advance(ticks(10))
    shares.outdated[shares.group("c")] = None
    for name in "abcd":
        stop(shares, name)
    assert (list(shares.groups), shares.running, shares.outdated) == (["d"], {}, {})
    assert charges(shares, 20) == {"b": 30, "c": 70, "d": 10}
    assert [shares.group(name).charge for name in "ac"] == [0, 70]


def test_only_the_debts_of_the_latest_idle_groups_are_kept():
    shares = shares_of("w")
    for number in range(1025):
        shares.group(str(number)).charge = 1
        stop(shares, str(number))
    assert list(charges(shares)) == [*map(str, range(1, 1025)), "w"]


def test_a_record_shows_the_state_at_its_time_and_changes_nothing():
    shares = shares_of("bc", a=4, b=2)
    shares.advance(ticks(4))
    groups = {"a": GroupRecord(40, None, SLOT, 0, 4), "b": GroupRecord(20, 1, SLOT, 0, 2)}
    assert shares.record(ticks(10)) == SharesRecord(20, {**groups, "c": GroupRecord(0, 2)})
    assert (shares.record(0).level, charges(shares)) == (8, {"a": 16, "b": 8, "c": 0})


def test_a_restored_record_raises_only_the_groups_that_did_not_wait_then():
    shares = shares_of("abcd", e=1, f=1)
    known = {"a": GroupRecord(5, 77), "b": GroupRecord(5), "c": GroupRecord(50), "e": GroupRecord(5)}
    shares.restore(SharesRecord(20, {**known, "idle": GroupRecord(60)}))
    assert charges(shares) == {"a": 5, "b": 20, "c": 50, "d": 20, "e": 5, "f": 0, "idle": 60}
    assert (shares.level, shares.group("a").since) == (20, 77)
    stop(shares, "e")
    assert "e" not in charges(shares)


@pytest.mark.parametrize(
    ("charge", "standing"), [(44, "behind"), (45, "even"), (135, "even"), (136, "ahead")]
)
def test_a_group_is_even_while_its_charge_is_within_15_seconds_of_mean_cost_of_the_level(charge, standing):
    shares = shares_of("b", a=3, b=3)
    shares.level, shares.group("a").charge, shares.group("b").charge = 90, charge, 90
    assert shares.standings([shares.group("a")], ticks(10)) == [standing]


def test_a_group_is_ahead_by_a_small_lead_if_the_costs_are_small():
    shares = shares_of("b", a=0.01)
    shares.advance(ticks(10))
    assert shares.standings(list(shares.groups.values()), ticks(10)) == ["ahead", "behind"]


@pytest.mark.parametrize(("waiting", "costs"), [("", {"a": 1, "b": 2}), ("a", {"a": 1})])
def test_no_group_is_ahead_or_behind_without_competition(waiting, costs):
    shares = shares_of(waiting, **costs)
    assert shares.standings(list(shares.groups.values()), 0) == [None] * len(costs)


@pytest.mark.parametrize(("used", "share"), [({"runs": 1, "cpu": 4}, 0.5), ({"gpu": 1}, 0), ({}, 0)])
def test_the_dominant_share_is_the_largest_fraction_of_an_offered_resource(used, share):
    assert dominant_share(used, Capacity({"runs": 4, "cpu": 8})) == share


def test_the_rank_is_the_key_then_the_charge_with_half_a_minute_of_cost_then_the_arrival():
    assert Group("a", "team-a", "py", key=1, charge=5, cost=2, since=7).rank == (1, 65, 7, "a")


def test_groups_stay_sorted_when_their_costs_and_charges_change():
    def names(largest=9):
        found = "".join(group.name for group in order.matching(lambda need: need.request["cpu"] <= largest))
        assert largest < 9 or found[:1] == getattr(order.first(), "name", "")
        return found

    order = GroupOrder()
    a, b, c = (
        Group(name, "team-a", "py", charge=charge) for name, charge in zip("abc", (0, 10, 50), strict=True)
    )
    for cpu, group in enumerate((a, b, c), 1):
        order.put(group, Need({"cpu": cpu}))
    assert names() == "abc"
    a.cost = b.cost = 1
    assert [order.rerank(group) for group in (a, b)] == [True, True]
    assert (names(), names(largest=1)) == ("abc", "a")
    a.charge = 40
    assert names() == "bca"
    b.cost = 0
    order.rerank(b)
    assert names() == "bca"
    for group, rest in ((a, "bc"), (b, "c"), (c, "")):
        order.remove(group)
        assert (order.rerank(group), names()) == (False, rest)


def test_a_runtime_without_groups_has_an_empty_record():
    assert shares_of().record(ticks(10)) == SharesRecord()
