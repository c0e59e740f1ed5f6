"""The cache comparer, which uses fresh lists to find what the watches have missed. It changes nothing."""

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from kruntimes_core.cluster.client.errors import ApiFailure, FailureKind
from kruntimes_core.cluster.client.resources import PODS, RUNS, WORKSPACES
from kruntimes_core.cluster.client.transport import Transport
from kruntimes_core.cluster.clock import Clock, TimeSlices
from kruntimes_core.cluster.informers.event_handler import ResourceEventHandler
from kruntimes_core.cluster.informers.lister_watcher import ListerWatcher
from kruntimes_core.engine.engine import Engine
from kruntimes_core.model.fields import Object
from kruntimes_core.model.metadata import older
from kruntimes_core.model.pod import PodObservation
from kruntimes_core.model.run import RunObservation
from kruntimes_core.model.workspace import WorkspaceObservation

_WATCH_LAG_SECONDS = 2.0
"""How long the watches get to show what a list has shown."""
_MOST_SHOWN = 100


class ObjectKey(NamedTuple):
    """Identifies one object. Another object with the same name has a different key."""

    resource: str
    namespace: str
    name: str
    uid: str


_Versions = dict[ObjectKey, str]


class CacheComparer:
    """Compares the resourceVersions in the cache with those of the API server.

    kube-scheduler's debugger compares names in the same way. Changes during the comparison do not count.
    """

    def __init__(
        self, engine: Engine, transport: Transport, handlers: Sequence[ResourceEventHandler], clock: Clock
    ) -> None:
        """Prepare to compare the resources of `handlers`, which are those that the scheduler follows."""
        self._engine = engine
        self._transport = transport
        self._handlers = handlers
        self._clock = clock
        self._one_at_a_time = asyncio.Lock()

    async def compare(self) -> dict[str, Any]:
        """Compare, and return a `kruntimes.io/cache-comparison/v1`. Raises `ApiFailure` if a list fails."""
        async with self._one_at_a_time:
            before = await self._cached_versions()
            listed = await self._listed_versions()
            await asyncio.sleep(_WATCH_LAG_SECONDS)
            cached = await self._cached_versions()
            keys = await self._differing(before, listed, cached)
            if any(key not in cached for key in keys):  # it may have been deleted since the list
                relisted = await self._listed_versions()
                keys = [key for key in keys if key in cached or key in relisted]
        return {
            "apiVersion": "kruntimes.io/cache-comparison/v1",
            "listed": len(listed),
            "differing": len(keys),
            "differences": [_difference(key, cached.get(key), listed.get(key)) for key in keys[:_MOST_SHOWN]],
        }

    async def _differing(self, before: _Versions, listed: _Versions, cached: _Versions) -> list[ObjectKey]:
        """Return the objects on which the cache and the lists differ.

        before: the cache before the lists.
        cached: the cache some time after them.
        """
        keys = []
        slices = TimeSlices(self._clock)
        for key, version in listed.items():
            known = cached.get(key)
            if known != version and (known in (None, before.get(key)) or older(known or "", version)):
                keys.append(key)
            await slices.give_way()
        for key in before:
            if key in cached and key not in listed:
                keys.append(key)
            await slices.give_way()
        return keys

    async def _cached_versions(self) -> _Versions:
        """Return the version of each object in the engine's cache."""
        versions = {}
        slices = TimeSlices(self._clock)
        for observation in self._engine.dump(self._clock.now()).observations():
            versions[_key(observation)] = observation.version
            await slices.give_way()
        return versions

    async def _listed_versions(self) -> _Versions:
        """List the followed resources, except forbidden workspaces, and return each object's version."""
        versions: _Versions = {}
        for handler in self._handlers:
            if (
                handler.resource is not WORKSPACES
                or handler.namespace not in self._engine.cache.workspaces_forbidden_in
            ):
                await self._list_into(versions, handler)
        return versions

    async def _list_into(self, versions: _Versions, handler: ResourceEventHandler) -> None:
        def note(obj: Object) -> None:  # the list keeps no observations: they would double the memory
            observation = handler.decode(obj)
            if observation is not None:
                versions[_key(observation)] = observation.version

        try:
            await ListerWatcher(self._transport, replace(handler, decode=note), self._clock).list()
        except ApiFailure as failure:
            if not (handler.resource.optional and failure.kind is FailureKind.MISSING):
                raise


def _key(observation: RunObservation | PodObservation | WorkspaceObservation) -> ObjectKey:
    if isinstance(observation, RunObservation):
        return ObjectKey(RUNS.plural, observation.run.namespace, observation.run.name, observation.run.uid)
    if isinstance(observation, PodObservation):
        return ObjectKey(PODS.plural, observation.pod.namespace, observation.pod.name, observation.pod.uid)
    workspace = observation.workspace
    return ObjectKey(WORKSPACES.plural, workspace.namespace, workspace.name, workspace.uid)


def _difference(key: ObjectKey, cached: str | None, listed: str | None) -> dict[str, str | None]:
    if cached is None:
        problem = "missed"
    elif listed is None:
        problem = "redundant"
    else:
        problem = "outdated"
    return {**key._asdict(), "problem": problem, "cachedVersion": cached, "listedVersion": listed}
