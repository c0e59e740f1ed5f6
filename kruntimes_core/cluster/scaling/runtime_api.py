"""The requests of `scale`: consistent reads, and writes that are guarded by the version that was read."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from kruntimes_core.cluster.client.errors import ApiFailure, FailureKind, refused, status_of, unavailable
from kruntimes_core.cluster.client.json_body import read_json
from kruntimes_core.cluster.client.resources import PODS, RUNS, RUNTIMES, WORKSPACES, ApiResource
from kruntimes_core.cluster.client.transport import Call, Response, Transport, TransportError
from kruntimes_core.cluster.clock import Clock
from kruntimes_core.cluster.informers.event_handler import resource_event_handlers
from kruntimes_core.cluster.informers.lister_watcher import ListerWatcher
from kruntimes_core.cluster.scaling.state import (
    CLAIM,
    Annotations,
    Object,
    PlacedRun,
    Pod,
    PodRuns,
    Runtime,
    State,
    decode_pod,
    decode_run,
    decode_runtime,
)
from kruntimes_core.model.decode import Decoder
from kruntimes_core.model.fields import members
from kruntimes_core.model.messages import InputError
from kruntimes_core.model.pod import RUNTIME_LABEL
from kruntimes_core.model.workspace import WorkspacePhase, decode_workspace

_CALL_SECONDS = 30.0
_MERGE_PATCH = {"content-type": "application/merge-patch+json"}


class RuntimeApi:
    """Reads and writes one Runtime and its Pods. Each method raises `ApiFailure`."""

    def __init__(self, transport: Transport, clock: Clock, namespace: str, name: str) -> None:
        self._transport = transport
        self._clock = clock
        self._namespace = namespace
        self.name = name

    async def state(self) -> State:
        """The Pods, and then the Runtime: `State.abandoned` needs this order. Raises `InputError`."""
        selected = replace(PODS, selector=(("labelSelector", f"{RUNTIME_LABEL}={self.name}"),))
        pods = await self._list(selected, decode_pod)
        return State(pods=pods, runtime=await self._runtime())

    async def usage(self) -> PodRuns:
        """The Runs and the bound workspaces of the namespace."""
        try:
            workspaces = await self._list(WORKSPACES, lambda obj: decode_workspace(obj).workspace)
        except ApiFailure as failure:
            if failure.kind is not FailureKind.MISSING:
                raise
            workspaces = ()
        runs: dict[str, list[PlacedRun]] = {}
        for run in await self._list(RUNS, decode_run):
            runs.setdefault(run.pod, []).append(run)
        bound = {one.bound_pod: one.name for one in workspaces if one.phase is WorkspacePhase.BOUND}
        return PodRuns(runs=runs, workspaces=bound)

    async def annotate(self, pod: Pod, annotations: Annotations) -> bool:
        """Returns whether the Pod has these annotations now: False if it has changed since it was read."""
        if all(pod.annotations.get(key) == value for key, value in annotations.items()):
            return True
        metadata = {"resourceVersion": pod.version, "annotations": annotations}
        return await self._patch(PODS, pod.name, {"metadata": metadata})

    async def update(self, runtime: Runtime, claim: str | None, replicas: int | None = None) -> bool:
        """Write the claim (None: remove it) and `replicas` at once. False if the Runtime has changed."""
        metadata = {"resourceVersion": runtime.version, "annotations": {CLAIM: claim}}
        spec = {} if replicas is None else {"spec": {"replicas": replicas}}
        return await self._patch(RUNTIMES, self.name, {"metadata": metadata, **spec})

    async def _runtime(self) -> Runtime:
        call = Call(
            method="GET", path=RUNTIMES.path(self._namespace, self.name), timeout_seconds=_CALL_SECONDS
        )
        response = await self._send(call, "get", RUNTIMES)
        if response.status == 200:
            try:
                return decode_runtime(members(read_json(response.body)))
            except ValueError as error:
                raise unavailable("get", self._title(RUNTIMES), "the response is not JSON") from error
        status = status_of(response, self._clock.now().wall)
        if status.says_missing(RUNTIMES.plural, self.name):
            raise InputError(f"there is no Runtime {self.name} in the namespace {self._namespace}")
        raise refused(status, "get", self._title(RUNTIMES))

    async def _list(self, resource: ApiResource, decode: Callable[[Object], Any]) -> tuple[Any, ...]:
        handlers = resource_event_handlers(Decoder(), [self._namespace], lambda _: None)
        usual = next(one for one in handlers if one.resource.plural == resource.plural)
        handler = replace(usual, resource=resource, decode=decode)
        return (await ListerWatcher(self._transport, handler, self._clock).list()).observations

    async def _patch(self, resource: ApiResource, name: str, body: Object) -> bool:
        call = Call(
            method="PATCH",
            path=resource.path(self._namespace, name),
            headers=_MERGE_PATCH,
            body=json.dumps(body).encode(),
            timeout_seconds=_CALL_SECONDS,
        )
        sending = asyncio.ensure_future(self._send(call, "patch", resource))
        try:
            response = await asyncio.shield(sending)
        except asyncio.CancelledError:
            # Otherwise the write could arrive after the undoing has looked for it.
            await asyncio.gather(sending, return_exceptions=True)
            raise
        if response.status == 200:
            return True
        status = status_of(response, self._clock.now().wall)
        if response.status == 409 or status.says_missing(resource.plural, name):
            return False
        raise refused(status, "patch", self._title(resource))

    async def _send(self, call: Call, verb: str, resource: ApiResource) -> Response:
        try:
            return await self._transport.request(call)
        except TransportError as error:
            raise unavailable(verb, self._title(resource), error) from error

    def _title(self, resource: ApiResource) -> str:
        return f"{resource.title} in {self._namespace}"
