"""A scheduler under the real watchdog, with hooks that take virtual time. It records work and calls."""

import asyncio
import io
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from random import Random
from types import SimpleNamespace
from typing import Any

from greenlet import getcurrent
from virtual.scheduler_cluster import SchedulerCluster
from virtual.time import VirtualClock

from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.engine.clock import ticks
from kruntimes_core.engine.engine import Settings
from kruntimes_core.engine.plugin_work import PluginWork, RecheckWork
from kruntimes_core.framework.profile import Profiles
from kruntimes_core.plugin_execution.worker_and_watchdog import Done, ThreadPluginWorker
from tests.faults.threads import VirtualThread

ROUND_SECONDS = 300
_WORK_SECONDS = 0.0002
"""The mean time that a piece of work takes before its first hook."""
_LOOK_SECONDS = 0.001


def now() -> float:
    return asyncio.get_running_loop().time()


@dataclass
class Piece:
    """A piece of work that the worker was given."""

    kind: type
    began: float
    ended: float | None = None
    calls: list[str] = field(default_factory=list)
    """The names that its hooks gave to `takes`."""

    @property
    def seconds(self) -> float:
        return (self.ended or now()) - self.began


def takes(seconds: float, name: str = "filter", *, interruptible: bool = True) -> None:
    """Record the call of a hook under a name, and let virtual time pass in it."""
    thread = getcurrent().thread
    thread.piece.calls.append(name)
    if seconds:
        thread._sleep(seconds, interruptible=interruptible)


class _Thread(VirtualThread):
    def __init__(self, worker: RecordingWorker, ended: Callable) -> None:
        record = SimpleNamespace(random=Random, plugin_seconds=_WORK_SECONDS, count=len)
        super().__init__("", record, len(worker.threads), ended)
        self._worker = worker

    def execute(self, job: Callable[[], None]) -> None:
        self.piece = self._worker.pieces[-1]
        super().execute(job)


class RecordingWorker(ThreadPluginWorker):
    """The real worker with its usual time limit, on threads in virtual time."""

    def __init__(self) -> None:
        self.pieces: list[Piece] = []
        self.threads: list[_Thread] = []
        self.lines = io.StringIO()
        super().__init__(Log(self.lines, VirtualClock()), moment_seconds=0, new_thread=self._add_thread)

    def _add_thread(self, ended: Callable) -> _Thread:
        self.threads.append(_Thread(self, ended))
        return self.threads[-1]

    def submit(self, work: PluginWork, done: Done) -> None:
        piece = Piece(type(work), now())
        self.pieces.append(piece)

        def finished(result: object) -> None:
            piece.ended = now()
            done(result)

        super().submit(work, finished)


class TimedCluster(SchedulerCluster):
    """A scheduler that needs no heartbeats, and sweeps only when a round of the recheck begins."""

    def __init__(self, profiles: Profiles, round_seconds: float = ROUND_SECONDS) -> None:
        self.worker = RecordingWorker()
        settings = Settings(
            heartbeat_staleness=ticks(100_000),
            sweep_interval=ticks(100_000),
            recheck_interval=ticks(round_seconds),
        )
        super().__init__(profiles, plugin_worker=self.worker, settings=settings)

    @property
    def errors(self) -> list[tuple[str, str]]:
        """The plugin and the hook of each error that was counted."""
        return list(self.scheduler.engine.counters.plugin_errors.elements())

    def start_beating(self) -> None:
        """Send no heartbeats, because each would change a Pod and so cause calls."""

    @asynccontextmanager
    async def playing(self) -> AsyncIterator[None]:
        """Also start the scheduler before the scene."""
        self.start()
        async with super().playing():
            yield

    async def until(self, moment: float) -> None:
        """Let time pass until so many seconds after the start."""
        await self.passes(moment - now())

    async def wait_of(self, name: str, **fields: Any) -> float:
        """Create a Run, let time pass until it has a Pod, and return the seconds that this took."""
        began = now()
        self.run(name, **fields)
        while self.pod_of(name) is None:
            assert now() - began < 60, f"{name} gets no Pod"
            await self.passes(_LOOK_SECONDS)
        return now() - began

    async def calls_ahead_of(self, name: str, **fields: Any) -> list[str]:
        """Like `wait_of`, but return the calls of all work that was under way while the Run waited."""
        began = now()
        await self.wait_of(name, **fields)
        return self.calls(since=began)

    def pieces(self, since: float = 0) -> list[Piece]:
        """Return the work that had not ended at a moment."""
        return [piece for piece in self.worker.pieces if piece.ended is None or piece.ended > since]

    def slices(self, since: float = 0) -> list[Piece]:
        """Return the slices of the recheck among `pieces`."""
        return [piece for piece in self.pieces(since) if piece.kind is RecheckWork]

    def calls(self, since: float = 0) -> list[str]:
        """Return the calls of `pieces`."""
        return [call for piece in self.pieces(since) for call in piece.calls]

    def repeated_calls(self, since: float = 0) -> list[str]:
        """Return the calls of `slices`."""
        return [call for piece in self.slices(since) for call in piece.calls]
