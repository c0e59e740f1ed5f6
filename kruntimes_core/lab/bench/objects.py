"""The objects of a load, as their owners and Pods would write them."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime

from kruntimes_core.lab.object_builders import (
    build_custom_resource,
    build_namespace,
    build_pod,
    build_task_spec,
    build_term,
    build_terms,
)
from kruntimes_core.model.fields import ObjectDict
from kruntimes_core.model.pod import RUNTIMED_READY
from kruntimes_core.model.status_patches import condition
from kruntimes_core.model.times import format_time

BENCH_LABEL = "kruntimes.io/bench"
"""On everything that a bench makes in a cluster; its value identifies the bench."""
ROLE_LABEL = "kruntimes.io/bench-role"
"""On Runs: what they are there for."""
COHORT_LABEL = "kruntimes.io/bench-cohort"
"""On Runs that must be beside those with the same value."""

_OTHER_SCHEDULER = "kruntimes-bench"


def namespace_object(labels: Mapping[str, str]) -> ObjectDict:
    """A namespace that the server names."""
    return build_namespace({"generateName": "kruntimes-bench-", "labels": dict(labels)})


def pod_object(
    name: str, runtime: str, capacity: Mapping[str, int], labels: Mapping[str, str] | None = None
) -> ObjectDict:
    """A Runtime Pod. Its `schedulerName` is the name of no scheduler, so no node runs it."""
    return build_pod(
        {"name": name, "labels": labels or {}}, runtime, capacity, schedulerName=_OTHER_SCHEDULER
    )


def run_object(
    name: str,
    runtime: str,
    labels: Mapping[str, str],
    requests: Mapping[str, int] | None = None,
    affinity: ObjectDict | None = None,
) -> ObjectDict:
    """A task of one line. requests: amounts by resource. affinity: see `near` and `rather_near`."""
    quantities = {resource: str(amount) for resource, amount in requests.items()} if requests else None
    spec = build_task_spec(runtime, quantities, affinity)
    return build_custom_resource("Run", {"name": name, "labels": dict(labels)}, spec)


def near(label: str, value: str) -> ObjectDict:
    """Required affinity: only beside a Run with that label, or as the first of them."""
    return {"runAffinity": build_terms(required=[build_term({label: value})])}


def rather_near(label: str, value: str) -> ObjectDict:
    """Preferred affinity: beside a Run with that label where possible."""
    return {"runAffinity": build_terms(preferred=[(50, build_term({label: value}))])}


def alive(probed_at: datetime) -> ObjectDict:
    """The status of a Pod that is ready and sent a heartbeat at that time."""
    ready = condition("Ready", "True", "Bench", "", datetime.now(UTC))
    conditions = [ready, {**ready, "type": RUNTIMED_READY, "lastProbeTime": format_time(probed_at)}]
    return {"status": {"phase": "Running", "conditions": conditions}}


def running() -> ObjectDict:
    """What runtimed writes when it begins with a Run."""
    return {"status": {"phase": "Running", "startTime": format_time(datetime.now(UTC))}}


def ended() -> ObjectDict:
    """What runtimed writes when a Run is done."""
    return {"status": {"phase": "Succeeded", "completionTime": format_time(datetime.now(UTC))}}


def occupying(pod_name: str, pod_uid: str) -> ObjectDict:
    """The status of a Run that runs on a Pod without any scheduler's help."""
    return {"status": {**running()["status"], "assignedPod": pod_name, "assignedPodUID": pod_uid}}


def bare_bind(version: str, pod_name: str, number: int) -> ObjectDict:
    """A patch of the shape of a bind, for a Run that has ended: it changes a condition, and moves no Run."""
    status = "True" if number % 2 else "False"
    message = f"assigned to runtime pod {pod_name}"
    return {
        "metadata": {"resourceVersion": version},
        "status": {
            "phase": "Succeeded",
            "assignedPod": pod_name,
            "assignedPodUID": f"{number:08d}-0000-4000-8000-000000000000",
            "conditions": [condition("Scheduled", status, "Assigned", message, datetime.now(UTC))],
        },
    }
