"""Derives the smallest RBAC rules that let a scheduler list and watch what its plugins watch."""

from collections.abc import Iterable
from itertools import groupby
from typing import Any, NamedTuple

from kruntimes_core.model.watch import Source

_RBAC = "rbac.authorization.k8s.io"


class Grant(NamedTuple):
    """The verbs on one resource. RBAC knows neither versions nor selectors."""

    namespace: str
    """The namespace, or an empty string for all namespaces."""
    group: str
    resource: str
    verbs: tuple[str, ...]


def grants_for(sources: Iterable[Source]) -> list[Grant]:
    """Return the grants that the sources need, sorted and without duplicates.

    A grant for one namespace is left out if the same grant is needed for all namespaces.
    """
    grants = {Grant(source.namespace or "", source.group, source.plural, source.verbs) for source in sources}
    return sorted(
        grant for grant in grants if not grant.namespace or grant._replace(namespace="") not in grants
    )


def chart_values(grants: Iterable[Grant]) -> dict[str, Any]:
    """Return a file of values for the chart, which derives the verbs as `Source.verbs` does."""
    watches = [
        {"apiGroup": group, "resource": resource} | ({"namespace": namespace} if namespace else {})
        for namespace, group, resource, _ in grants
    ]
    return {"rbac": {"pluginWatches": watches}}


def manifests(grants: Iterable[Grant], account_namespace: str, account: str) -> dict[str, Any]:
    """Return a `List` of roles, and of their bindings to a ServiceAccount."""
    # Accounts of two namespaces may have one name, and must not replace each other's bindings.
    name = f"{account_namespace}:{account}:plugins"
    items = []
    for namespace, granted in groupby(sorted(grants), key=lambda grant: grant.namespace):
        kind = "Role" if namespace else "ClusterRole"
        metadata = {"name": name} | ({"namespace": namespace} if namespace else {})
        rules = [
            {"apiGroups": [grant.group], "resources": [grant.resource], "verbs": list(grant.verbs)}
            for grant in granted
        ]
        items += [
            {"apiVersion": f"{_RBAC}/v1", "kind": kind, "metadata": metadata, "rules": rules},
            {
                "apiVersion": f"{_RBAC}/v1",
                "kind": f"{kind}Binding",
                "metadata": dict(metadata),
                "roleRef": {"apiGroup": _RBAC, "kind": kind, "name": name},
                "subjects": [{"kind": "ServiceAccount", "name": account, "namespace": account_namespace}],
            },
        ]
    return {"apiVersion": "v1", "kind": "List", "items": items}
