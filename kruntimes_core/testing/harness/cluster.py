"""Short ways to change the objects of an API server, as users, runtimed and the platform would."""

from collections.abc import Callable, Mapping
from datetime import datetime
from typing import Any

from kruntimes_core.model.fields import ObjectDict
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.harness.object_tracker import PODS, RUNS, WORKSPACES, ObjectTracker
from kruntimes_core.testing.objects import pod_object, run_object, time_text, workspace_object


class SimulatedCluster:
    """The objects of one server, and the wall clock that is stamped on them."""

    def __init__(self, server: ObjectTracker, wall: Callable[[], datetime]) -> None:
        self.server = server
        self._wall = wall
        self._beating: set[tuple[str, str]] = set()

    def pod(
        self, name: str = "py-0", *, runs: int | str = 1, beating: bool = True, **fields: Any
    ) -> ObjectDict:
        """Create a Runtime Pod with `runs` slots and a fresh heartbeat. `fields` go to `pod_object`."""
        capacity = {"runs": str(runs), **fields.pop("capacity", {})}
        fields.setdefault("probed_at", self._wall())
        return self.create_pod(pod_object(name, capacity=capacity, **fields), beating=beating)

    def create_pod(self, pod: ObjectDict, *, beating: bool = True) -> ObjectDict:
        """Create this Pod. It sends heartbeats unless `beating` is False."""
        if beating:
            self._beating.add((pod["metadata"]["namespace"], pod["metadata"]["name"]))
        return self.server.create(pod)

    def run(self, name: str, **fields: Any) -> ObjectDict:
        """Create a Run. `fields` go to `run_object`, so `pod` puts the Run on a Pod."""
        return self.server.create(run_object(name, **fields))

    def workspace(self, name: str = "ws", **fields: Any) -> ObjectDict:
        """Create a PersistentWorkspace, or update its status. `fields` go to `workspace_object`."""
        workspace = workspace_object(name, **fields)
        key = (WORKSPACES, workspace["metadata"]["namespace"], name)
        if self.server.exists(*key):
            return self.server.change(*key, {"status": workspace["status"]})
        return self.server.create(workspace)

    def silence(self, name: str, namespace: str = NAMESPACE) -> None:
        """Stop the heartbeats of a Pod."""
        self._beating.discard((namespace, name))

    def beat(self, name: str, namespace: str = NAMESPACE, probed_at: datetime | None = None) -> None:
        """Send a heartbeat of a Pod. Its time is `probed_at`, or the present by default."""
        conditions = self.server.get(PODS, namespace, name)["status"]["conditions"]
        text = time_text(probed_at or self._wall())
        updated = [
            condition | {"lastProbeTime": text} if condition["type"].startswith("kruntimes") else condition
            for condition in conditions
        ]
        self.server.change(PODS, namespace, name, {"status": {"conditions": updated}})

    def ready(self, name: str, ready: bool, namespace: str = NAMESPACE) -> None:
        """Set whether a Pod and its containers are ready."""
        status = self.server.get(PODS, namespace, name)["status"]
        changed = {"status": str(ready), "lastTransitionTime": time_text(self._wall())}
        conditions = [
            condition | changed
            if condition["type"] in ("Ready", "ContainersReady") and condition["status"] != str(ready)
            else condition
            for condition in status["conditions"]
        ]
        containers = [container | {"ready": ready} for container in status.get("containerStatuses", ())]
        patch = {"conditions": conditions, "containerStatuses": containers or None}
        self.server.change(PODS, namespace, name, {"status": patch})

    def change(self, name: str, namespace: str = NAMESPACE, /, **patch: Any) -> None:
        """Change a Run by a merge patch of its `metadata`, `spec` or `status`."""
        self.server.change(RUNS, namespace, name, patch)

    def end(self, name: str, namespace: str = NAMESPACE, phase: str = "Succeeded") -> None:
        """End a Run in this phase."""
        self.change(name, namespace, status={"phase": phase, "completionTime": time_text(self._wall())})

    def delete(self, name: str, namespace: str = NAMESPACE, kind: str = RUNS) -> None:
        """Delete an object, by default a Run."""
        self.server.delete(kind, namespace, name)
        if kind == PODS:
            self.silence(name, namespace)

    def status(self, name: str, namespace: str = NAMESPACE) -> Mapping[str, Any]:
        """Return the status of a Run as the server has it."""
        status: Mapping[str, Any] = self.server.get(RUNS, namespace, name)["status"]
        return status

    def pod_of(self, name: str, namespace: str = NAMESPACE) -> str | None:
        """Return the name of the Pod to which the server's copy of a Run is assigned, or None."""
        pod: str | None = self.status(name, namespace).get("assignedPod")
        return pod

    def beat_all(self) -> None:
        """Send a heartbeat of every Pod that has not been silenced."""
        for namespace, name in sorted(self._beating):
            self.beat(name, namespace)
