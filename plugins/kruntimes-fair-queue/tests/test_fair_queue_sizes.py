"""Runs of different sizes: small ones overtake large ones, and some never fit."""

from typing import Any

import pytest

from kruntimes_core.testing import Cluster


def submit(cluster: Cluster, name: str, runs: int, cpu: int, tenant: str = "a", priority: int = 0) -> None:
    labels = {"tenant": tenant, "priority": str(priority)}
    cluster.submit(*(f"{name}{number}" for number in range(runs)), labels=labels, request={"cpu": cpu})
    cluster.settle()


def with_a_gap(*plugins: str, **arguments: Any) -> Cluster:
    """`x` uses 3 of the 4 cpu, and 60 Runs of 3 cpu wait."""
    cluster = Cluster()
    cluster.enable("FairQueue", arguments=arguments)
    for plugin in plugins:
        cluster.enable(plugin)
    cluster.pods("py-0", runs=8, capacity={"cpu": 4})
    cluster.place("x", request={"cpu": 3}, labels={"tenant": "x"})
    submit(cluster, "large", 60, cpu=3)
    return cluster


def fill_the_gap(cluster: Cluster, runs: int = 1) -> None:
    submit(cluster, "small", runs, cpu=1)
    for number in range(runs):
        cluster.end(f"small{number}")


def turns(cluster: Cluster, number: int, running: str | None = None) -> str:
    """The first letters of the Runs that are placed next, if each ends at once."""
    for _ in range(number):
        cluster.end(running or cluster.placed[-1])
        running = None
    return "".join(name[0] for name in cluster.placed[-number:])


@pytest.mark.parametrize("small_runs", [1, 70])
def test_an_urgent_run_goes_first_after_later_runs_have_filled_a_gap(small_runs: int) -> None:
    cluster = with_a_gap()
    fill_the_gap(cluster, small_runs)
    submit(cluster, "urgent", 1, cpu=2, priority=1)
    assert turns(cluster, 2, "x") == "ul"


def test_an_urgent_run_goes_first_after_a_run_without_a_priority_has_filled_a_gap() -> None:
    cluster = with_a_gap()
    cluster.place("small", request={"cpu": 1}, labels={"tenant": "a"})
    cluster.end("small")
    submit(cluster, "urgent", 1, cpu=2, priority=1)
    assert turns(cluster, 2, "x") == "ul"


def test_with_fair_share_an_urgent_run_goes_first_after_a_later_run_has_filled_a_gap() -> None:
    cluster = with_a_gap("FairShare")
    fill_the_gap(cluster)
    submit(cluster, "urgent", 1, cpu=2, priority=1)
    assert turns(cluster, 2, "x") == "ul"


def test_new_runs_take_turns_with_the_overtaken_ones_that_still_wait() -> None:
    cluster = with_a_gap(priorityFactor=3)
    fill_the_gap(cluster)
    assert turns(cluster, 20, "x") == "l" * 20
    submit(cluster, "urgent", 9, cpu=3, priority=1)
    submit(cluster, "b", 9, cpu=3, tenant="b")
    assert turns(cluster, 10) == "uulubuulub"


def test_overtaken_runs_still_age() -> None:
    cluster = with_a_gap(agingSeconds=10)
    fill_the_gap(cluster)
    cluster.advance(10)
    submit(cluster, "urgent", 1, cpu=2, priority=1)
    assert turns(cluster, 61, "x") == "l" * 60 + "u"


def test_an_urgent_run_may_use_a_held_pod_after_a_later_run_was_backfilled() -> None:
    cluster = Cluster()
    cluster.enable("FairQueue")
    cluster.enable("Backfill", arguments={"afterSeconds": 0})
    cluster.pods("py-0", runs=8, capacity={"cpu": 8})
    cluster.running("x", on="py-0", request={"cpu": 4}, timeout=100)
    cluster.place("large", request={"cpu": 8})
    cluster.place("short", request={"cpu": 1}, timeout=5)
    cluster.place("urgent", request={"cpu": 1}, timeout=500, labels={"priority": "1"})
    assert cluster.placed == ["short", "urgent"]


@pytest.mark.parametrize(
    ("tenant", "runs", "cpu", "order"),
    [
        pytest.param("a", 5, 80, "ababab", id="its own Runs never fit"),
        pytest.param("c", 5, 4, "ababab", id="the Runs of a third tenant are overtaken"),
        pytest.param("a", 2, 4, "bbabab", id="one turn for each of its own overtaken Runs"),
    ],
)
def test_a_new_tenant_alternates_with_a_busy_one_although_overtaken_runs_still_wait(
    tenant: str, runs: int, cpu: int, order: str
) -> None:
    cluster = Cluster()
    cluster.enable("FairQueue")
    cluster.pods("py-0", runs=2, capacity={"cpu": 4})
    cluster.running("x", on="py-0", request={"cpu": 1})
    submit(cluster, "left", runs, cpu, tenant)
    submit(cluster, "a", 40, cpu=1)
    turns(cluster, 20)
    submit(cluster, "b", 10, cpu=1, tenant="b")
    assert turns(cluster, 6) == order


@pytest.mark.parametrize(
    ("priority", "order"),
    [
        pytest.param(0, "l" * 20 + "u", id="another flow"),
        pytest.param(1, "u" + "l" * 20, id="the flow of the burst"),
    ],
)
def test_a_burst_keeps_the_turns_that_it_misses_to_another_flow(priority: int, order: str) -> None:
    cluster = Cluster()
    cluster.enable("FairQueue")
    cluster.enable("FairShare")
    cluster.pods("py-0", runs=8, capacity={"cpu": 4})
    cluster.running("x", on="py-0", request={"cpu": 3})
    submit(cluster, "large", 20, cpu=3, priority=1)
    submit(cluster, "small", 2, cpu=1, priority=priority)
    cluster.end("small0")
    cluster.end("small1")
    submit(cluster, "urgent", 1, cpu=3, priority=3)
    assert turns(cluster, 21, "x") == order
