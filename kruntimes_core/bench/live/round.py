"""Runs one round of a load: creates the Runs, and follows them until all are placed or placements stop."""

import asyncio
import time
from collections import Counter
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field

from kruntimes_core.bench import objects
from kruntimes_core.bench.live.api import GONE, RefusedError, beside
from kruntimes_core.bench.live.cluster import LoadedCluster
from kruntimes_core.bench.live.load import Cell, cell
from kruntimes_core.bench.live.scheduler import ProcessUsage
from kruntimes_core.bench.objects import ROLE_LABEL
from kruntimes_core.cluster.client.resources import RUNS
from kruntimes_core.fake_cluster.invariants import ENDED, RunVersion

ROLE = "load"
Measure = Callable[[], ProcessUsage | None]
"""Gives what the scheduler has used so far; None where that is unknown."""
_LULL_SECONDS = 1.0
"""After this long without a placement, the latest one may have been the last."""
_LATENESS_SECONDS = 0.05


@dataclass(slots=True)
class RunTimes:
    """The times at which one Run was seen, in seconds of a monotonic clock."""

    created_at: float
    placed_at: float | None = None
    versions: list[str] = field(default_factory=list)
    """The versions of all its events."""


@dataclass(frozen=True, slots=True)
class Mark:
    """How things stood at one moment of a round."""

    at: float
    scheduler: ProcessUsage | None
    """The scheduler's usage so far, or None if it is unknown."""
    bench_seconds: float
    """Processor time of the bench."""


class LoadRound:
    """The Runs of one round. Call `create` and `release` in the order of the mode, and then `follow`.

    If the load has a duration, each placed Run runs for a while and then succeeds, as under runtimed.
    """

    def __init__(
        self, cluster: LoadedCluster, group: asyncio.TaskGroup, number: int, patience_seconds: float
    ) -> None:
        """Set up the round with this number.

        group: runs the tasks that execute placed Runs.
        patience_seconds: the longest wait for a placement.
        """
        self.runs: dict[tuple[str, str], RunTimes] = {}
        self.beside_versions: list[str] = []
        """Versions of Runs of other roles, from the release on."""
        self.placed = 0
        self.expected: int | None = None
        """How many Runs there will be; None until they come."""
        self.released: Mark | None = None
        """When the scheduler could begin."""
        self.first: Mark | None = None
        """When the first Run was placed."""
        self.last: Mark | None = None
        """When the last one was placed, or a moment after it where some were not."""
        self._cluster = cluster
        self._number = number
        self._patience_seconds = patience_seconds
        self._measure: Measure = lambda: None
        self._group = group
        self._stopped = asyncio.Event()

    async def create(self) -> None:
        """Create the Runs at their times of arrival, and wait until the watch has shown them all."""
        arrivals = self._cluster.load.arrivals(self._number)
        self.expected = len(arrivals)
        await create_load(self._cluster, self._number, arrivals)
        await self._cluster.watch.until(lambda: len(self.runs) >= len(arrivals))

    def release(self, measure: Measure) -> None:
        """Record that the scheduler can place Runs from now on. `measure` reads its usage."""
        self._measure = measure
        self.released = self._mark()

    async def follow(self) -> None:
        """Wait until every Run is placed, or until none has been placed for `patience_seconds`."""
        while not self.done:
            before = self.placed
            lull = min(_LULL_SECONDS, self._patience_seconds)
            if await self._wait_for_placement(before, lull):
                continue
            # That placement may be the last, and idle time after it must not count as its cost.
            self.last = self._mark()
            if not await self._wait_for_placement(before, self._patience_seconds - lull):
                break
        self.last = self.last or self._mark()

    @property
    def done(self) -> bool:
        """Whether every Run was placed."""
        return self.expected is not None and self.placed >= self.expected

    def heard(self, run: RunVersion, at: float) -> None:
        """Record a version of a Run that the watch has shown. This is the round's `RunListener`."""
        if run.labels.get(ROLE_LABEL) != ROLE:
            if self.released is not None:
                self.beside_versions.append(run.version)
            return
        times = self.runs.setdefault((run.namespace, run.name), RunTimes(at))
        times.versions.append(run.version)
        # A quick Run may end before its placement is seen, because a reopened watch skips versions.
        if times.placed_at is None and (run.active or run.phase in ENDED) and run.pod_uid:
            times.placed_at = at
            self._record_placement(run)

    def stop(self) -> None:
        """Stop executing Runs, and leave the running ones as they are.

        A write that is under way goes on, because only its response shows that it was not the scheduler's.
        """
        self._stopped.set()

    def _record_placement(self, run: RunVersion) -> None:
        self.placed += 1
        if self.first is None:
            self.first = self._mark()
        if self.done:
            self.last = self._mark()
        seconds = self._cluster.load.draw_seconds(run.name)
        if seconds is not None:
            self._group.create_task(self._execute(run, seconds))

    async def _execute(self, run: RunVersion, seconds: float) -> None:
        api = self._cluster.pods_api
        try:
            await api.patch_status(RUNS, run.namespace, run.name, objects.running())
            with suppress(TimeoutError):
                await asyncio.wait_for(self._stopped.wait(), seconds)
            if not self._stopped.is_set():
                await api.patch_status(RUNS, run.namespace, run.name, objects.ended())
        except RefusedError as error:
            # A Run that was deleted while it ran is a violation, and reported as one.
            if error.code != GONE:
                raise

    async def _wait_for_placement(self, placed: int, seconds: float) -> bool:
        return await self._cluster.watch.until(lambda: self.placed > placed, seconds)

    def _mark(self) -> Mark:
        return Mark(time.monotonic(), self._measure(), time.process_time())


