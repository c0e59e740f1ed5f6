"""A cluster in virtual time, and a scheduler on it."""

import asyncio
import io
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from copy import deepcopy
from random import Random
from typing import Any

from kruntimes_core.cluster.leader_election.protocol import AlwaysLeading
from kruntimes_core.cluster.observability.log import Level, Log
from kruntimes_core.cluster.scheduler.scheduler import Scheduler
from kruntimes_core.engine.engine import Settings
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.testing.builders import NOW
from kruntimes_core.testing.harness import ObjectTracker, SimulatedCluster
from virtual.time import InlinePlanner, VirtualClock, run_virtual
from virtual.transport import FaultyTransport

_BEAT_SECONDS = 5.0
Backup = tuple[Any, int, Any]


class VirtualCluster(SimulatedCluster):
    """An API server in virtual time. Every Pod made by `pod` gets a heartbeat every 5 s."""

    def __init__(self) -> None:
        self.clock = VirtualClock(NOW)
        super().__init__(ObjectTracker(now=lambda: self.clock.now().wall), lambda: self.clock.now().wall)
        self.api = FaultyTransport(self.server.api)
        self._beating_task: asyncio.Task[None] | None = None

    def start_beating(self) -> None:
        """Let Pods send heartbeats from now on."""
        self._beating_task = asyncio.create_task(self._beat())

    def stop_beating(self) -> None:
        """Let no Pod send heartbeats any more."""
        if self._beating_task is not None:
            self._beating_task.cancel()

    async def passes(self, seconds: float) -> None:
        """Let virtual time pass."""
        await asyncio.sleep(seconds)

    def backup(self) -> Backup:
        """The stored objects as they are now, for `restore`."""
        store = self.server.api.store
        objects = {name: dict(table._objects) for name, table in store._tables.items()}
        return objects, store.version, deepcopy(self.server.invariants)

    def restore(self, backup: Backup, *, bump: bool) -> None:
        """Restore etcd and restart the server. bump: with `--bump-revision --mark-compacted`."""
        store = self.server.api.store
        objects, version, self.server.invariants = backup
        store.version = store.version + 1000 if bump else version
        for name, table in store._tables.items():
            table._objects = dict(objects.get(name, {}))
            table.history._changes.clear()
            table.history._versions.clear()
            table.history.forgotten = store.version
        for stream in self.api.streams:
            stream.cut()

    async def _beat(self) -> None:
        while True:
            await asyncio.sleep(_BEAT_SECONDS)
            self.beat_all()


def virtual_scheduler(**arguments: Any) -> Scheduler:
    """A scheduler in virtual time, which leads from the beginning unless the arguments say otherwise."""
    usual: dict[str, Any] = {
        "settings": Settings(),
        "random": Random(7),
        "plugin_worker": InlinePlanner(),
        "leadership": AlwaysLeading(),
    }
    return Scheduler(**usual | arguments)


class SchedulerCluster(VirtualCluster):
    """An API server and one scheduler, in virtual time."""

    def __init__(self, profiles: Profiles, **options: Any) -> None:
        super().__init__()
        self.lines = io.StringIO()
        log = Log(self.lines, self.clock, Level.TRACE)
        usual = {"profiles": profiles, "transport": self.api, "clock": self.clock, "log": log}
        self._arguments: dict[str, Any] = usual | options
        self.scheduler = virtual_scheduler(**self._arguments)
        self.running: asyncio.Task[None] | None = None

    def succeed(self) -> None:
        """Put a scheduler that knows nothing in the place of one that was stopped; it is still to start."""
        anew = {"plugin_worker": InlinePlanner(), "leadership": AlwaysLeading()}
        self.scheduler = virtual_scheduler(**self._arguments | anew)

    def start(self) -> None:
        """Start the scheduler, and the heartbeats."""
        self.running = asyncio.create_task(self.scheduler.run())
        self.start_beating()

    async def passes(self, seconds: float) -> None:
        """Let virtual time pass. A scheduler that ended with a defect raises it here."""
        await super().passes(seconds)
        if self.running is not None and self.running.done():
            self.running.result()

    async def end_scheduler(self) -> None:
        """Stop the scheduler cleanly."""
        self.scheduler.stop()
        if self.running is not None:
            await self.running
        self.stop_beating()

    @asynccontextmanager
    async def playing(self) -> AsyncIterator[None]:
        """After a scene, which calls `start` itself, check that no Run was stuck, and stop the scheduler."""
        try:
            yield
            assert not self.scheduler.engine.counters.recoveries, "a Run was stuck"
        finally:
            await self.end_scheduler()

    def why_not_ready(self) -> list[str]:
        """What keeps the scheduler from being ready."""
        return [check.why for check in self.scheduler.ready() if not check.passes]

    @property
    def log(self) -> str:
        """All log lines so far."""
        return self.lines.getvalue()


def play[T](
    profiles: Profiles,
    scene: Callable[[Any], Awaitable[T]],
    *,
    on: Callable[..., Any] = SchedulerCluster,
    **options: Any,
) -> T:
    """Play a scene in virtual time on a new cluster, and return the scene's result.

    on: the class of the cluster. Its method `playing` says what is checked and stopped afterwards.
    options: further arguments of that class. `SchedulerCluster` takes those of `Scheduler`.
    """

    async def main() -> T:
        site = on(profiles, **options)
        async with site.playing():
            return await scene(site)

    return run_virtual(main())
