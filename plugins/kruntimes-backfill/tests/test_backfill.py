"""Each rule of the README, on the real engine."""

from typing import Any

import pytest

from kruntimes_core.testing import Cluster, InputError, PluginContract, make_affinity, matching


def busy(*pods: str, **arguments: Any) -> Cluster:
    """Pods with 8 cpu, of which a Run that ends in 100 s at the latest uses 4."""
    cluster = Cluster()
    cluster.enable("Backfill", arguments={"afterSeconds": 0, **arguments})
    cluster.pods(*pods, runs=8, capacity={"cpu": 8})
    for pod in pods:
        cluster.running(f"on-{pod}", on=pod, request={"cpu": 4}, timeout=100)
    return cluster


def held(cluster: Cluster) -> list[str]:
    """The Pods that are closed to a new Run without a timeout."""
    name = f"probe-{len(cluster.placed)}-{cluster.now:%H%M%S}"
    rejections = cluster.place(name, request={"cpu": 1}).rejections
    cluster.end(name)
    return [pod for pod, reason in rejections.items() if reason == "RoomHeld"]


def test_a_later_run_waits_and_the_holder_gets_the_room() -> None:
    cluster = busy("py-0")
    cluster.place("large", request={"cpu": 8})
    small = cluster.place("small", request={"cpu": 1})
    assert (small.reason, small.rejections) == ("RoomHeld", {"py-0": "RoomHeld"})
    assert small.message.endswith("the free room is held for another run")
    cluster.end("on-py-0")
    cluster.end("large")
    assert cluster.placed == ["large", "small"]


@pytest.mark.parametrize(("timeout", "pod"), [(100, "py-0"), (101, None)])
def test_a_later_run_may_fill_the_gap_if_it_ends_by_the_start(timeout: int, pod: str | None) -> None:
    cluster = busy("py-0")
    cluster.place("large", request={"cpu": 8})
    assert cluster.place("short", request={"cpu": 4}, timeout=timeout).pod == pod


def test_later_runs_may_use_what_the_holder_leaves_but_only_once() -> None:
    cluster = busy("py-0")
    cluster.place("large", request={"cpu": 6})
    cluster.submit("a", "b", request={"cpu": 2})
    assert cluster.waiting == ["large", "b"]


def test_a_hold_comes_after_the_delay_without_any_other_change() -> None:
    cluster = busy("py-0", afterSeconds=10)
    cluster.place("large", request={"cpu": 8})
    cluster.advance(9)
    assert held(cluster) == []
    cluster.advance(1)
    assert held(cluster) == ["py-0"]


def test_the_pod_with_the_earliest_start_is_held() -> None:
    cluster = busy("py-0", "py-2")
    cluster.pods("py-1", "py-3", runs=8, capacity={"cpu": 8})
    cluster.running("no-timeout", on="py-1", request={"cpu": 1})
    cluster.running("sooner", on="py-3", request={"cpu": 7}, timeout=50)
    cluster.place("large", request={"cpu": 8})
    assert held(cluster) == ["py-3"]


def test_without_timeouts_the_pod_that_lacks_least_is_held() -> None:
    cluster = busy()
    cluster.pods("py-0", "py-1", runs=8, capacity={"cpu": 8})
    cluster.running("a", on="py-0", request={"cpu": 5})
    cluster.running("b", on="py-1", request={"cpu": 2})
    cluster.place("large", request={"cpu": 8})
    assert held(cluster) == ["py-1"]


@pytest.mark.parametrize("most", [1, 2])
def test_no_more_pods_are_held_than_allowed(most: int) -> None:
    cluster = busy("py-0", "py-1", "py-2", maxHolds=most)
    cluster.submit("a", "b", "c", request={"cpu": 8})
    assert held(cluster) == ["py-0", "py-1"][:most]


@pytest.mark.parametrize(
    "fields",
    [{"request": {"cpu": 9}}, {"request": {"cpu": 8}, "affinity": make_affinity(required=[matching(a="b")])}],
    ids=["never fits", "waits for a target"],
)
def test_a_run_that_room_does_not_help_holds_nothing(fields: dict[str, Any]) -> None:
    cluster = busy("py-0")
    cluster.place("large", **fields)
    assert held(cluster) == []


def test_a_hold_moves_on_when_its_start_is_long_past_and_stays_longer_in_each_round() -> None:
    cluster = busy("py-0", "py-1", giveUpSeconds=30)
    cluster.place("large", request={"cpu": 8})
    seen = []
    for seconds in (129, 1, 29, 1, 59, 1):
        cluster.advance(seconds)
        seen += held(cluster)
    assert seen == ["py-0", "py-1", "py-1", "py-0", "py-0", "py-1"]


def test_with_no_other_pod_the_hold_stays() -> None:
    cluster = busy("py-0", giveUpSeconds=1)
    cluster.place("large", request={"cpu": 8})
    cluster.advance(200)
    assert held(cluster) == ["py-0"]


@pytest.mark.parametrize(
    "arguments",
    [{"afterSeconds": -1}, {"afterSeconds": True}, {"maxHolds": 0}, {"giveUpSeconds": float("nan")}],
)
def test_bad_arguments_are_refused(arguments: dict[str, Any]) -> None:
    with pytest.raises(InputError, match=next(iter(arguments))):
        Cluster().enable("Backfill", arguments=arguments)


class TestContract(PluginContract):
    plugin = "Backfill"
    host_api = "1.1"
    strict = True