@asynccontextmanager
async def loading(cluster: LoadedCluster, number: int, patience_seconds: float) -> AsyncIterator[LoadRound]:
    """Provide a round that follows its Runs during the block, and delete the Runs afterwards."""
    async with beside(()) as group:
        round_ = LoadRound(cluster, group, number, patience_seconds)
        cluster.watch.listeners.append(round_.heard)
        try:
            yield round_
        finally:
            cluster.watch.listeners.remove(round_.heard)
            round_.stop()
    await cluster.remove_runs(ROLE)


async def create_load(cluster: LoadedCluster, round_number: int, arrivals: list[float]) -> None:
    """Create a Run at each of these moments, in seconds from now, whether or not those before were placed.

    Returns when all are created.
    """
    loop = asyncio.get_running_loop()
    load = cluster.load
    began = loop.time()
    runs_by_cell = Counter[Cell]()
    async with beside(()) as group:
        for number, moment in enumerate(arrivals):
            if began + moment > loop.time():
                await asyncio.sleep(began + moment - loop.time())
            where = cell(load, number % load.pods)
            # A cohort stays within one namespace and Runtime, or its Runs could not share a Pod.
            cell_name = f"{where.namespace}-{where.runtime}"
            cohort = f"{cell_name}-{runs_by_cell[where] % load.cohorts}" if load.cohorts else None
            runs_by_cell[where] += 1
            name = f"run-{round_number}-{number:06}"
            group.create_task(cluster.add_run(where, name, ROLE, cohort=cohort))


class Lateness:
    """The worst lag of the bench's own event loop, which delays what the bench observes."""

    def __init__(self) -> None:
        self._worst = 0.0

    async def watch(self) -> None:
        """Measure how late the loop wakes from short sleeps, until the task is cancelled."""
        loop = asyncio.get_running_loop()
        while True:
            due = loop.time() + _LATENESS_SECONDS
            await asyncio.sleep(_LATENESS_SECONDS)
            self._worst = max(self._worst, loop.time() - due)

    def take(self) -> float:
        """Return the worst lag since the last call, in seconds, and reset it."""
        worst = self._worst
        self._worst = 0.0
        return worst
