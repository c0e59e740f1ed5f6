"""Objects with the fields that the platform and Kubernetes fill in, which a plugin's watch can read."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from datetime import datetime
from typing import Any

from kruntimes_core.model.decode import Decoder
from kruntimes_core.model.pod import RUNTIME_LABEL
from kruntimes_core.model.status_patches import bind_patch
from kruntimes_core.testing.objects import Object, condition_object, time_text

Step = Callable[[Mapping[str, Any], datetime], Object]
"""A function of `run_life` that returns the next status of a Run."""

_NODE_RESOURCES = {"cpu": "3920m", "memory": "15842304Ki", "ephemeral-storage": "95491281146", "pods": "110"}
_HASH = "7d9f8b6c54"


def after_steps(run: Object, now: datetime, *steps: Step) -> Object:
    """Return a Run after these steps of its life, all at one time."""
    for step in steps:
        run = run | {"status": step(run, now)}
    return run


def bind_to(pod: str, uid: str) -> Step:
    """Return the step in which the scheduler binds a Run to this Pod."""

    def bind(run: Mapping[str, Any], now: datetime) -> Object:
        status = run["status"] | bind_patch(Decoder().run(run), pod, uid, now)["status"]
        return {key: value for key, value in status.items() if value is not None}

    return bind


def run_spec(*, timeout: float | None = None, max_attempts: int = 1, function: bool = False) -> Object:
    """Return the fields that these arguments add to the `spec` of a plain task, or replace there."""
    spec: Object = {}
    if timeout is not None:
        spec["timeout"] = f"{timeout:f}".rstrip("0").rstrip(".") + "s"
    if max_attempts > 1:
        spec["retryPolicy"] = {"maxAttempts": max_attempts}
    if function:
        spec["mode"] = {"function": {"handler": "main.handler"}}
    return spec


def node_status(name: str, now: datetime) -> Object:
    """Return the status of a Node that has just become ready."""
    ready = condition_object("Ready", reason="KubeletReady", since=now)
    return {
        "capacity": _NODE_RESOURCES,
        "allocatable": _NODE_RESOURCES,
        "conditions": [ready | {"lastHeartbeatTime": time_text(now)}],
        "addresses": [{"type": "Hostname", "address": name}],
        "nodeInfo": {"architecture": "amd64", "operatingSystem": "linux", "kubeletVersion": "v1.34.0"},
        "images": [{"names": ["example.invalid/runtime:1"], "sizeBytes": 120_000_000}],
    }


def started_pod(pod: Object, now: datetime) -> Object:
    """Return a result of `pod_object` as a Runtime's Deployment and the kubelet complete it at this time.

    It gets no further labels, because they would change which Runs a test can place on it.
    """
    moment, runtime = time_text(now), pod["metadata"]["labels"][RUNTIME_LABEL]
    containers = [
        _container("runtime", ("grpc", 9091), requests=("250m", "256Mi"), limits=("2", "2Gi")),
        _container("runtimed", ("health", 9094), requests=("100m", "128Mi"), limits=("500m", "256Mi"))
        | {"args": [f"--runtime-name={runtime}"]},
    ]
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": f"runtime-{runtime}-{_HASH}"}
    metadata = {
        "creationTimestamp": moment,
        "generateName": f"{owner['name']}-",
        "ownerReferences": [owner | {"uid": f"uid-{owner['name']}", "controller": True}],
    }
    spec = {
        "containers": containers,
        "volumes": [{"name": "workspace", "emptyDir": {}}],
        "serviceAccountName": "kruntimes-runtimed",
        "restartPolicy": "Always",
        "terminationGracePeriodSeconds": 30,
    }
    given = {one["type"]: one for one in pod["status"]["conditions"]}
    ready = given["Ready"]["status"]
    of_kubelet = {"PodScheduled": "True", "Initialized": "True", "ContainersReady": ready}
    conditions = [*({"type": kind, "status": status} for kind, status in of_kubelet.items()), *given.values()]
    status = {
        "conditions": [{"lastProbeTime": None, **one, "lastTransitionTime": moment} for one in conditions],
        "containerStatuses": [_container_status(one, moment, ready == "True") for one in containers],
        "startTime": moment,
        "hostIP": "192.0.2.1",
        "podIP": "198.51.100.1",
        "qosClass": "Burstable",
    }
    added = {"metadata": metadata, "spec": spec, "status": status}
    return pod | {part: pod[part] | fields for part, fields in added.items()}


def _container(
    name: str, port: tuple[str, int], *, requests: tuple[str, str], limits: tuple[str, str]
) -> Object:
    amounts = {"requests": requests, "limits": limits}
    return {
        "name": name,
        "image": f"example.invalid/{name}:1",
        "imagePullPolicy": "IfNotPresent",
        "ports": [{"name": port[0], "containerPort": port[1], "protocol": "TCP"}],
        "resources": {kind: {"cpu": cpu, "memory": memory} for kind, (cpu, memory) in amounts.items()},
        "securityContext": {
            "runAsNonRoot": True,
            "readOnlyRootFilesystem": True,
            "allowPrivilegeEscalation": False,
        },
        "volumeMounts": [{"name": "workspace", "mountPath": "/workspace"}],
    }


def _container_status(container: Object, moment: str, ready: bool) -> Object:
    return {
        "name": container["name"],
        "image": container["image"],
        "imageID": f"example.invalid/{container['name']}@sha256:{'0' * 64}",
        "ready": ready,
        "started": True,
        "restartCount": 0,
        "state": {"running": {"startedAt": moment}},
        "lastState": {},
    }
