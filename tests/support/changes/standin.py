"""A stand-in for the platform's controller, the kubelet and runtimed, in one namespace.

Kubernetes' own controllers decide which Pods are created and deleted. This only reacts to them, and records
each Run that loses its Pod.
"""

import asyncio
import json
from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from random import Random
from typing import Any

from aiohttp import ClientError, ClientSession

from realcluster.client import JSON, PATCHES, PODS, RUNS, RUNTIMES, Object, Resource
from realcluster.workload import now_text

DEPLOYMENTS = Resource("apps", "v1", "deployments")
REPLICA_SETS = Resource("apps", "v1", "replicasets")
MISSING_IMAGE = "missing"
"""A Pod with this image gets a node, where it takes no room, and stays Pending."""
LONG = "long-"
"""A Run whose name begins with this does not end by itself."""
REACTION_SECONDS = 2
_HEARTBEAT_SECONDS = 10
_RETRY_SECONDS = 0.5


class Api:
    """An administrator's requests in one namespace. They outlast a restart of the API server."""

    def __init__(self, session: ClientSession, namespace: str) -> None:
        self._session = session
        self.namespace = namespace

    async def send(self, method: str, path: str, body: object = None, content_type: str = JSON) -> Any:
        """Return the response, or None if the object is gone or, for a creation, exists already."""
        data, headers = body and json.dumps(body), {"Content-Type": content_type}
        while True:
            with suppress(ClientError):
                async with self._session.request(method, path, data=data, headers=headers) as response:
                    if response.status in (404, 409):
                        return None
                    if response.status != 429 and response.status < 500:
                        assert response.status < 300, await response.text()
                        return await response.json()
            await asyncio.sleep(_RETRY_SECONDS)

    async def post_once(self, path: str, body: Object) -> tuple[int, str]:
        """Return the code and the message of the response, whatever they are."""
        async with self._session.post(path, json=body) as response:
            return response.status, (await response.json()).get("message", "")

    async def get(self, resource: Resource, name: str = "") -> Any:
        return await self.send("GET", resource.path(self.namespace, name))

    async def create(self, resource: Resource, obj: Object) -> None:
        await self.send("POST", resource.path(self.namespace), obj)

    async def patch(
        self, resource: Resource, name: str, patch: Object, subresource: str = "", kind: str = "merge"
    ) -> None:
        await self.send("PATCH", resource.path(self.namespace, name, subresource), patch, PATCHES[kind])

    async def apply(self, resource: Resource, obj: Object) -> None:
        path = resource.path(self.namespace, obj["metadata"]["name"])
        await self.send("PATCH", f"{path}?fieldManager=test&force=true", obj, PATCHES["apply"])

    async def events(self, resource: Resource) -> AsyncIterator[tuple[str, Object]]:
        """Yield the type and the object of each event. After a break, all objects are reported again."""
        while True:
            with suppress(ClientError):
                async with self._session.get(f"{resource.path(self.namespace)}?watch=true") as response:
                    async for line in response.content:
                        if response.status == 200 and (event := json.loads(line))["type"] != "ERROR":
                            yield event["type"], event["object"]
            await asyncio.sleep(_RETRY_SECONDS)


def deployment(
    name: str, labels: dict[str, str], replicas: int, pod_spec: Object, capacity: Object | None = None
) -> Object:
    """Return a Deployment with the default strategy. Its Pods have four slots unless `capacity` differs."""
    amounts = {"runs": 4, **(capacity or {})}
    annotations = {f"kruntimes.io/capacity.{resource}": str(amount) for resource, amount in amounts.items()}
    metadata = {"labels": labels, "annotations": annotations}
    template = {"metadata": metadata, "spec": pod_spec}
    spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}


