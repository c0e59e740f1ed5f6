"""Each rule of the README, on the real engine."""

from collections import Counter
from typing import Any

import pytest

from kruntimes_core.testing import Cluster, InputError, PluginContract


def sharing(runs: int = 8, capacity: dict[str, Any] | None = None, **arguments: Any) -> Cluster:
    cluster = Cluster()
    cluster.enable("FairShare", arguments=arguments)
    cluster.pods("py-0", runs=runs, capacity=capacity)
    return cluster


def burst(cluster: Cluster, tenant: str, runs: int, **fields: Any) -> None:
    labels = {"tenant": tenant} if tenant != "-" else {}
    cluster.submit(*(f"{tenant}{number}" for number in range(runs)), labels=labels, **fields)


def placed(cluster: Cluster) -> dict[str, int]:
    return dict(Counter(name[0] for name in cluster.placed))


def test_capacity_is_shared_by_weight_and_runs_without_the_label_are_one_tenant() -> None:
    cluster = sharing(12, weights={"a": 3, "": 2})
    for tenant in "ab-":
        burst(cluster, tenant, 12)
    assert placed(cluster) == {"a": 6, "b": 2, "-": 4}


def test_between_equal_charges_a_freed_slot_goes_to_the_tenant_that_uses_least() -> None:
    cluster = sharing(4)
    burst(cluster, "a", 8)
    cluster.settle()
    burst(cluster, "b", 8)
    cluster.end("a0", "a1")
    cluster.end("a2")
    cluster.end("b0")
    assert cluster.placed[4:] == ["b0", "b1", "a4", "b2"]


def take_turns(cluster: Cluster, turns: int, **seconds: float) -> str:
    """The tenants that get the only slot next. seconds: how long the Runs of each take."""
    for _ in range(turns):
        running = cluster.placed[-1]
        cluster.advance(seconds[running[0]])
        cluster.end(running)
    return "".join(name[0] for name in cluster.placed[-turns:])


def test_a_single_slot_is_shared_by_weight_over_time() -> None:
    cluster = sharing(1, weights={"a": 4})
    for tenant in "ab":
        burst(cluster, tenant, 20)
    assert Counter(take_turns(cluster, 15, a=1, b=1)) == {"a": 12, "b": 3}


def test_tenants_share_time_and_not_the_number_of_starts() -> None:
    cluster = sharing(1)
    for tenant in "ab":
        burst(cluster, tenant, 20)
    assert Counter(take_turns(cluster, 15, a=1, b=4)) == {"a": 12, "b": 3}


def test_a_new_tenant_has_no_credit_for_the_time_before_it_came() -> None:
    cluster = sharing(1)
    burst(cluster, "a", 20)
    take_turns(cluster, 10, a=1)
    burst(cluster, "b", 10)
    assert Counter(take_turns(cluster, 6, a=1, b=1)) == {"a": 3, "b": 3}


def test_tenants_get_equal_shares_of_their_dominant_resources() -> None:
    cluster = sharing(100, {"cpu": 9, "memory": 18})
    burst(cluster, "a", 9, request={"cpu": 1, "memory": 4})
    burst(cluster, "b", 9, request={"cpu": 3, "memory": 1})
    assert placed(cluster) == {"a": 3, "b": 2}


@pytest.mark.parametrize(("resources", "small_runs"), [(None, 0), (["runs", "cpu", "not-offered"], 7)])
def test_using_the_only_gpu_starves_a_tenant_unless_resources_omits_the_gpu(
    resources: list[str] | None, small_runs: int
) -> None:
    cluster = sharing(100, {"cpu": 4, "gpu": 1}, resources=resources)
    cluster.place("gpu", labels={"tenant": "a"}, request={"gpu": 1})
    for tenant in "ba":
        burst(cluster, tenant, 20, request={"cpu": 4})
    assert take_turns(cluster, 14, a=10, b=10).count("a") == small_runs


