"""A stand-in for the metrics API. Nothing is measured: it has the objects that the user applies."""

from kruntimes_core.fake_cluster.apiserver.server import ApiServer
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.planner.watched_input import declared_watches

_GROUP = "metrics.k8s.io"
_RESOURCES = (("pods", "PodMetrics", "Namespaced"), ("nodes", "NodeMetrics", "Cluster"))
_SCHEMA = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}


def serve_metrics(api: ApiServer, profiles: Profiles) -> None:
    """Serve the resources that plugins watch, because their profiles would place no Run without them."""
    watched = {declared.watch.resource for declared in declared_watches(profiles)}
    for plural, kind, scope in _RESOURCES:
        name = f"{plural}.{_GROUP}"
        if name in watched:
            version = {"name": "v1beta1", "served": True, "storage": True, "schema": _SCHEMA}
            spec = {"group": _GROUP, "scope": scope, "names": {"plural": plural, "kind": kind}}
            definition = {"metadata": {"name": name}, "spec": {**spec, "versions": [version]}}
            api.create(api.resources.named("customresourcedefinitions"), None, definition)