class StandIn:
    """Runs as tasks of a group, until they are cancelled."""

    def __init__(self, api: Api, random: Random, spawn: Callable[[Any], object]) -> None:
        self.pods: dict[str, Object] = {}
        """Those that are not being deleted."""
        self.running: dict[str, str] = {}
        """The Pod of each Run that has one."""
        self.lost: dict[str, str] = {}
        """The Pod of each Run that was ended by the deletion of that Pod."""
        self.succeeded: set[str] = set()
        self.stuck: set[str] = set()
        """The Pods whose runtimed starts no further Run."""
        self.most_started = 100
        """While so many Pods are on nodes, further ones cannot be scheduled."""
        self.pods_per_node = 2
        """The Pods fill one node after the other. No other namespace uses these nodes."""
        self.write_seconds = 0.0
        """How long the controller takes from reading a Runtime to writing its Deployment."""
        self.deleted: set[str] = set()
        self._api, self._random, self._spawn = api, random, spawn
        self._started: list[str] = []
        for part in (self._controller, self._kubelet, self._runtimed):
            spawn(part())

    async def set_ready(self, pod: str, *, ready: bool, phase: str = "Running") -> None:
        await self._set_condition(pod, "Ready", str(ready), phase=phase)

    async def _controller(self) -> None:
        one_at_a_time = asyncio.Lock()

        async def react(name: str) -> None:
            await asyncio.sleep(self._random.uniform(0, REACTION_SECONDS))
            async with one_at_a_time:
                if runtime := await self._api.get(RUNTIMES, name):
                    spec, labels = runtime["spec"], {"runtime": name, "app": f"kruntimes-{name}"}
                    pod_spec, capacity = spec["template"]["spec"], spec.get("capacity", {}).get("resources")
                    wanted = deployment(f"runtime-{name}", labels, spec["replicas"], pod_spec, capacity)
                    owner = {key: runtime[key] for key in ("apiVersion", "kind")}
                    owner |= {"name": name, "uid": runtime["metadata"]["uid"], "controller": True}
                    wanted["metadata"]["ownerReferences"] = [owner]
                    await asyncio.sleep(self.write_seconds)
                    await self._api.apply(DEPLOYMENTS, wanted)

        generations = set()
        async for _, runtime in self._api.events(RUNTIMES):
            if (
                generation := (runtime["metadata"]["name"], runtime["metadata"]["generation"])
            ) not in generations:
                generations.add(generation)
                self._spawn(react(generation[0]))

    async def _kubelet(self) -> None:
        async for kind, pod in self._api.events(PODS):
            name = pod["metadata"]["name"]
            if name in self.deleted:
                continue
            if kind == "DELETED" or "deletionTimestamp" in pod["metadata"]:
                self.deleted.add(name)
                self.pods.pop(name, None)
                self._spawn(self._stop_pod(name))
                continue
            if name not in self.pods and pod["spec"]["containers"][0]["image"] == MISSING_IMAGE:
                self._spawn(self._fail_to_pull(name))
            elif name not in self.pods:
                self._spawn(self._run_pod(name, pod["metadata"]["labels"]["app"].startswith("kruntimes-")))
            self.pods[name] = pod

    async def _bind(self, pod: str, node: str) -> None:
        binding = {"metadata": {"name": pod}, "target": {"name": node}}
        await self._api.send("POST", PODS.path(self._api.namespace, pod, "binding"), binding)

    async def _fail_to_pull(self, name: str) -> None:
        await self._bind(name, f"{self._api.namespace}-spare")
        container = {"name": "runtime", "state": {"waiting": {"reason": "ErrImagePull"}}}
        await self._api.patch(PODS, name, {"status": {"containerStatuses": [container]}}, "status")

    def _is_full(self) -> bool:
        return sum(other in self.pods for other in self._started) >= self.most_started

    async def _run_pod(self, name: str, has_runtimed: bool) -> None:
        if self._is_full():
            condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
            status = {"conditions": [condition | {"message": "no node has room"}]}
            await self._api.patch(PODS, name, {"status": status}, "status", "strategic")
        while self._is_full():
            await asyncio.sleep(_RETRY_SECONDS)
        node = f"{self._api.namespace}-{len(self._started) // self.pods_per_node}"
        self._started.append(name)
        await self._bind(name, node)
        await asyncio.sleep(self._random.uniform(1, 3))
        await self.set_ready(name, ready=True)
        while has_runtimed and name in self.pods:
            await self._set_condition(name, "kruntimes.io/RuntimedReady", "True")
            await asyncio.sleep(_HEARTBEAT_SECONDS)

    async def _set_condition(self, pod: str, kind: str, status: str, **other_fields: str) -> None:
        condition = {"type": kind, "status": status, "lastProbeTime": now_text()}
        if kind == "Ready":
            condition["lastTransitionTime"] = now_text()
        patch = {"status": {**other_fields, "conditions": [condition]}}
        await self._api.patch(PODS, pod, patch, "status", "strategic")

    async def _stop_pod(self, name: str) -> None:
        for run in [run for run, pod in self.running.items() if pod == name]:
            await self.end(run)
        await asyncio.sleep(self._random.uniform(0, 1))
        await self._api.send("DELETE", f"{PODS.path(self._api.namespace, name)}?gracePeriodSeconds=0")

    async def _runtimed(self) -> None:
        seen = set()
        async for _, run in self._api.events(RUNS):
            name, status = run["metadata"]["name"], run.get("status", {})
            if (
                status.get("phase") == "Scheduled"
                and name not in seen
                and status["assignedPod"] not in self.stuck
            ):
                seen.add(name)
                self.running[name] = status["assignedPod"]
                self._spawn(self._execute(name, status["assignedPod"]))

    async def _execute(self, run: str, pod: str) -> None:
        if pod not in self.deleted:
            await self._api.patch(RUNS, run, {"status": {"phase": "Running"}}, "status")
            if run.startswith(LONG):
                return
            await asyncio.sleep(self._random.uniform(2, 8))
        await self.end(run)

    async def end(self, run: str) -> None:
        """End a Run that has a Pod. It fails if that Pod has been deleted."""
        if (pod := self.running.pop(run, None)) is None:
            return
        if pod in self.deleted:
            self.lost[run] = pod
        else:
            self.succeeded.add(run)
        status = {"phase": "Failed" if run in self.lost else "Succeeded", "completionTime": now_text()}
        await self._api.patch(RUNS, run, {"status": status}, "status")
