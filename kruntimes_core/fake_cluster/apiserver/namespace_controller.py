"""The conditions that kube-controller-manager's namespace controller sets on a terminating namespace.

The types and reasons are those of Kubernetes; `kubectl describe namespace` shows them.
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from datetime import datetime

from kruntimes_core.fake_cluster.apiserver.errors import qualified
from kruntimes_core.fake_cluster.apiserver.kinds.strategy import Resource
from kruntimes_core.fake_cluster.apiserver.objects import metadata_of, status_of
from kruntimes_core.model.fields import ObjectDict
from kruntimes_core.model.times import format_time

Remaining = Iterable[tuple[Resource, ObjectDict]]
"""The objects that are still in a namespace, each with its resource."""


def waiting(namespace: ObjectDict, remaining: Remaining, now: datetime) -> ObjectDict:
    """Return the namespace with conditions that say what its deletion waits for.

    An unchanged condition keeps its `lastTransitionTime`.
    """
    before = {condition.get("type"): condition for condition in status_of(namespace).get("conditions", ())}
    wanted = [
        _condition("NamespaceDeletionDiscoveryFailure", "ResourcesDiscovered", "all resources are known"),
        _condition(
            "NamespaceDeletionGroupVersionParsingFailure", "ParsedGroupVersions", "all versions are known"
        ),
        _condition("NamespaceDeletionContentFailure", "ContentDeleted", "all objects are deleted or marked"),
        *_remaining_conditions(remaining),
    ]
    conditions = [
        _with_transition_time(before.get(condition["type"], {}), condition, now) for condition in wanted
    ]
    # Conditions that a client wrote itself are not ours to drop.
    managed_types = {condition["type"] for condition in conditions}
    others = [condition for kind, condition in before.items() if kind not in managed_types]
    return {**namespace, "status": {**status_of(namespace), "conditions": [*conditions, *others]}}


def _remaining_conditions(remaining: Remaining) -> Iterable[ObjectDict]:
    """Yield the two conditions that count the remaining objects and their finalizers."""
    objects: Counter[str] = Counter()
    finalizers: Counter[str] = Counter()
    for resource, obj in remaining:
        objects[qualified(resource.group, resource.plural)] += 1
        finalizers.update(metadata_of(obj).get("finalizers", ()))
    yield _condition(
        "NamespaceContentRemaining", "SomeResourcesRemain", _describe_counts("objects", objects), "True"
    )
    if finalizers:
        message = _describe_counts("objects with finalizers", finalizers)
        yield _condition("NamespaceFinalizersRemaining", "SomeFinalizersRemain", message, "True")
    else:
        yield _condition("NamespaceFinalizersRemaining", "ContentHasNoFinalizers", "no finalizers remain")


def _describe_counts(what: str, counts: Mapping[str, int]) -> str:
    listed = ", ".join(f"{number} of {name}" for name, number in sorted(counts.items()))
    return f"{what} remain: {listed}"


def _condition(kind: str, reason: str, message: str, status: str = "False") -> ObjectDict:
    return {"type": kind, "status": status, "reason": reason, "message": message}


def _with_transition_time(before: ObjectDict, condition: ObjectDict, now: datetime) -> ObjectDict:
    """Return the former condition if nothing has changed, or else the new one with the current time."""
    same = all(before.get(name) == value for name, value in condition.items())
    return before if same else {**condition, "lastTransitionTime": format_time(now)}
