"""Streams of Runs in virtual time: nobody starves, and tenants share time across a failover."""

import pytest

from kruntimes_core.testing.plugins import active_plugin
from tests.engine.scheduling_queue.holds_and_shares.schedulers import backfill, fair_share
from tests.engine.scheduling_queue.holds_and_shares.streams import Competition, runs


@pytest.mark.heavy
@pytest.mark.parametrize(
    "others", [(), ("FairShare",), ("FairShare", "FairQueue"), ("PrioritySort",)], ids=str
)
def test_a_large_run_starts_beside_a_stream_of_small_ones(others):
    # Small Runs use half of two Pods.
    arrivals = runs("a", range(90), 8, cpu=1) + runs("large", [20], 5, cpu=8)
    waits = []
    for names in (others, ("Backfill", *others)):
        competition = Competition(map(active_plugin, names), arrivals, pods=2, cpu=8)
        competition.advance(90)
        waits.append(competition.wait_of("large-0"))
    assert waits[0] is None
    assert 10 <= waits[1] <= 30


def backlog(
    weights,
    slots,
    seconds,
):
    """The first tenant has Runs of 1 s, all others of 60 s. Half-way, another scheduler takes over."""
    first, *others = weights
    most = slots * weights[first] / sum(weights.values()) + 1
    arrivals = [run for name in others for run in runs(name, [0] * (seconds * slots // 50), 60, cpu=1)]
    arrivals += runs(first, [0] * int(seconds * most), 1, cpu=1)
    competition = Competition([fair_share(weights=weights), backfill()], arrivals, runs=slots, cpu=slots)
    competition.advance(seconds / 2)
    competition.fail_over()
    competition.advance(seconds / 2)
    return competition.slots()


@pytest.mark.heavy
@pytest.mark.parametrize(("tenants", "slots"), [(2, 8), (2, 9), (9, 8)])
def test_tenants_of_equal_weight_get_equal_slot_time(tenants, slots):
    used = backlog({f"t{n}": 1 for n in range(tenants)}, slots, 400)
    assert [one / slots for one in used.values()] == pytest.approx([1 / tenants] * tenants, abs=0.05)


@pytest.mark.heavy
@pytest.mark.parametrize("weights", [(1, 3), (5, 2), (1, 100), (7, 2, 1)], ids=str)
def test_tenants_get_their_share_within_one_slot_for_any_weights(weights):
    named = {f"t{n}": weight for n, weight in enumerate(weights)}
    used = backlog(named, 9, 130)
    assert [used[name] for name in named] == pytest.approx([9 * w / sum(weights) for w in weights], abs=1)


@pytest.mark.heavy
@pytest.mark.parametrize("small", [{"cpu": 1}, {}], ids=["one cpu", "one slot"])
def test_holds_do_not_give_a_tenant_with_large_runs_more_than_its_share(small):
    arrivals = runs("a", [0] * 500, 3, **small) + runs("b", [0] * 50, 20, runs=2, cpu=2)
    competition = Competition([fair_share(), backfill()], arrivals, runs=8, cpu=8)
    competition.advance(200)
    used = competition.slots(since=40)
    assert (used["a"], 2 * used["b"]) == pytest.approx((4, 4), abs=1)


def test_a_tenant_whose_run_fits_no_pod_does_not_prevent_other_holds():
    arrivals = runs("stuck", [0], 1, gpu=1) + runs("a", range(90), 4, cpu=1) + runs("b", [0], 500, cpu=1)
    arrivals += [one._replace(name="large") for one in runs("b", [20], 5, cpu=7)]
    competition = Competition([fair_share(), backfill()], arrivals, cpu=8)
    competition.advance(90)
    assert competition.wait_of("large") < 10
