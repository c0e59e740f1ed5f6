"""LabelFilter sends Runs to Pods by the labels of both."""

from typing import Any

import pytest

from kruntimes_core.testing import Cluster, InputError, PluginContract
from kruntimes_label_filter import LabelFilter

pytest_plugins = ["kruntimes_core.testing.fixtures"]

MISMATCH, OTHER_NODE, RESERVED = "PodLabelsMismatch", "NodeLabelsMismatch", "PodReserved"
ARGUMENTS: dict[str, Any] = {
    "rules": [
        {"pods": "!draining"},
        {"runs": "tier in (gold,silver)", "pods": "pool=fast", "exclusive": True},
        {"runs": "team=ops", "pods": "pool in (fast)", "exclusive": True},
        {"runs": "hasty", "pods": "pool=fast"},
    ],
    "matchLabelKeys": ["zone"],
}


@pytest.fixture(autouse=True)
def _pods(cluster: Cluster) -> None:
    cluster.enable("LabelFilter", arguments=ARGUMENTS)
    cluster.pods("fast", labels={"pool": "fast", "zone": "a"})
    cluster.pods("slow", labels={"zone": "b"})


@pytest.mark.parametrize(
    ("labels", "rejections"),
    [
        ({}, {"fast": RESERVED}),
        ({"tier": "gold"}, {"slow": MISMATCH}),
        ({"team": "ops"}, {"slow": MISMATCH}),
        ({"hasty": ""}, {"fast": RESERVED, "slow": MISMATCH}),
        ({"zone": "b"}, {"fast": MISMATCH}),
        ({"tier": "gold", "zone": "b"}, {"fast": MISMATCH, "slow": MISMATCH}),
    ],
)
def test_all_rules_apply(cluster: Cluster, labels: dict[str, str], rejections: dict[str, str]) -> None:
    assert cluster.place("a", labels=labels).rejections == rejections


def test_new_labels_of_a_pod_or_of_the_run_end_the_wait(cluster: Cluster) -> None:
    cluster.label_pod("slow", {"draining": "true"})
    cluster.submit("a", "b")
    assert cluster.waiting == ["a", "b"]
    cluster.label_run("a", {"tier": "silver"})
    assert cluster.run("a").pod == "fast"
    cluster.label_pod("slow", {"draining": None})
    assert cluster.run("b").pod == "slow"


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        ({"rules": [{"pods": "pool is fast"}]}, r"rules\[0\].pods: .*cannot read"),
        ({"rules": [{"runs": "a"}]}, r"rules\[0\]: .*needs pods, nodes or both"),
        ({"rules": [{"nodes": "gpu is a100"}]}, r"rules\[0\].nodes: .*cannot read"),
        ({"rules": [{"run": "a", "pods": "b"}]}, "did you mean runs"),
        ({"matchLabelKeys": ["zone=a"]}, "must be a label key"),
    ],
)
def test_invalid_arguments_are_refused_when_the_plugin_is_enabled(
    cluster: Cluster, arguments: dict[str, Any], said: str
) -> None:
    with pytest.raises(InputError, match=said):
        cluster.enable("LabelFilter", arguments=arguments)


NODE_RULES = {
    "rules": [
        {"runs": "gpu", "nodes": "gpu in (a100,h100)", "exclusive": True},
        {"runs": "careful", "pods": "zone=b", "nodes": "!spot"},
    ]
}


@pytest.fixture
def on_nodes(cluster: Cluster) -> Cluster:
    """`fast` and `slow` are on node-1, which has no labels."""
    cluster.enable("LabelFilter", arguments=NODE_RULES)
    cluster.node("node-1", {})
    cluster.node("large", {"gpu": "a100", "spot": "true"})
    cluster.pods("gpu", node="large", labels={"zone": "b"})
    cluster.pods("lost", node="gone", labels={"zone": "b"})
    cluster.pods("nowhere", node="", labels={"zone": "b"})
    return cluster


@pytest.mark.parametrize(
    ("labels", "rejections"),
    [
        ({}, {"gpu": RESERVED}),
        ({"gpu": ""}, {"fast": OTHER_NODE, "slow": OTHER_NODE}),
        ({"careful": ""}, {"fast": MISMATCH, "gpu": OTHER_NODE}),
    ],
)
def test_node_rules_reject_pods_by_the_labels_of_their_nodes(
    on_nodes: Cluster, labels: dict[str, str], rejections: dict[str, str]
) -> None:
    unknown = {"lost": "NodeNotSeen", "nowhere": "NodeUnknown"}
    assert on_nodes.place("a", labels=labels).rejections == rejections | unknown


def test_a_new_label_of_a_node_ends_the_wait(on_nodes: Cluster) -> None:
    on_nodes.node("large", {})
    on_nodes.submit("a", labels={"gpu": ""})
    assert on_nodes.waiting == ["a"]
    on_nodes.node("gone", {"gpu": "h100"})
    assert on_nodes.run("a").pod == "lost"


def test_only_what_the_rules_mention_is_watched() -> None:
    assert LabelFilter(LabelFilter.Arguments.model_validate(ARGUMENTS)).watches == {}
    (watch,) = LabelFilter(LabelFilter.Arguments.model_validate(NODE_RULES)).watches.values()
    assert watch.keep({"metadata": {"labels": {"spot": "", "os": "linux"}}}) == {"spot": ""}
    assert watch.keep({"metadata": {}}) == {}


class TestContract(PluginContract):
    plugin = "LabelFilter"
    arguments = ARGUMENTS | {"rules": [*ARGUMENTS["rules"], *NODE_RULES["rules"]]}
    host_api = "1.1"
    strict = True
