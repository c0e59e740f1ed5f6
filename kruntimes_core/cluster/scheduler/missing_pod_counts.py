"""Counts how many more Pods each Runtime needs.

A background task counts between placements, and only while somebody reads the result. It counts for a Runtime
again only if its waiting Runs, its profile, the watched objects or the cache of its namespace have changed.
"""

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable, Hashable, Sequence
from contextlib import suppress
from weakref import ref

from kruntimes_core.cluster.clock import Clock
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.cluster.scheduler.answer_requests import AnswerRequests
from kruntimes_core.engine.clock import SECOND
from kruntimes_core.engine.engine import Engine
from kruntimes_core.engine.pending_runs import PendingGroup
from kruntimes_core.explanation import MissingPodsDocument, waiting_runtimes

_WANTED_TICKS = 120 * SECOND
"""A reader keeps the counts current for this long, so that the next scrape gets no old ones."""
_SHORTEST_PAUSE_SECONDS = 1.0
_PAUSE_FACTOR = 4
"""After counting, the counter pauses this many times as long."""
_PATIENCE_SECONDS = 3.0

_Runtime = tuple[str, str]


class MissingPodCounts:
    """The latest count for each Runtime with waiting Runs. All methods belong to the loop's thread."""

    def __init__(
        self,
        engine: Engine,
        answers: AnswerRequests,
        clock: Clock,
        groups: Callable[[], Awaitable[Sequence[PendingGroup] | None]],
        log: Log,
    ) -> None:
        """Begin without counts.

        groups: returns the rows of Pending Runs, or None while this scheduler does not decide.
        """
        self._engine = engine
        self._answers = answers
        self._clock = clock
        self._groups = groups
        self._log = log
        self._counts: dict[_Runtime, tuple[Hashable, MissingPodsDocument | None]] = {}
        """For each Runtime, the state in which it was last counted, and the result."""
        self._wanted_until = 0
        self._wanted = asyncio.Event()
        self._counted = asyncio.Event()

    def latest(self, groups: Sequence[PendingGroup]) -> list[MissingPodsDocument]:
        """Return the existing counts for the Runtimes of these rows, and keep the counting going."""
        self._wanted_until = self._clock.now().ticks + _WANTED_TICKS
        self._wanted.set()
        known = (self._counts.get(runtime) for runtime in waiting_runtimes(groups))
        return [count[1] for count in known if count and count[1]]

    async def refresh(self, groups: Sequence[PendingGroup]) -> None:
        """Wait a moment for the counts of these rows that are outdated or not made yet."""
        self.latest(())
        outdated = {runtime: self._counts.get(runtime) for runtime in self._outdated(groups)}
        with suppress(TimeoutError):
            async with asyncio.timeout(_PATIENCE_SECONDS):
                while any(self._counts.get(runtime) is count for runtime, count in outdated.items()):
                    await self._counted.wait()

    async def run(self) -> None:
        """Count for the Runtimes where something changed, one at a time, until cancelled."""
        while True:
            await self._wanted.wait()
            began = self._clock.now().ticks
            groups = await self._groups() or ()
            if began > self._wanted_until:
                self._wanted.clear()
                groups = ()
            self._counts = {
                runtime: self._counts[runtime]
                for runtime in waiting_runtimes(groups)
                if runtime in self._counts
            }
            for runtime, state in self._outdated(groups).items():
                self._counts[runtime] = state, await self._count(*runtime)
                self._counted.set()
                self._counted.clear()
            seconds = (self._clock.now().ticks - began) / SECOND
            await asyncio.sleep(max(_PAUSE_FACTOR * seconds, _SHORTEST_PAUSE_SECONDS))

    async def _count(self, namespace: str, runtime: str) -> MissingPodsDocument | None:
        try:
            return await self._answers.missing_pods(namespace, runtime)
        except Exception as defect:  # noqa: BLE001 - placements must go on without the count
            self._log.warning(
                "cannot count the missing pods", namespace=namespace, runtime=runtime, error=repr(defect)
            )
            return None

    def _outdated(self, groups: Sequence[PendingGroup]) -> dict[_Runtime, Hashable]:
        """Return the Runtimes whose count was made for another state, each with its present one."""
        waiting: defaultdict[_Runtime, list[Hashable]] = defaultdict(list)
        for group in groups:
            waiting[group.namespace, group.runtime].append((group.count, group.arrival, group.reason))
        outdated: dict[_Runtime, Hashable] = {}
        for runtime in waiting_runtimes(groups):
            profile = self._engine.profiles.of(runtime[1])
            watched = self._engine.watches.of(runtime[1])
            cache = self._engine.cache
            state = (
                cache.version(runtime[0]),
                cache.cluster_usage(),
                ref(profile),
                watched,
                *waiting[runtime],
            )
            if runtime not in self._counts or self._counts[runtime][0] != state:
                outdated[runtime] = state
        return outdated
