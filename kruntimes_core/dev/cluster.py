"""A development cluster in one process; its parts speak HTTP with each other, over loopback."""

import asyncio
import errno
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable, Mapping
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from random import Random

from kruntimes_core import __version__
from kruntimes_core.cluster.client.connection import Connection
from kruntimes_core.cluster.client.http import HttpTransport
from kruntimes_core.cluster.clock import Clock
from kruntimes_core.cluster.event_recorder.recorder import EventSettings, events_to
from kruntimes_core.cluster.leader_election.lease_lock import new_identity
from kruntimes_core.cluster.leader_election.protocol import AlwaysLeading
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.cluster.scheduler.scheduler import Scheduler
from kruntimes_core.dev.metrics_api import serve_metrics
from kruntimes_core.dev.nodes import create_nodes
from kruntimes_core.dev.overview import PhaseCounts
from kruntimes_core.dev.workload import NAMESPACE, Submission, feed, runtime
from kruntimes_core.engine.engine import Settings
from kruntimes_core.fake_cluster.apiserver.http.embedded import EmbeddedServer
from kruntimes_core.fake_cluster.runtimes.behaviour import Behaviour
from kruntimes_core.fake_cluster.runtimes.simulated_runtimes import SimulatedRuntimes
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.model.messages import InputError
from kruntimes_core.plugin_execution.worker_and_watchdog import PluginWorker
from kruntimes_core.server.startup import first_defect

_IN_FLIGHT = 32
_SPARE_CONNECTIONS = 8
_STALL_CHECK_SECONDS = 0.5


class _NoCredentials:
    """The credentials for a server that asks for none."""

    async def authorization(self) -> str | None:
        """Return None, so that no Authorization header is sent."""
        return None

    async def renew(self) -> None:
        """Do nothing, because there is nothing to renew."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DevSettings:
    """What a development cluster starts with."""

    runtimes: tuple[str, ...]
    pods: int
    """The number of Pods of each Runtime."""
    capacity: Mapping[str, str]
    """What each Pod advertises: resource to quantity."""
    behaviour: Behaviour
    port: int
    """The port of the API server, or 0 for any free port."""
    stall_seconds: float = 10.0
    """With `--exit-when-done`, give up once all Runs have waited this long."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DevScheduling:
    """What places the Runs: the profiles, the worker that has built them, and the settings of the rest."""

    profiles: Profiles
    plugin_worker: PluginWorker
    engine: Settings
    events: EventSettings


class DevCluster:
    """A cluster whose API is served, and whose Runs are placed and executed while `run` runs."""

    def __init__(
        self,
        server: EmbeddedServer,
        scheduler: Scheduler,
        runtimes: SimulatedRuntimes,
        counts: PhaseCounts,
        stall_seconds: float,
    ) -> None:
        self.server = server
        self.scheduler = scheduler
        self.counts = counts
        self.stalled = False
        """Whether it ended because all Runs waited for too long."""
        self._stall_seconds = stall_seconds
        self.all_arrived = False
        """Whether every object of the workload was created."""
        self.caption = ""
        """What the latest objects of the workload show."""
        self._runtimes = runtimes

    @property
    def finished(self) -> bool:
        """Whether all of the workload arrived, and every Run has ended."""
        return self.all_arrived and not self.counts.unfinished

    def stop(self) -> None:
        """End `run`: no new cycle begins, and binds in flight settle."""
        self.scheduler.stop()

    async def run(
        self,
        arrivals: Iterable[Submission],
        *more: Callable[[], Coroutine[None, None, None]],
        exit_when_done: bool,
    ) -> None:
        """Run the cluster until `stop` is called, or until any of its parts raises an exception.

        more: functions to run in the background meanwhile.
        exit_when_done: whether to stop also when every Run has ended, or all have waited for too long.
        """
        try:
            async with asyncio.TaskGroup() as group:
                background = [
                    group.create_task(self._runtimes.run()),
                    group.create_task(self._feed(arrivals)),
                ]
                background += [group.create_task(function()) for function in more]
                if exit_when_done:
                    self.server.api.observers.append(lambda _: self._stop_when_done())
                    background.append(group.create_task(self._stop_when_stalled()))
                await self.scheduler.run()
                for task in background:
                    task.cancel()
        except BaseExceptionGroup as errors:
            raise first_defect(errors) from errors

    async def _feed(self, arrivals: Iterable[Submission]) -> None:
        await feed(self.server.api, arrivals, self._announce)
        self.all_arrived = True

    def _announce(self, caption: str) -> None:
        self.caption = caption

    def _stop_when_done(self) -> None:
        if self.finished:
            self.stop()

    async def _stop_when_stalled(self) -> None:
        while not (self.all_arrived and self.counts.stalled_seconds() >= self._stall_seconds):
            await asyncio.sleep(_STALL_CHECK_SECONDS)
        self.stalled = True
        self.stop()


@asynccontextmanager
async def dev_cluster(
    settings: DevSettings, placing: DevScheduling, clock: Clock, log: Log
) -> AsyncIterator[DevCluster]:
    """Serve a cluster with its Runtimes during the block. Raise `InputError` if the port cannot be used."""
    server = EmbeddedServer(port=settings.port, log=log)
    counts = PhaseCounts(clock)
    server.api.observers.append(counts.note)
    random = Random(settings.behaviour.seed)  # noqa: S311 - for jitter
    async with AsyncExitStack() as stack:
        try:
            await stack.enter_async_context(server)
        except OSError as error:
            reason = "the port is in use" if error.errno == errno.EADDRINUSE else error.strerror or str(error)
            address = f"127.0.0.1:{settings.port}"
            raise InputError(f"cannot listen on {address}: {reason}: choose another --port") from error
        transports = [await stack.enter_async_context(_transport(server)) for _ in range(3)]
        for_scheduler, for_events, for_pods = transports
        # Each watch of a plugin keeps a connection open, so 0 lifts the limit.
        for_plugins = await stack.enter_async_context(_transport(server, connections=0))
        scheduler = Scheduler(
            profiles=placing.profiles,
            settings=placing.engine,
            transport=for_scheduler,
            clock=clock,
            random=random,
            plugin_worker=placing.plugin_worker,
            leadership=AlwaysLeading(),
            log=log,
            in_flight=_IN_FLIGHT,
            events=events_to(for_events, new_identity(), placing.events),
            watch_transport=for_plugins,
        )
        runtimes = SimulatedRuntimes(
            behaviour=settings.behaviour, transport=for_pods, clock=clock, random=random, log=log
        )
        create_nodes(server.api)
        serve_metrics(server.api, placing.profiles)
        _create_runtimes(server, settings)
        yield DevCluster(server, scheduler, runtimes, counts, settings.stall_seconds)


def _create_runtimes(server: EmbeddedServer, settings: DevSettings) -> None:
    resource = server.api.resources.named("runtimes")
    for name in settings.runtimes:
        server.api.create(resource, NAMESPACE, runtime(name, settings.pods, settings.capacity))


def _transport(server: EmbeddedServer, connections: int = _IN_FLIGHT + _SPARE_CONNECTIONS) -> HttpTransport:
    return HttpTransport(
        Connection(server=server.url, credentials=_NoCredentials(), origin="kruntimes dev"),
        user_agent=f"kruntimes-dev/{__version__}",
        connections=connections,
    )
