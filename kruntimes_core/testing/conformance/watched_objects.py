"""Builds the objects with which the `keep` of a watch is checked, with and without optional fields."""

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from kruntimes_core.model.encode import omit_empty
from kruntimes_core.model.fields import ObjectDict
from kruntimes_core.model.metadata import RETIRED, RETIRED_AT, UNSCHEDULABLE, is_retired
from kruntimes_core.model.pod import RUNTIME_LABEL
from kruntimes_core.model.selectors import LabelSelector, LabelSet
from kruntimes_core.model.watch import CORE_WITH_NAMESPACE, Watch, source_of
from kruntimes_core.testing.builders import NAMESPACE, NOW
from kruntimes_core.testing.conformance.platform_samples import pod_samples, run_samples
from kruntimes_core.testing.objects import time_text
from kruntimes_core.testing.platform_objects import node_status

_TIME = time_text(NOW)
_LATER = "2026-01-02T03:09:05Z"
_RUNS = "runs.kruntimes.io"
_PODS = "pods"
_USUAL_LABELS = {"app.kubernetes.io/managed-by": "Helm"}
_TAINTS = [
    {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"},
    {"key": "dedicated", "value": "batch", "effect": "PreferNoSchedule"},
]


class _Kind(NamedTuple):
    """A kind of object, with the fields that a bare one has and the fields and labels of a usual one."""

    name: str
    bare: ObjectDict
    usual: ObjectDict
    labels: Mapping[str, str] = {}


_KINDS = {
    "nodes": _Kind(
        "Node",
        {"spec": {}, "status": {}},
        {
            "spec": {"podCIDR": "10.244.1.0/24", "unschedulable": True, "taints": _TAINTS},
            "status": node_status("node-1", NOW),
        },
        {"kubernetes.io/os": "linux", "kubernetes.io/arch": "amd64", "topology.kubernetes.io/zone": "east"},
    ),
    "configmaps": _Kind("ConfigMap", {}, {"data": {"config.yaml": "a: 1\n"}}),
    "namespaces": _Kind("Namespace", {"spec": {}, "status": {}}, {"spec": {}, "status": {"phase": "Active"}}),
}
_MEASURED = {"timestamp": _TIME, "window": "15s"}
_CONTAINERS = [{"name": "runtime", "usage": {"cpu": "1843920n", "memory": "20480Ki"}}]
_PARTLY_KNOWN = {
    "pods.metrics.k8s.io": _Kind(
        "PodMetrics", _MEASURED | {"containers": []}, _MEASURED | {"containers": _CONTAINERS}
    ),
}
"""These resources all have namespaces. A `keep` that misses one of their fields gets only a warning."""
_OTHER_POD = {
    "kind": "Pod",
    "spec": {"containers": [{"name": "main", "image": "example.invalid/other", "resources": {}}]},
    "status": {"phase": "Pending"},
}


class Texts(dict[str, str]):
    """Labels, annotations or data. Its methods are written in Python, so the observer sees each lookup."""

    def get(self, key: str, default: Any = None) -> Any:
        """Look up a key as `dict.get` does."""
        return super().get(key, default)

    def __getitem__(self, key: str) -> str:
        return super().__getitem__(key)

    def __contains__(self, key: object) -> bool:
        return super().__contains__(key)


class Sample(NamedTuple):
    """An object as JSON, with its description. `text` is its value for all keys that the plugin looks up."""

    about: str
    encoded: str
    text: str | None = None

    def decoded(self, *, later: bool = False) -> ObjectDict:
        """Decode a new copy of the object. With `later`, it has had a heartbeat and no other change."""
        obj: ObjectDict = json.loads(self.encoded)
        metadata = obj["metadata"]
        for owner, name in ((metadata, "labels"), (metadata, "annotations"), (obj, "data")):
            with suppress(KeyError):
                owner[name] = Texts(owner[name])
        if later:
            metadata["resourceVersion"] = "2"
            for condition in obj.get("status", {}).get("conditions", ()):
                condition |= {
                    key: _LATER for key in ("lastHeartbeatTime", "lastProbeTime") if condition.get(key)
                }
        return obj


def has_known_fields(watch: Watch) -> bool:
    """Return whether the samples have all fields that the objects of this resource must have."""
    return watch.resource in {*_KINDS, _RUNS}


def is_namespaced(watch: Watch) -> bool:
    """Return whether the objects of the watch are known to have a namespace."""
    return watch.namespace is not None or watch.resource in {*CORE_WITH_NAMESPACE, *_PARTLY_KNOWN, _RUNS}


def samples(watch: Watch, keys: Sequence[str], values: Sequence[str]) -> Iterator[Sample]:
    """Yield objects that the watch selects, the usual one first.

    For each of the `values`, further objects have it under all `keys` in their labels, annotations and data.
    """
    selector = LabelSelector.parse(watch.selector)
    plain, usual = _objects(watch, selector)
    for about, obj in plain.items():
        yield _sample(watch, selector, about, obj)
    if keys:
        for value in values:
            texts = dict.fromkeys(keys, value)
            for about, obj in usual.items():
                data = {"data": obj["data"] | texts} if "data" in obj else {}
                sample = _sample(watch, selector, f"{about} with {texts}", _with_texts(obj, texts) | data)
                yield sample._replace(text=value)


def _with_texts(obj: ObjectDict, texts: dict[str, str]) -> ObjectDict:
    """Return a copy of the object with `texts` added to both its labels and its annotations."""
    metadata = obj.get("metadata", {})
    if obj["kind"] == "Pod":
        # The guard writes its marks together with the owner, and a `keep` may rely on that.
        guard_keys = {RETIRED, RETIRED_AT}
        if is_retired(metadata["labels"]):
            guard_keys.add(UNSCHEDULABLE)
        texts = {key: value for key, value in texts.items() if key not in guard_keys}
    marked = {name: metadata.get(name, {}) | texts for name in ("labels", "annotations")}
    return obj | {"metadata": metadata | marked}


def _objects(watch: Watch, selector: LabelSelector) -> tuple[dict[str, ObjectDict], dict[str, ObjectDict]]:
    """Return the objects to try as they are, and those to try with the plugin's keys, by description."""
    if watch.resource == _RUNS:
        runs = run_samples()
        # The observer sees a lookup only in labels and annotations that exist.
        labelled = {f"{about}, with a label": _with_texts(run, _USUAL_LABELS) for about, run in runs.items()}
        return runs | labelled, {f"{about},": run for about, run in runs.items()}
    if watch.resource == _PODS:
        # Only the label tells a retired Pod from the others, so `_selected` must not add or remove it.
        by_retirement = LabelSelector(
            [requirement for requirement in selector.requirements if requirement.key == RETIRED]
        )
        pods = {
            about: pod
            for about, pod in pod_samples().items()
            if LabelSet(pod["metadata"]["labels"]).satisfies(by_retirement)
        }
        only_runtimes = any(
            requirement.key in (RUNTIME_LABEL, "app") for requirement in selector.requirements
        )
        only_runtimes |= not LabelSet().satisfies(by_retirement)
        others = {} if only_runtimes else {"a Pod of no Runtime, without optional fields": _OTHER_POD}
        return pods | others, {f"{about},": pod for about, pod in pods.items()}
    empty: ObjectDict = {"spec": {}, "status": {}}
    kind = (_KINDS | _PARTLY_KNOWN).get(watch.resource) or _Kind(watch.kind or "Object", empty, empty)
    title = f"a {kind.name}" if has_known_fields(watch) else f"one of the {watch.resource}"
    usual = _with_texts(kind.usual | {"kind": kind.name}, {**_USUAL_LABELS, **kind.labels})
    bare = kind.bare | {"kind": kind.name}
    plain = {
        f"{title} as a cluster has it": usual,
        f"{title} without labels, annotations or other optional fields": bare,
    }
    return plain, {title: usual}


def _sample(watch: Watch, selector: LabelSelector, about: str, obj: ObjectDict) -> Sample:
    """Complete the object's metadata so that the watch selects it, and encode it as a sample."""
    name = "node-1" if obj["kind"] == "Node" else "x"
    metadata = {"name": name, "uid": "uid-x", "resourceVersion": "1", "creationTimestamp": _TIME}
    metadata |= obj.get("metadata", {})
    if is_namespaced(watch):
        metadata["namespace"] = watch.namespace or NAMESPACE
    labels = _selected(obj.get("metadata", {}).get("labels", {}), selector)
    version = f"{source_of(watch).group}/{watch.version}".lstrip("/")
    stored = omit_empty(**{**metadata, "labels": labels})
    return Sample(about, json.dumps(obj | {"apiVersion": version, "metadata": stored}))


def _selected(labels: Mapping[str, str], selector: LabelSelector) -> dict[str, str]:
    """Change the labels as little as needed to satisfy the selector, because `keep` may rely on it."""
    changed = dict(labels)
    for requirement in sorted(selector.requirements, key=repr):
        alone = LabelSelector([requirement])
        key = requirement.key
        if not LabelSet(changed).satisfies(alone):
            changed.pop(key, None)
        if not LabelSet(changed).satisfies(alone):
            changed[key] = min(requirement.values, default="1")
    return changed