def test_a_limit_applies_to_a_resource_that_does_not_count_for_shares() -> None:
    cluster = sharing(capacity={"gpu": 4}, resources=["runs"], limits={"a": {"gpu": 1}})
    burst(cluster, "a", 3, request={"gpu": 1})
    assert placed(cluster) == {"a": 1}


@pytest.mark.parametrize("resources", [[], "cpu", ["cpu,runs"], ["requests.cpu"]])
def test_a_list_of_resources_that_would_count_nothing_is_refused(resources: object) -> None:
    with pytest.raises(InputError, match="resources"):
        sharing(resources=resources)


def test_an_empty_list_of_resources_is_refused_in_plain_words() -> None:
    with pytest.raises(InputError, match="resources: must have at least one entry, not an empty list"):
        sharing(resources=[])


def test_a_tenant_whose_runs_do_not_fit_blocks_nobody() -> None:
    cluster = sharing(4)
    burst(cluster, "a", 2, request={"gpu": 1})
    burst(cluster, "b", 8)
    assert placed(cluster) == {"b": 4}


def test_a_limit_counts_all_runtimes_of_the_namespace_and_no_other() -> None:
    cluster = sharing(capacity={"memory": "8Gi"}, limits={"a": {"memory": "3Gi"}})
    cluster.pods("js-0", capacity={"memory": "8Gi"}, runtime="js")
    cluster.pods("far-0", capacity={"memory": "8Gi"}, namespace="far")
    fields: dict[str, Any] = {"labels": {"tenant": "a"}, "request": {"memory": "2Gi"}}
    cluster.place("far", namespace="far", **fields)
    cluster.place("js", runtime="js", **fields)
    assert cluster.place("py", **fields).reason == "LimitReached"
    cluster.end("js")
    assert cluster.placed == ["far", "js", "py"]


def test_a_limit_applies_in_a_burst_and_only_for_its_tenant() -> None:
    cluster = sharing(limits={"a": {"runs": 2}, "": {"runs": 1}})
    for tenant in "a-b":
        burst(cluster, tenant, 8)
    assert placed(cluster) == {"a": 2, "-": 1, "b": 5}


def test_a_run_larger_than_its_limit_waits_with_the_reason_larger_than_limit() -> None:
    cluster = sharing(limits={"a": {"runs": 1}})
    run = cluster.place("large", labels={"tenant": "a"}, request={"runs": 2})
    assert (run.phase, run.reason) == ("Pending", "LargerThanLimit")


@pytest.mark.parametrize(
    "arguments",
    [{"weights": {"a": 0}}, {"limits": {"a": {"cpu": "500m"}}}, {"limits": {"a": 3}}, {"tenantLabel": "a b"}],
)
def test_bad_arguments_are_refused(arguments: dict[str, Any]) -> None:
    with pytest.raises(InputError, match=next(iter(arguments))):
        Cluster().enable("FairShare", arguments=arguments)


@pytest.mark.parametrize("name", ["nvidia.com/gpu", "x" * 55])
def test_a_share_of_a_resource_that_no_pod_can_advertise_is_refused(name: str) -> None:
    sharing(resources=["gpu", "x" * 54])
    with pytest.raises(InputError, match=f"resources: no Pod can advertise '{name}'"):
        sharing(resources=["runs", name])


@pytest.mark.parametrize("name", ["nvidia.com/gpu", "x" * 55])
def test_a_limit_on_a_resource_that_no_pod_can_advertise_is_refused(name: str) -> None:
    with pytest.raises(InputError, match=f"no Pod can advertise '{name}'"):
        sharing(limits={"a": {name: 1}})


@pytest.mark.parametrize("name", ["requests.nvidia.com/gpu", "limits.nvidia.com/gpu"])
def test_a_resource_name_in_the_style_of_a_resource_quota_is_refused(name: str) -> None:
    with pytest.raises(InputError, match=r"write 'gpu', without the prefix .* without the vendor"):
        Cluster().enable("FairShare", arguments={"limits": {"a": {name: 1}}})


class TestContract(PluginContract):
    plugin = "FairShare"
    host_api = "1.7"
    strict = True
