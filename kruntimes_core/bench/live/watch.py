"""The bench's own view: every version of its Runs and Pods, as its own watches show them."""

import asyncio
import time
from collections.abc import Callable, Container, Coroutine, Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from random import Random
from typing import Any

from kruntimes_core.bench.objects import BENCH_LABEL, COHORT_LABEL
from kruntimes_core.cluster.client.resources import PODS, RUNS, ApiResource
from kruntimes_core.cluster.client.transport import Transport
from kruntimes_core.cluster.clock import Clock
from kruntimes_core.cluster.informers.event_handler import ResourceEventHandler
from kruntimes_core.cluster.informers.reflector import Reflector
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.fake_cluster.invariants import (
    READERS,
    InvariantChecker,
    ObjectVersion,
    PodVersion,
    RunVersion,
    Violation,
)

RunListener = Callable[[RunVersion, float], None]
"""Called with each version of a Run, and when it was seen (seconds of a monotonic clock)."""
_Known = dict[tuple[str, str], Any]


class BenchWatch:
    """Two watches over all namespaces, only of objects with the bench's label."""

    def __init__(self, transport: Transport, clock: Clock, random: Random, log: Log, bench: str) -> None:
        self.history: list[ObjectVersion] = []
        """Every version that was seen. The versions of one resource are in order."""
        self.runs: dict[tuple[str, str], RunVersion] = {}
        """The newest version of each Run that exists, by namespace and name."""
        self.pods: dict[tuple[str, str], PodVersion] = {}
        self.listeners: list[RunListener] = []
        self._deleted_uids: set[str] = set()
        """UIDs of what the bench deleted."""
        self._clearing = False
        self._lists = 0
        self._last_run_change = 0.0
        self._changed = asyncio.Event()
        selector = (("labelSelector", f"{BENCH_LABEL}={bench}"),)
        self._reflectors = [
            Reflector(
                transport=transport,
                handler=self._event_handler(replace(resource, selector=selector), known),
                clock=clock,
                random=random,
                log=log,
                changed=self._changed.set,
            )
            for resource, known in ((RUNS, self.runs), (PODS, self.pods))
        ]

    def tasks(self) -> list[Coroutine[None, None, None]]:
        """Return the coroutines that the caller must run for as long as it wants to watch."""
        return [reflector.run() for reflector in self._reflectors]

    async def started(self) -> None:
        """Wait until both watches are open."""
        await self.until(lambda: all(reflector.status.following for reflector in self._reflectors))

    async def until(self, is_true: Callable[[], bool], seconds: float | None = None) -> bool:
        """Wait until a condition is true, checking it at each event. Return False if `seconds` pass first."""
        try:
            async with asyncio.timeout(seconds):
                while not is_true():
                    self._changed.clear()
                    await self._changed.wait()
        except TimeoutError:
            return False
        return True

    async def quiet(self, seconds: float, longest: float) -> bool:
        """Wait until no Run has changed for `seconds`. Return False if `longest` seconds pass first."""
        deadline = time.monotonic() + longest
        while time.monotonic() < deadline:
            remaining = self._last_run_change + seconds - time.monotonic()
            if remaining <= 0:
                return True
            await asyncio.sleep(remaining)
        return False

    @contextmanager
    def clearing(self) -> Iterator[None]:
        """Treat deletions during the block as the bench's own."""
        self._clearing = True
        try:
            yield
        finally:
            self._clearing = False

    @property
    def gaps(self) -> int:
        """How often a watch was interrupted so that versions may have been missed: it was listed again."""
        return max(self._lists - len(self._reflectors), 0)

    def violations(self, own: Container[str]) -> list[Violation]:
        """Check the history against the invariants in the order of its versions, and return the violations.

        own: the resourceVersions that the bench wrote, which are not judged.
        """
        checker = InvariantChecker(cohort_label=COHORT_LABEL)
        found: list[Violation] = []
        for seen in sorted(self.history, key=lambda seen: int(seen.version)):
            by_bench = seen.version in own or (seen.gone and seen.uid in self._deleted_uids)
            found += checker.take(seen, judged=not by_bench)
        return found

    # What the watches say

    def _event_handler(self, resource: ApiResource, known: _Known) -> ResourceEventHandler:
        return ResourceEventHandler(
            resource=resource,
            namespace=None,
            decode=READERS[resource.plural],
            observe=lambda seen: seen,
            gone=partial(ObjectVersion, gone=True),
            listed=lambda *, observations, **_: observations,
            handle=partial(self._apply, known),
        )

    def _apply(self, known: _Known, seen: ObjectVersion | tuple[ObjectVersion, ...]) -> None:
        """Apply a new version, a deletion, or a complete list."""
        if isinstance(seen, tuple):
            self._replace(known, seen)
        elif seen.gone:
            last = known.pop((seen.namespace, seen.name), None)
            if last is not None and last.uid == seen.uid:
                if self._clearing:
                    self._deleted_uids.add(seen.uid)
                self._record(replace(last, version=seen.version, gone=True))
        else:
            known[seen.namespace, seen.name] = seen
            self._record(seen)

    def _record(self, seen: ObjectVersion) -> None:
        at = time.monotonic()
        self.history.append(seen)
        if isinstance(seen, RunVersion):
            if not seen.gone:
                self._last_run_change = at
            for listener in self.listeners:
                listener(seen, at)
        self._changed.set()

    def _replace(self, known: _Known, listed: tuple[ObjectVersion, ...]) -> None:
        """Replace the known objects with a complete list. Any list after the first may hide versions."""
        self._lists += 1
        for key in known.keys() - {(seen.namespace, seen.name) for seen in listed}:
            self._apply(known, replace(known[key], gone=True))
        for seen in listed:
            last = known.get((seen.namespace, seen.name))
            if last is None or last.version != seen.version:
                self._apply(known, seen)
