"""The conditions that kube-controller-manager's namespace controller sets on a terminating namespace.

The types and reasons are those of Kubernetes; `kubectl describe namespace` shows them.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from datetime import datetime

from kruntimes_core.lab.apiserver.errors import qualified
from kruntimes_core.lab.apiserver.kinds.strategy import Resource
from kruntimes_core.lab.apiserver.objects import metadata_of, status_of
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
        *_remains(remaining),
    ]
    conditions = [_since(before.get(one["type"], {}), one, now) for one in wanted]
    # Conditions that a client wrote itself are not ours to drop.
    ours = {one["type"] for one in conditions}
    others = [condition for kind, condition in before.items() if kind not in ours]
    return {**namespace, "status": {**status_of(namespace), "conditions": [*conditions, *others]}}


def _remains(remaining: Remaining) -> Iterable[ObjectDict]:
    """Yield the two conditions that count the remaining objects and their finalizers."""
    objects: Counter[str] = Counter()
    finalizers: Counter[str] = Counter()
    for resource, obj in remaining:
        objects[qualified(resource.group, resource.plural)] += 1
        finalizers.update(metadata_of(obj).get("finalizers", ()))
    yield _condition("NamespaceContentRemaining", "SomeResourcesRemain", _counted("objects", objects), "True")
    if finalizers:
        said = _counted("objects with finalizers", finalizers)
        yield _condition("NamespaceFinalizersRemaining", "SomeFinalizersRemain", said, "True")
    else:
        yield _condition("NamespaceFinalizersRemaining", "ContentHasNoFinalizers", "no finalizers remain")


def _counted(what: str, numbers: Mapping[str, int]) -> str:
    listed = ", ".join(f"{number} of {name}" for name, number in sorted(numbers.items()))
    return f"{what} remain: {listed}"


def _condition(kind: str, reason: str, message: str, status: str = "False") -> ObjectDict:
    return {"type": kind, "status": status, "reason": reason, "message": message}


def _since(before: ObjectDict, condition: ObjectDict, now: datetime) -> ObjectDict:
    """Return the former condition if nothing has changed, or else the new one with the current time."""
    same = all(before.get(name) == value for name, value in condition.items())
    return before if same else {**condition, "lastTransitionTime": format_time(now)}
