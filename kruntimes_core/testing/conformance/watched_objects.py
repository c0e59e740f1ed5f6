"""The objects with which the `keep` of a watch is checked: as a cluster has them, and as bare as they get."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from kruntimes_core.model.selectors import LabelSelector, LabelSet
from kruntimes_core.model.watch import CORE_WITH_NAMESPACE, Watch, source_of
from kruntimes_core.testing.builders import NAMESPACE, RUNTIME
from kruntimes_core.testing.objects import Object

_TIME, _LATER = "2026-01-02T03:04:05Z", "2026-01-02T03:09:05Z"
_READY = {"type": "Ready", "status": "True", "reason": "Ready", "message": "", "lastTransitionTime": _TIME}
_RESOURCES = {"cpu": "3920m", "memory": "15842304Ki", "ephemeral-storage": "95491281146", "pods": "110"}
_TAINTS = [
    {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"},
    {"key": "dedicated", "value": "batch", "effect": "PreferNoSchedule"},
]


class _Kind(NamedTuple):
    name: str
    bare: Object
    usual: Object
    labels: Mapping[str, str] = {}


_KINDS = {
    "nodes": _Kind(
        "Node",
        {"spec": {}, "status": {}},
        {
            "spec": {"podCIDR": "10.244.1.0/24", "unschedulable": True, "taints": _TAINTS},
            "status": {
                "capacity": _RESOURCES,
                "allocatable": _RESOURCES,
                "conditions": [_READY | {"lastHeartbeatTime": _TIME}],
                "addresses": [{"type": "Hostname", "address": "node-1"}],
                "nodeInfo": {
                    "architecture": "amd64",
                    "operatingSystem": "linux",
                    "kubeletVersion": "v1.34.0",
                },
                "images": [{"names": ["example.invalid/runtime:1"], "sizeBytes": 120_000_000}],
            },
        },
        {"kubernetes.io/os": "linux", "kubernetes.io/arch": "amd64", "topology.kubernetes.io/zone": "east"},
    ),
    "configmaps": _Kind("ConfigMap", {}, {"data": {"config.yaml": "a: 1\n"}}),
    "namespaces": _Kind("Namespace", {"spec": {}, "status": {}}, {"spec": {}, "status": {"phase": "Active"}}),
}
_RUN_SPEC = {"runtime": RUNTIME, "mode": {"task": {"entrypoint": "main"}}}
_RUN_STATUS = {"phase": "Running", "assignedPod": "py-0", "assignedPodUID": "uid-py-0", "startTime": _TIME}
_MEASURED = {"timestamp": _TIME, "window": "15s"}
_CONTAINERS = [{"name": "runtime", "usage": {"cpu": "1843920n", "memory": "20480Ki"}}]
_PARTLY_KNOWN = {
    "runs.kruntimes.io": _Kind(
        "Run", {"spec": _RUN_SPEC, "status": {}}, {"spec": _RUN_SPEC, "status": _RUN_STATUS}
    ),
    "pods.metrics.k8s.io": _Kind(
        "PodMetrics", _MEASURED | {"containers": []}, _MEASURED | {"containers": _CONTAINERS}
    ),
}
"""All have namespaces. A `keep` that misses a field of these gets only a warning."""


class Texts(dict[str, str]):
    """Labels, annotations or data. Its methods are written in Python, so the observer sees each lookup."""

    def get(self, key: str, default: Any = None) -> Any:
        """As that of a dict."""
        return super().get(key, default)

    def __getitem__(self, key: str) -> str:
        return super().__getitem__(key)

    def __contains__(self, key: object) -> bool:
        return super().__contains__(key)


class Sample(NamedTuple):
    """An object as JSON, and what is special about it. text: the value of all keys that are looked up."""

    about: str
    encoded: str
    text: str | None = None

    def decoded(self, *, later: bool = False) -> Object:
        """A new copy. later: after a heartbeat, which changes nothing else."""
        obj: Object = json.loads(self.encoded)
        metadata = obj["metadata"]
        for owner, name in ((metadata, "labels"), (metadata, "annotations"), (obj, "data")):
            with suppress(KeyError):
                owner[name] = Texts(owner[name])
        if later:
            metadata["resourceVersion"] = "2"
            for condition in obj.get("status", {}).get("conditions", ()):
                condition["lastHeartbeatTime"] = _LATER
        return obj


def has_known_fields(watch: Watch) -> bool:
    """Whether the samples have all fields that the objects of this resource must have."""
    return watch.resource in _KINDS


def is_namespaced(watch: Watch) -> bool:
    """Whether its objects are known to have a namespace."""
    return watch.namespace is not None or watch.resource in {*CORE_WITH_NAMESPACE, *_PARTLY_KNOWN}


def samples(watch: Watch, keys: Sequence[str], values: Sequence[str]) -> Iterator[Sample]:
    """Objects that the watch selects, the usual one first. keys: of labels, annotations and data."""
    empty: Object = {"spec": {}, "status": {}}
    kind = (_KINDS | _PARTLY_KNOWN).get(watch.resource) or _Kind(watch.kind or "Object", empty, empty)
    title = f"a {kind.name}" if has_known_fields(watch) else f"one of the {watch.resource}"
    usual = {"app.kubernetes.io/managed-by": "Helm", **kind.labels}
    variants: list[tuple[str, Object, dict[str, str], str | None]] = [
        (f"{title} as a cluster has it", kind.usual, usual, None),
        (f"{title} without labels, annotations or other optional fields", kind.bare, {}, None),
    ]
    for value in values if keys else ():
        texts = dict.fromkeys(keys, value)
        variants.append((f"{title} with {texts}", kind.usual, usual | texts, value))
    selector = LabelSelector.parse(watch.selector)
    for about, fields, texts, text in variants:
        labels = _selected(texts, selector)
        metadata = {"name": "node-1" if kind.name == "Node" else "x", "uid": "uid-x", "resourceVersion": "1"}
        metadata |= {"namespace": watch.namespace or NAMESPACE} if is_namespaced(watch) else {}
        optional = {name: one for name, one in (("labels", labels), ("annotations", texts)) if one}
        obj = fields | {
            "apiVersion": f"{source_of(watch).group}/{watch.version}".lstrip("/"),
            "kind": kind.name,
            "metadata": {**metadata, "creationTimestamp": _TIME, **optional},
        }
        if "data" in obj and text is not None:
            obj["data"] = obj["data"] | dict.fromkeys(keys, text)
        yield Sample(about, json.dumps(obj), text)


def _selected(labels: Mapping[str, str], selector: LabelSelector) -> dict[str, str]:
    """The labels, changed as little as the selector demands: `keep` may rely on it."""
    changed = dict(labels)
    for requirement in sorted(selector.requirements, key=repr):
        alone, key = LabelSelector([requirement]), requirement.key
        if not LabelSet(changed).satisfies(alone):
            changed.pop(key, None)
        if not LabelSet(changed).satisfies(alone):
            changed[key] = min(requirement.values, default="1")
    return changed
