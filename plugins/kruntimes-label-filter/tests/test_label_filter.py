"""LabelFilter sends Runs to Pods by the labels of both."""

from typing import Any

import pytest

from kruntimes_core.testing import Cluster, InputError, PluginContract

pytest_plugins = ["kruntimes_core.testing.fixtures"]

MISMATCH, RESERVED = "PodLabelsMismatch", "PodReserved"
ARGUMENTS = {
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
        ({"rules": [{"runs": "a"}]}, r"rules\[0\].pods: is required"),
        ({"rules": [{"run": "a", "pods": "b"}]}, "did you mean runs"),
        ({"matchLabelKeys": ["zone=a"]}, "must be a label key"),
    ],
)
def test_a_mistake_is_refused_at_the_start(cluster: Cluster, arguments: dict[str, Any], said: str) -> None:
    with pytest.raises(InputError, match=said):
        cluster.enable("LabelFilter", arguments=arguments)


class TestContract(PluginContract):
    plugin = "LabelFilter"
    arguments = ARGUMENTS
    host_api = "1.0"
    strict = True
