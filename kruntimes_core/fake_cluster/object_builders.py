"""Builds API objects as a client submits them, for the benches, the demo and the testing kit.

The functions check nothing, and add nothing that an API server would set. `testing/objects.py` does both.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from kruntimes_core.model.encode import API_VERSION, omit_empty
from kruntimes_core.model.fields import ObjectDict
from kruntimes_core.model.metadata import CAPACITY_PREFIX
from kruntimes_core.model.pod import RUNTIME_LABEL
from kruntimes_core.model.selectors import PREFERRED_TERMS, REQUIRED_TERMS, RUNTIME_POD_TOPOLOGY


def build_namespace(metadata: ObjectDict) -> ObjectDict:
    """Return a Namespace."""
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}


def build_custom_resource(kind: str, metadata: ObjectDict, spec: ObjectDict) -> ObjectDict:
    """Return a Run, a Runtime or a PersistentWorkspace."""
    return {"apiVersion": API_VERSION, "kind": kind, "metadata": metadata, "spec": spec}


def build_task_spec(
    runtime: str, requests: Mapping[str, Any] | None, affinity: ObjectDict | None
) -> ObjectDict:
    """Return the `spec` of a Run whose task is one line of inline source."""
    spec: ObjectDict = {
        "runtime": runtime,
        "mode": {"task": {"entrypoint": "main"}},
        "source": {"inline": "print('done')"},
    }
    if requests is not None:
        spec["resources"] = {"requests": dict(requests)}
    if affinity is not None:
        spec["affinity"] = affinity
    return spec


def build_pod(
    metadata: ObjectDict, runtime: str, capacity: Mapping[str, str | int], **spec: object
) -> ObjectDict:
    """Return a Runtime Pod that advertises `capacity`. Its one container has an image that does not exist."""
    advertised = {CAPACITY_PREFIX + resource: str(amount) for resource, amount in capacity.items()}
    labels = {RUNTIME_LABEL: runtime, **metadata.get("labels", {})}
    annotations = {**metadata.get("annotations", {}), **advertised}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {**metadata, "labels": labels, "annotations": annotations},
        "spec": {**spec, "containers": [{"name": "runtime", "image": "example.invalid/runtime:1"}]},
    }


def build_term(labels: Mapping[str, str], expressions: Iterable[ObjectDict] = ()) -> ObjectDict:
    """Return an affinity term that selects the Runs that have these labels and match these expressions."""
    selector = omit_empty(matchLabels=dict(labels), matchExpressions=list(expressions))
    return {"labelSelector": selector, "topologyKey": RUNTIME_POD_TOPOLOGY}


def build_terms(
    required: Iterable[ObjectDict] = (), preferred: Iterable[tuple[int, ObjectDict]] = ()
) -> ObjectDict:
    """Return the value of `runAffinity` or `runAntiAffinity`. A preferred term is `(weight, term)`."""
    weighted = [{"weight": weight, "runAffinityTerm": term} for weight, term in preferred]
    return omit_empty(**{REQUIRED_TERMS: list(required), PREFERRED_TERMS: weighted})
