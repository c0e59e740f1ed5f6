"""A transport that sends Events to the embedded API server, with injectable faults."""

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable
from functools import cached_property
from typing import Any, Protocol

from virtual.calls import Fault
from virtual.direct import DirectTransport
from virtual.scheduler_cluster import SchedulerCluster, play
from virtual.time import VirtualClock

from embedded.bodies import namespace_body
from harness import SteppedScheduler
from kruntimes_core.cluster.client.transport import Call, MaybeSentError, NotSentError, Response
from kruntimes_core.cluster.event_recorder.recorder import EventRecorder, EventSettings, EventSink, events_to
from kruntimes_core.engine.clock import ticks
from kruntimes_core.engine.pending_runs import PendingRuns
from kruntimes_core.fake_cluster.apiserver.server import ApiServer
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.testing.builders import NOW
from kruntimes_core.testing.harness import ObjectTracker
from kruntimes_core.testing.plugins import profiles_of

Object = dict[str, Any]
INSTANCE = "host_1"
AFTER, REPEAT = 5.0, 20.0
"""Seconds; short, because each second of a scheduler in virtual time costs a bit of a real one."""


class EventWay:
    """A `Transport` only for Events. It records when each request was sent."""

    def __init__(self) -> None:
        self.faults: list[Fault] = []
        self.calls: list[tuple[float, Call]] = []
        """What was handed over, with its time."""
        self.at_a_time = 0
        """The most requests that were under way together."""
        self._under_way = 0

    @cached_property
    def server(self) -> ApiServer:
        """The API server. It is created lazily, inside the event loop that uses it."""
        clock = VirtualClock(NOW)
        return ObjectTracker(now=lambda: clock.now().wall).api

    def sink(self, *, after: float = AFTER, repeat: float = REPEAT, **settings: Any) -> EventSink | None:
        """The Event sink with which a scheduler uses this transport. Durations are in seconds."""
        made = EventSettings(after=ticks(after), repeat=ticks(repeat), **settings)
        return events_to(self, INSTANCE, made)

    def namespace(self, name: str) -> None:
        """Create a namespace."""
        self.server.create(self.server.resources.named("namespaces"), None, namespace_body(name))

    @property
    def events(self) -> list[Object]:
        """The stored Events, oldest first."""
        found = self.server.list(self.server.resources.named("events", "events.k8s.io"))
        return sorted(found, key=lambda event: int(event["metadata"]["resourceVersion"]))

    def of(self, name: str) -> list[Object]:
        """The Events about an object."""
        return [event for event in self.events if event["regarding"]["name"] == name]

    def said(self) -> list[tuple[str, str, int]]:
        """Of each Event: the object, the reason, and how often it was observed."""
        return sorted(
            (one["regarding"]["name"], one["reason"], one.get("series", {}).get("count", 1))
            for one in self.events
        )

    def forget(self) -> None:
        """Delete all Events, as their time to live does."""
        for event in self.events:
            metadata = event["metadata"]
            resource = self.server.resources.named("events", "events.k8s.io")
            self.server.delete(resource, metadata["namespace"], metadata["name"])

    async def request(self, call: Call) -> Response:
        """See `Transport`."""
        if call.gate is not None and not call.gate():
            raise NotSentError("the gate is closed")
        self.calls.append((asyncio.get_running_loop().time(), call))
        self._under_way += 1
        self.at_a_time = max(self.at_a_time, self._under_way)
        try:
            async with asyncio.timeout(call.timeout_seconds):
                for fault in list(self.faults):
                    answer = await fault(call)
                    if answer is not None:
                        return answer
                return await self.arrives(call)
        except TimeoutError as error:
            raise MaybeSentError(f"no response within {call.timeout_seconds:g} s") from error
        finally:
            self._under_way -= 1

    async def arrives(self, call: Call) -> Response:
        """Pass a call to the server, without faults, and return its response."""
        return DirectTransport(self.server).serve(call)

    def stream(self, call: Call) -> AsyncGenerator[bytes]:
        """Nobody watches Events here."""
        raise AssertionError(f"{call.path} is watched")


Scene = Callable[[SchedulerCluster, EventWay], Awaitable[None]]


def recorder_of(site: SchedulerCluster) -> EventRecorder:
    """What sends the Events of the scheduler."""
    announcer = site.scheduler.event_recorder
    assert announcer is not None
    return announcer


def no_waiting_runs() -> PendingRuns:
    """The Pending Runs of an engine that has none."""
    return SteppedScheduler(profiles_of()).engine.pending


class Play(Protocol):
    """What the fixture `announced` gives."""

    def __call__(self, scene: Scene, *, of: Profiles | None = None, **settings: Any) -> None:
        """Play a scene with the supplied plugins, or with `of`. settings: see `EventWay.sink`."""


def play_announced(profiles: Profiles, scene: Scene, **settings: Any) -> None:
    """Play a scene with a scheduler that sends Events."""
    way = EventWay()
    play(profiles, lambda site: scene(site, way), events=way.sink(**settings))
