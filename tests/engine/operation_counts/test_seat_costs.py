"""What a limit costs, in lines of code, as more namespaces or classes wait."""

from random import Random

import pytest
from counting.effort import counted_lines

from kruntimes_core import Reject
from kruntimes_core.testing.plugins import active_plugin, fake_plugin
from tests.engine.busy.driver import BusyScheduler, with_supplied
from tests.engine.busy.rules import backfill

SEAT = {"licence": "solver"}
MANY = [20, pytest.param(200, marks=pytest.mark.heavy), pytest.param(1000, marks=pytest.mark.slow)]


def quota(**limits):
    return active_plugin("Quota", {"limits": {"licence": {"solver": limits}}})


def own_rule():
    def admit(state, cluster_usage):
        return Reject("NoSeat") if state and cluster_usage.of("licence", "solver") else None

    return fake_plugin(reasons=["NoSeat"], prefilter=lambda labels: "licence" in labels, admit=admit)


@pytest.mark.parametrize("namespaces", MANY)
@pytest.mark.parametrize("limit", [lambda: quota(runs=1), own_rule], ids=["Quota", "own admit"])
def test_a_seat_that_is_freed_while_planning_is_behind_costs_little_however_many_wait(limit, namespaces):
    def lines(count):
        scheduler = BusyScheduler(with_supplied(limit()), plan_seconds=0.002)
        scheduler.pool("burst", runs=99)
        scheduler.run("seated", pod="burst-0", labels=SEAT)
        names = [f"team-{number}" for number in Random(1).sample(range(count), count)]
        for name in names:
            scheduler.pool(name, namespace=name)
            scheduler.submit(name, namespace=name, labels=SEAT)
            scheduler.until_idle()
        # The first offer indexes the claims, which belongs to the cost of their arrival.
        scheduler.end("seated")
        scheduler.until_idle()
        for number in range(20):
            scheduler.submit(f"burst-{number}")
        scheduler.advance(0.022)
        assert scheduler.engine.arbiter._has_fallen_behind("default")
        with counted_lines() as counted:
            scheduler.end(names[0], names[0])
            scheduler.until_idle()
        assert scheduler.started("team") == names[:2]
        return counted()

    assert lines(namespaces) < 1.5 * lines(3)


@pytest.mark.parametrize("namespaces", MANY)
@pytest.mark.parametrize("holds", [False, True])
def test_a_limit_that_is_never_reached_adds_little_to_a_placement_beside_full_pods(namespaces, holds):
    def lines(*plugins):
        scheduler = BusyScheduler(with_supplied(*plugins, *[backfill()] * holds), plan_seconds=0)
        for name in (f"team-{number}" for number in range(namespaces)):
            scheduler.pool(name, namespace=name, runs=2)
            scheduler.run("running", namespace=name, pod=f"{name}-0", labels=SEAT)
            scheduler.submit(name, namespace=name, labels=SEAT, requests={"runs": 2})
        scheduler.pool("free", runs=9)
        scheduler.settle()
        assert len(list(scheduler.engine.holds.all())) == namespaces * holds
        with counted_lines() as counted:
            for number in range(5):
                scheduler.submit(f"new-{number}", labels=SEAT)
                scheduler.settle()
        assert len(scheduler.bound_at) == 5
        return counted()

    assert lines(quota(runs=10**6)) < 1.5 * lines()


@pytest.mark.heavy
@pytest.mark.parametrize("limit", [{"runs": 1}, {"memory": 1_500_000}], ids=["equal", "all different"])
def test_a_freed_seat_costs_little_however_many_classes_of_one_namespace_wait(limit):
    def lines(classes):
        scheduler = BusyScheduler(with_supplied(quota(**limit)), plan_seconds=0)
        scheduler.pool("a", runs=9)
        for number in range(classes):
            scheduler.submit(f"r{number}", labels=SEAT, requests={"memory": 1_000_000 + number})
        scheduler.settle()
        scheduler.end("r0")
        scheduler.settle()
        with counted_lines() as counted:
            scheduler.end("r1")
            scheduler.settle()
        assert list(scheduler.bound_at) == ["r0", "r1", "r2"]
        return counted()

    assert lines(1000) < 1.5 * lines(100)
