"""Backfill, FairShare and FairQueue of release 0.2.0 work on this scheduler, and so does code built on them.

`plugins_of_0_2_0` has their sources as they were released. Never edit them.
"""

from collections import Counter

import pytest

from kruntimes_backfill import Backfill
from kruntimes_core import Capacity, hookimpl
from kruntimes_core.testing import Cluster, make_run
from kruntimes_fair_queue import FairQueue
from kruntimes_fair_share import FairShare
from tests.releases.plugins_of_0_2_0 import backfill, fair_queue, fair_share


class OwnBackfill(Backfill):
    @hookimpl
    def postfilter(self, run, hold, holds, candidates, now):
        return super().postfilter(run, hold, holds, candidates, now)


class OwnFairShare(FairShare):
    @hookimpl
    def group_key(self, group, used, capacity):
        return super().group_key(group, used, capacity)


class OwnFairQueue(FairQueue):
    @hookimpl
    def queue_key(self, run, now, last_of_runtime):
        return super().queue_key(run, now, last_of_runtime)


def holding(plugin, *pods, **arguments):
    """`large` needs a whole Pod, and half of each is in use for 100 s."""
    cluster = Cluster()
    cluster.enable(plugin, arguments={"afterSeconds": 0, **arguments})
    cluster.pods(*pods, runs=8, capacity={"cpu": 8})
    for pod in pods:
        cluster.running(f"on-{pod}", on=pod, request={"cpu": 4}, timeout=100)
    cluster.place("large", request={"cpu": 8})
    return cluster


def burst(cluster, tenant, runs, **labels):
    cluster.submit(*(f"{tenant}{number}" for number in range(runs)), labels={"tenant": tenant, **labels})


@pytest.mark.parametrize("plugin", [backfill.Backfill, OwnBackfill])
def test_a_pod_is_held_and_its_gap_is_filled(plugin):
    cluster = holding(plugin, "py-0")
    cluster.place("long", request={"cpu": 1}, timeout=101)
    cluster.place("short", request={"cpu": 1}, timeout=100)
    cluster.end("short", "on-py-0")
    cluster.end("large")
    assert cluster.placed == ["short", "large", "long"]


def test_the_former_backfill_counts_on_timeouts_alone():
    cluster = holding(backfill.Backfill, "py-0", giveUpSeconds=1)
    assert cluster.place("small", request={"cpu": 1}).reason == "RoomHeld"
    cluster.advance(200)
    assert cluster.holds == {"large": "py-0"}


def test_the_former_backfill_moves_its_hold_in_rounds():
    cluster, seen = holding(backfill.Backfill, "py-0", "py-1", giveUpSeconds=30), []
    for seconds in (129, 1, 29, 1, 59, 1):
        cluster.advance(seconds)
        seen.append(cluster.holds["large"])
    assert seen == ["py-0", "py-1", "py-1", "py-0", "py-0", "py-1"]


@pytest.mark.parametrize("plugin", [fair_share.FairShare, OwnFairShare])
def test_the_smaller_key_goes_first_within_the_limits(plugin):
    cluster = Cluster()
    cluster.enable(plugin, arguments={"weights": {"a": 3}, "limits": {"c": {"runs": 1}}})
    cluster.pods("py-0", runs=9)
    for tenant in "abc":
        burst(cluster, tenant, 9)
    assert Counter(name[0] for name in cluster.placed) == {"a": 6, "b": 2, "c": 1}


@pytest.mark.parametrize("plugin", [fair_queue.FairQueue, OwnFairQueue])
def test_tenants_take_turns_after_an_urgent_run(plugin):
    cluster = Cluster()
    cluster.enable(plugin)
    cluster.pods("py-0", runs=1)
    burst(cluster, "a", 9)
    for _ in range(4):
        cluster.end(cluster.placed[-1])
    burst(cluster, "b", 3)
    burst(cluster, "u", 1, priority="1")
    for _ in range(5):
        cluster.end(cluster.placed[-1])
    assert cluster.placed[5:] == ["u0", "a5", "b0", "a6", "b1"]


def test_the_three_former_plugins_work_together():
    cluster = holding(backfill.Backfill, "py-0")
    cluster.enable(fair_share.FairShare)
    cluster.enable(fair_queue.FairQueue)
    cluster.place("small", request={"cpu": 1})
    cluster.end("on-py-0")
    cluster.end("large")
    assert cluster.placed == ["large", "small"]


def test_the_hooks_can_be_called_with_their_former_keywords():
    now, run = Cluster().now, make_run(request={"cpu": 1})
    waiting = {"run": run, "hold": None, "holds": (), "candidates": (), "now": now}
    placed = {"run": run, "now": now, "last_of_runtime": 7}
    using = {"group": "a", "used": {"cpu": 2}, "capacity": Capacity({"cpu": 8})}

    def results(holds, queue, shares):
        return (
            holds(holds.Arguments()).postfilter(**waiting).retry_at,
            queue(queue.Arguments()).queue_key(**placed),
            shares(shares.Arguments(weights={"a": 2})).group_key(**using),
        )

    former = results(backfill.Backfill, fair_queue.FairQueue, fair_share.FairShare)
    assert results(Backfill, FairQueue, FairShare) == former
