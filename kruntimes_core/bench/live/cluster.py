"""Creates and deletes a bench's objects. Its Pods and Runs are only in namespaces of its own."""

import asyncio
import time
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from kruntimes_core.bench import objects
from kruntimes_core.bench.live.api import FORBIDDEN, GONE, NAMESPACES, Api, RefusedError, together
from kruntimes_core.bench.live.load import BenchLoad, Cell, cell, cells
from kruntimes_core.bench.live.watch import BenchWatch
from kruntimes_core.bench.objects import BENCH_LABEL, COHORT_LABEL, ROLE_LABEL
from kruntimes_core.cluster.client.resources import PODS, RUNS
from kruntimes_core.model.fields import ObjectDict
from kruntimes_core.model.messages import InputError

# These are the roles of the Runs that are not part of the load.
HOPELESS = "hopeless"
ELSEWHERE = "elsewhere"
HOLDER = "holder"
PROBE = "probe"

_ACCELERATOR = "accelerators"
"""A resource for Runs to wait for: each Pod has one unit, which is in use from the start."""
_OTHER_RUNTIME = "bench-elsewhere"
_PATIENCE_SECONDS = 60.0
_PODS_IN_FLIGHT = 32
_PAUSE_SECONDS = 0.25
_POD_RETRIES = 40
_HEARTBEAT_LEAD = timedelta(hours=1)


@dataclass(frozen=True, slots=True)
class BenchPod:
    """A Pod that the bench has created."""

    cell: Cell
    namespace: str
    name: str
    uid: str


class LoadedCluster:
    """The namespaces of one bench. All objects of the bench are in them, and have the bench's label."""

    def __init__(self, api: Api, watch: BenchWatch, load: BenchLoad, bench: str) -> None:
        """Start without any objects. `bench` is the unique name of this bench."""
        self.api = api
        self.pods_api = api.lane(_PODS_IN_FLIGHT)
        """The client for what Pods write, so that no heartbeat waits behind thousands of new Runs."""
        self.watch = watch
        self.load = load
        self.cells = cells(load)
        self.namespaces: list[str] = []
        self.pods: list[BenchPod] = []
        self.bench = bench

    def namespace(self, where: Cell) -> str:
        """Return the name of a cell's namespace."""
        return self.namespaces[where.namespace]

    async def open(self) -> None:
        """Create the namespaces."""
        for _ in range(self.load.namespaces):
            metadata = await self.api.create(NAMESPACES, objects.namespace_object({BENCH_LABEL: self.bench}))
            self.namespaces.append(str(metadata["name"]))

    async def add_pods(self) -> None:
        """Create the Pods of the load, and wait until the watch shows them ready."""
        extra = {_ACCELERATOR: 1} if self.load.waiting_elsewhere else {}
        capacity = {"runs": self.load.slots_of_a_pod + len(extra), **extra}
        await together(
            self.add_pod(cell(self.load, number), f"pod-{number:04}", capacity)
            for number in range(self.load.pods)
        )

    async def add_pod(
        self, where: Cell, name: str, capacity: dict[str, int], runtime: str | None = None
    ) -> BenchPod:
        """Create a Pod, and wait until it is seen ready. `runtime` overrides the Runtime of its cell."""
        namespace = self.namespace(where)
        labels = {BENCH_LABEL: self.bench}
        body = objects.pod_object(name, runtime or _runtime_of(where), capacity, labels)
        metadata = await self._create_pod(namespace, body)
        probed_at = datetime.now(UTC) + (timedelta() if self.load.heartbeat_seconds else _HEARTBEAT_LEAD)
        await self.api.patch_status(PODS, namespace, name, objects.alive(probed_at))
        pod = BenchPod(where, namespace, name, str(metadata["uid"]))
        key = (namespace, name)
        await self.watch.until(lambda: key in self.watch.pods and self.watch.pods[key].ready)
        self.pods.append(pod)
        return pod

    async def add_run(
        self,
        where: Cell,
        name: str,
        role: str,
        *,
        runtime: str | None = None,
        requests: dict[str, int] | None = None,
        cohort: str | None = None,
    ) -> ObjectDict:
        """Create a Run, and return its metadata. `runtime` overrides the Runtime of its cell."""
        labels = {BENCH_LABEL: self.bench, ROLE_LABEL: role}
        affinity = None
        if cohort is not None:
            labels[COHORT_LABEL] = cohort
            affinity = objects.near(COHORT_LABEL, cohort)
        body = objects.run_object(name, runtime or _runtime_of(where), labels, requests, affinity)
        return await self.api.create(RUNS, body, self.namespace(where))

    async def is_placed(self, where: Cell, name: str, seconds: float) -> bool:
        """Wait up to `seconds` for a Run to be placed, and return whether it was."""
        runs = self.watch.runs
        key = (self.namespace(where), name)
        return await self.watch.until(lambda: key in runs and bool(runs[key].pod_uid), seconds)

    async def is_probe_placed(self, seconds: float) -> bool:
        """Find out whether a scheduler is running, by waiting up to `seconds` for it to place a probe."""
        await self.add_run(self.cells[0], PROBE, PROBE)
        placed = await self.is_placed(self.cells[0], PROBE, seconds)
        await self.remove_runs(PROBE)
        return placed

    async def remove_runs(self, role: str) -> None:
        """Delete the Runs of a role, and wait until that is seen."""
        query = (("labelSelector", f"{ROLE_LABEL}={role}"),)
        runs = self.watch.runs
        with self.watch.clearing():
            await together(self.api.delete_all(RUNS, name, query) for name in self.namespaces)
            await self.watch.until(lambda: all(run.labels.get(ROLE_LABEL) != role for run in runs.values()))

    async def remove_pods(self) -> None:
        """Delete all Pods, and wait until that is seen."""
        with self.watch.clearing():
            await together(self.api.delete_all(PODS, name) for name in self.namespaces)
            await self.watch.until(lambda: not self.watch.pods)
        self.pods.clear()

    async def remove_everything(self, seconds: float) -> list[str]:
        """Delete all objects and namespaces. Return the emptied namespaces that still exist.

        Deleting a namespace needs a controller manager, which a test's API server lacks.

        seconds: how long to wait for one.
        Raises `InputError` if objects remain, for example because of a finalizer; everything else is deleted
        by then.
        """
        listed = await self.api.list(NAMESPACES, None, (("labelSelector", f"{BENCH_LABEL}={self.bench}"),))
        remaining = [str(namespace["metadata"]["name"]) for namespace in listed["items"]]
        with self.watch.clearing():
            try:
                for resource in (PODS, RUNS):
                    await together(self.api.delete_all(resource, name) for name in remaining)
            finally:
                await together(self.api.delete(NAMESPACES, None, name) for name in remaining)
        deadline = time.monotonic() + seconds
        while remaining := [name for name in remaining if await self._namespace_exists(name)]:
            if time.monotonic() >= deadline:
                break
            await asyncio.sleep(_PAUSE_SECONDS)
        return remaining

    async def _namespace_exists(self, namespace: str) -> bool:
        return (await self.api.get(NAMESPACES.path(None, namespace))).status != GONE

    async def _create_pod(self, namespace: str, body: ObjectDict) -> ObjectDict:
        """Create a Pod, and retry while it is refused because its namespace has no ServiceAccount yet."""
        for _ in range(_POD_RETRIES):
            try:
                return await self.api.create(PODS, body, namespace)
            except RefusedError as error:
                if error.code != FORBIDDEN or "serviceaccount" not in str(error):
                    raise
            await asyncio.sleep(_PAUSE_SECONDS)
        return await self.api.create(PODS, body, namespace)


