"""Which Runs a limit applies to, which Runs count against it, and what a tenant's use costs."""

from itertools import product
from typing import Any

import pytest

from kruntimes_core import Capacity, LabelSet
from kruntimes_core.testing import Cluster
from kruntimes_fair_share import FairShare

WITHOUT_TENANT = [{}, {"tenant": ""}, {"app": "db"}, {"tenant": "", "app": "db"}]


def limited(**arguments: Any) -> Cluster:
    cluster = Cluster()
    cluster.enable("FairShare", arguments=arguments)
    cluster.pods("py-0", runs=8, capacity={"cpu": 8})
    return cluster


def fair_share(**arguments: Any) -> FairShare:
    return FairShare(FairShare.Arguments(**arguments))


@pytest.mark.parametrize(("first", "second"), list(product(WITHOUT_TENANT, repeat=2)), ids=str)
def test_an_empty_tenant_and_a_missing_one_share_one_limit(
    first: dict[str, str], second: dict[str, str]
) -> None:
    cluster = limited(limits={"": {"runs": 1}})
    cluster.place("of-a-tenant", labels={"tenant": "a"})
    assert cluster.place("first", labels=first).pod == "py-0"
    assert cluster.place("second", labels=second).reason == "LimitReached"
    cluster.end("first")
    assert cluster.placed == ["of-a-tenant", "first", "second"]


def test_a_run_with_an_empty_tenant_that_was_active_before_counts_against_the_limit() -> None:
    cluster = limited(limits={"": {"runs": 2}})
    cluster.running("active", on="py-0", labels={"tenant": ""})
    cluster.submit("a", "b", "c", labels={"tenant": ""})
    assert cluster.waiting == ["b", "c"]


def test_an_empty_tenant_and_a_missing_one_have_one_share() -> None:
    cluster = limited(weights={"": 3})
    cluster.running("empty-0", "empty-1", on="py-0", labels={"tenant": ""})
    cluster.running("missing", on="py-0")
    cluster.submit(*(f"empty-{number}" for number in range(2, 8)), labels={"tenant": ""})
    cluster.submit(*(f"a-{number}" for number in range(8)), labels={"tenant": "a"})
    assert sum(name.startswith("a-") for name in cluster.placed) == 2


def test_each_limit_of_a_tenant_counts_only_its_own_resource() -> None:
    cluster = limited(tenantLabel="team", limits={"a": {"runs": 3, "cpu": 2}})
    labels = {"team": "a", "tenant": "b"}
    cluster.place("without-cpu", labels=labels)
    assert cluster.place("all-cpu", labels=labels, request={"cpu": 2}).pod == "py-0"
    assert cluster.place("more-cpu", labels=labels, request={"cpu": 1}).reason == "LimitReached"
    assert cluster.place("last-slot", labels=labels).pod == "py-0"
    assert cluster.place("more-slots", labels=labels).reason == "LimitReached"


@pytest.mark.parametrize(
    ("tenant", "used", "capacity", "cost"),
    [
        ("a", {"runs": 1, "cpu": 4}, {"runs": 8, "cpu": 8}, 0.125),
        ("other", {"runs": 1, "cpu": 4}, {"runs": 8, "cpu": 8}, 0.5),
        ("other", {"runs": 1}, {"runs": 8, "gpu": 1}, 0.125),
        ("other", {"runs": 1}, {}, 0),
    ],
)
def test_the_cost_is_the_dominant_share_divided_by_the_weight(
    tenant: str, used: dict[str, int], capacity: dict[str, int], cost: float
) -> None:
    assert fair_share(weights={"a": 4}).group_cost(tenant, used, Capacity(capacity)) == cost


def test_the_star_gives_each_unlisted_tenant_a_limit_of_its_own() -> None:
    cluster = limited(limits={"*": {"runs": 1}, "ml": {"runs": 2}})
    for tenant in ("a", "b", "ml", ""):
        cluster.submit(*(f"of-{tenant}-{number}" for number in range(3)), labels={"tenant": tenant})
    assert sorted(cluster.waiting) == ["of-a-1", "of-a-2", "of-b-1", "of-b-2", "of-ml-2"]


@pytest.mark.parametrize("arguments", [{"limits": {"team-*": {"runs": 1}}}, {"weights": {"*": 2}}], ids=str)
def test_a_tenant_that_is_not_a_valid_label_value_is_refused(arguments: dict[str, Any]) -> None:
    with pytest.raises(ValueError, match="is no label value"):
        fair_share(**arguments)


def test_each_argument_declares_the_runs_that_it_applies_to() -> None:
    def concerned(plugin: Any) -> dict[str, list[str]]:
        runs = {"a": LabelSet({"tenant": "a"}), "b": LabelSet({"tenant": "b"}), "none": LabelSet()}
        return {
            argument: [name for name, labels in runs.items() if subject["runs"].matches(labels)]
            for argument, subject in plugin.applies_to.items()
        }

    assert concerned(fair_share(weights={"a": 2, "": 2}, limits={"b": {"cpu": 1}})) == {
        "tenantLabel": ["a", "b"],
        "weights.a": ["a"],
        'weights.""': ["none"],
        "limits.b.cpu": ["b"],
    }
    assert concerned(fair_share(limits={"": {"cpu": 1}})) == {'limits."".cpu': ["none"]}
