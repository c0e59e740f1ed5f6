"""Objects for tests of `scale` on a server without controllers."""

from __future__ import annotations

from typing import Any

READY = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
BUSY = {"phase": "Running", "assignedPod": "py-0"}


def replica(name: str) -> dict[str, Any]:
    """A Pod of the Runtime py, as its ReplicaSet creates it."""
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "runtime-py-1", "uid": "1"}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "labels": {"runtime": "py"}, "ownerReferences": [owner]},
        "spec": {"containers": [{"name": "runtime", "image": "example.invalid/runtime:1"}]},
    }
