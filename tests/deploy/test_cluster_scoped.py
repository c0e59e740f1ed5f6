"""With `clusterScoped: false`, the chart creates only objects in namespaces."""

from typing import Any

import pytest

from deployment.chart import ChartError, render

LOCAL = {"clusterScoped": False, "namespaces": ["team-a"], "guard": {"enabled": False}}


@pytest.mark.parametrize(
    "more",
    [
        {},
        {"rbac": {"pluginWatches": [{"resource": "configmaps", "namespace": "ops"}]}},
        {"rbac": {"create": False}, "namespaces": []},
    ],
    ids=str,
)
def test_every_object_has_a_namespace(more: dict[str, Any]) -> None:
    assert [one["kind"] for one in render(LOCAL | more).objects if "namespace" not in one["metadata"]] == []


@pytest.mark.parametrize(
    ("more", "message"),
    [
        ({"namespaces": []}, "namespaces: with clusterScoped: false"),
        ({"guard": {"enabled": True}}, "guard.enabled: not together with clusterScoped"),
        ({"rbac": {"aggregateClusterRoles": True}}, "rbac.aggregateClusterRoles: not together"),
        ({"rbac": {"pluginWatches": [{"resource": "nodes"}]}}, "no ClusterRole for nodes"),
    ],
)
def test_a_value_that_needs_a_cluster_scoped_object_is_refused(more: dict[str, Any], message: str) -> None:
    with pytest.raises(ChartError, match=message):
        render(LOCAL | more)