def _runtime_of(where: Cell) -> str:
    return f"bench-{where.runtime:03}"


# Background Runs, which must not slow the load down


async def add_background(cluster: LoadedCluster, *, scheduled: bool) -> None:
    """Make the Runs that can never fit, and those that wait for capacity which other Runs use.

    scheduled: a running scheduler places the Runs that use this capacity; otherwise the bench does.
    """
    load = cluster.load
    spread = len(cluster.cells)
    requests = {"runs": load.slots_of_a_pod + 2}
    await together(
        cluster.add_run(cluster.cells[number % spread], f"hopeless-{number:05}", HOPELESS, requests=requests)
        for number in range(load.hopeless)
    )
    if not load.waiting_elsewhere:
        return
    other = await cluster.add_pod(cluster.cells[0], "pod-elsewhere", {"runs": 1}, _OTHER_RUNTIME)
    await together(
        _occupy(cluster, number, pod, other=pod is other, scheduled=scheduled)
        for number, pod in enumerate(cluster.pods)
    )
    # Every second one waits for the other Runtime, the others for the resource.
    await together(
        cluster.add_run(
            cluster.cells[number % spread], f"elsewhere-{number:05}", ELSEWHERE, requests={_ACCELERATOR: 1}
        )
        if number % 2
        else cluster.add_run(other.cell, f"elsewhere-{number:05}", ELSEWHERE, runtime=_OTHER_RUNTIME)
        for number in range(load.waiting_elsewhere)
    )


async def _occupy(
    cluster: LoadedCluster, number: int, pod: BenchPod, *, other: bool, scheduled: bool
) -> None:
    """Place a Run that uses the capacity for which others are to wait.

    other: whether the Pod belongs to the other Runtime.
    """
    name = f"holder-{number:04}"
    requests = None if other else {_ACCELERATOR: 1}
    runtime = _OTHER_RUNTIME if other else None
    await cluster.add_run(pod.cell, name, HOLDER, runtime=runtime, requests=requests)
    if not scheduled:
        await cluster.api.patch_status(RUNS, pod.namespace, name, objects.occupying(pod.name, pod.uid))
    if not await cluster.is_placed(pod.cell, name, _PATIENCE_SECONDS):
        raise InputError(
            f"run {pod.namespace}/{name} was not placed, although a Pod has capacity: start a scheduler"
        )


# What runtimed does for a Pod


async def keep_alive(cluster: LoadedCluster) -> None:
    """Renew the `lastProbeTime` of each Pod, evenly over the period. Never returns."""
    heartbeats: dict[str, asyncio.Task[None]] = {}
    async with asyncio.TaskGroup() as group:
        while True:
            # Pods come and go with a round: there may be none.
            for pod in list(cluster.pods):
                if pod.uid not in heartbeats or heartbeats[pod.uid].done():
                    heartbeats[pod.uid] = group.create_task(_send_heartbeat(cluster, pod))
                await asyncio.sleep(cluster.load.heartbeat_seconds / max(len(cluster.pods), 1))
            if not cluster.pods:
                await asyncio.sleep(cluster.load.heartbeat_seconds)


async def _send_heartbeat(cluster: LoadedCluster, pod: BenchPod) -> None:
    try:
        status = objects.alive(datetime.now(UTC))
        await cluster.pods_api.patch_status(PODS, pod.namespace, pod.name, status)
    except RefusedError as error:
        # The bench may have deleted it meanwhile.
        if error.code != GONE:
            raise
