"""The reference rate: how fast the API server accepts bare patches, which are binds without any scheduling.

The client has as many requests in flight and as many watches open as a scheduler. Still, the rate is no upper
bound: it is measured at other moments than a round, by another client, and in samples so short that their
start and end, when fewer requests are in flight, count. The name "ceiling" stays because released JSON keys
and a flag have it.

The patches go to ended Runs that resemble those of the load, in the same namespaces. So schedulers ignore
them, and the same objects serve before, between and after the loads.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import aclosing, asynccontextmanager, nullcontext
from itertools import cycle
from math import ceil

from kruntimes_core.bench import objects
from kruntimes_core.bench.live.api import GONE, RefusedError, beside, together
from kruntimes_core.bench.live.cluster import LoadedCluster
from kruntimes_core.cluster.client.resources import PODS, RUNS, WORKSPACES, ApiResource
from kruntimes_core.cluster.client.transport import Call, Transport

ROLE = "bare"
_SAMPLES = 3
"""The number of rates in one measurement. Their spread says how steady the server is."""
_RUNS_PER_LANE = 16
"""How many Runs take turns for each patch in flight.

A bind patches a Run that was left alone for a while. To patch one that was patched a moment ago takes an API
server with etcd a sixth longer, so a few Runs alone would show too low a rate.
"""
_WATCH_SECONDS = 600


class Ceiling:
    """Measures the reference rate, again and again, on the same Runs."""

    def __init__(self, cluster: LoadedCluster, transport: Transport, patches: int, in_flight: int) -> None:
        """Set up measurements of `patches` patches each, `in_flight` at a time.

        transport: the transport for watches.
        """
        self._cluster = cluster
        self._api = cluster.api.lane(in_flight)
        self._transport = transport
        self._patches = patches
        self._in_flight = in_flight
        self._versions: dict[tuple[str, str], str] = {}
        self._patches_sent = 0

    async def prepare(self) -> None:
        """Create the Runs: one for each patch in flight at least, and otherwise no more than patches."""
        runs = max(min(self._in_flight * _RUNS_PER_LANE, self._patches), self._in_flight)
        await together(self._create_ended_run(number) for number in range(runs))

    async def measure(self, *, alone: bool) -> list[float]:
        """Take several samples in a row, and return the patches per second of each.

        alone: no scheduler is running, so open the watches that one would have.
        """
        async with _stand_in_watches(self._cluster, self._transport) if alone else nullcontext():
            return [await self._sample(ceil(self._patches / _SAMPLES)) for _ in range(_SAMPLES)]

    async def _sample(self, patches: int) -> float:
        remaining = iter(range(patches))
        runs = list(self._versions)
        began = time.perf_counter()
        await together(
            self._patch(runs[lane :: self._in_flight], remaining) for lane in range(self._in_flight)
        )
        return patches / (time.perf_counter() - began)

    async def _create_ended_run(self, number: int) -> None:
        cluster = self._cluster
        name = f"bare-{number:04}"
        cell = cluster.cells[number % len(cluster.cells)]
        namespace = cluster.namespace(cell)
        await cluster.add_run(cell, name, ROLE)
        metadata = await cluster.api.patch_status(RUNS, namespace, name, objects.ended())
        self._versions[namespace, name] = metadata["resourceVersion"]

    async def _patch(self, runs: Sequence[tuple[str, str]], remaining: Iterator[int]) -> None:
        """Patch some Runs in turn, until all patches together are done."""
        for key, _ in zip(cycle(runs), remaining):
            self._patches_sent += 1
            body = objects.bare_bind(self._versions[key], "pod-0000", self._patches_sent)
            metadata = await self._api.patch_status(RUNS, *key, body)
            self._versions[key] = metadata["resourceVersion"]


@asynccontextmanager
async def _stand_in_watches(cluster: LoadedCluster, transport: Transport) -> AsyncIterator[None]:
    """Keep a scheduler's watches open during the block, so that the server must send each patch."""
    opened: list[asyncio.Event] = []
    watches = []
    for resource in (PODS, WORKSPACES, RUNS):
        for namespace in cluster.namespaces:
            version = await _version(cluster, resource, namespace)
            if version is not None:
                opened.append(asyncio.Event())
                watches.append(_read_watch(transport, resource, namespace, version, opened[-1]))
    async with beside(watches):
        for event in opened:
            await event.wait()
        yield


async def _read_watch(
    transport: Transport, resource: ApiResource, namespace: str, version: str, opened: asyncio.Event
) -> None:
    """Read a watch until the server ends it, and discard the events."""
    call = Call(
        method="GET",
        path=resource.path(namespace),
        query=(*resource.selector, ("watch", "1"), ("resourceVersion", version)),
        timeout_seconds=_WATCH_SECONDS,
    )
    async with aclosing(transport.stream(call)) as chunks:
        async for _ in chunks:
            opened.set()


async def _version(cluster: LoadedCluster, resource: ApiResource, namespace: str) -> str | None:
    """Return the resourceVersion at which a watch begins.

    Return None if the server does not serve workspaces, because a scheduler works without them.
    """
    try:
        listed = await cluster.api.list(resource, namespace, (("limit", "1"),))
    except RefusedError as error:
        if resource is not WORKSPACES or error.code != GONE:
            raise
        return None
    return str(listed["metadata"]["resourceVersion"])
