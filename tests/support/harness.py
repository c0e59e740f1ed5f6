"""The testing kit's scheduler in virtual time, with the faults, steps and counts that our own tests need.

For example:

    scheduler = SteppedScheduler(installed_profiles())
    scheduler.pod("py-0", runs=4)
    scheduler.run("r1")
    scheduler.settle()
    assert scheduler.pod_of("r1") == "py-0"
"""

from collections import Counter, deque
from collections.abc import Callable, Mapping
from datetime import timedelta
from typing import Any

from kruntimes_core.engine.api_calls import (
    ApiCall,
    OutcomeUnknown,
    Read,
    ReadResponse,
    Refused,
    Write,
    WriteResponse,
)
from kruntimes_core.engine.clock import Now
from kruntimes_core.engine.counters import WakeupSource
from kruntimes_core.engine.plugin_work import Work, WorkResult
from kruntimes_core.framework.configuration import Configuration, Profiles, build_profiles
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.framework.profile import ActivePlugin, Hook, wrap_hooks
from kruntimes_core.model.snapshot import Pods
from kruntimes_core.testing.builders import NAMESPACE, RUNTIME
from kruntimes_core.testing.harness import VirtualScheduler, WriteFault, apply

ReadFault = Callable[["SteppedScheduler", Read], ReadResponse | None]
"""Decides what happens to a read: returns its response, or None if the response comes later."""


class SteppedScheduler(VirtualScheduler):
    """A `VirtualScheduler` that records its work and its API calls, and can defer or disturb them."""

    def __init__(self, profiles: Profiles, **options: Any) -> None:
        """Create the scheduler. options: those of `VirtualScheduler`."""
        self.read_faults: deque[ReadFault] = deque()
        """What happens to the next reads, one fault each."""
        self.deferred: dict[str, tuple[Write, WriteResponse | None]] = {}
        """Writes that are deferred, by Run UID, with the response if the server gave one."""
        self.requests: list[ApiCall] = []
        """All that was handed to the transport."""
        self.works: Counter[str] = Counter()
        """How often each kind of work was done."""
        super().__init__(profiles, **options)

    def jump(self, seconds: float) -> None:
        """Set the wall clock forward or back, but not the monotonic clock."""
        self.now = Now(self.now.wall + timedelta(seconds=seconds), self.now.ticks)

    def observe(self) -> None:
        """Deliver all changes of the kinds that are not paused, without doing any work."""
        while self.watches.step():
            pass

    def take(self) -> Work:
        """Take one piece of work; raises if there is none."""
        work = self.engine.take(self.now)
        if work is None:
            raise AssertionError("there is no work")
        return work

    def finish(self, work: Work) -> WorkResult:
        """Do a piece of work, and count it."""
        result = super().finish(work)
        self.works[type(work).__name__] += 1
        return result

    def serve_write(self, write: Write) -> WriteResponse | None:
        """Record a write, and serve it."""
        self.requests.append(write)
        return super().serve_write(write)

    def serve_read(self, read: Read) -> ReadResponse | None:
        """What the next fault, or else the server, makes of a read."""
        self.requests.append(read)
        if self.read_faults:
            return self.read_faults.popleft()(self, read)
        return super().serve_read(read)

    def calm(self) -> None:
        """Remove all faults that have not happened yet."""
        self._write_faults.clear()
        self.read_faults.clear()

    def respond(self, write: Write, response: WriteResponse) -> None:
        """Give the engine the response to a write."""
        self.engine.written(write, response, self.now)

    def release(self, name: str, response: WriteResponse | None = None, namespace: str = NAMESPACE) -> None:
        """Release a deferred write of a Run: send it to the server, or deliver its response.

        response: the response that the client gets; by default that of the server.
        """
        uid = next(
            uid
            for uid, (write, _) in self.deferred.items()
            if (write.namespace, write.name) == (namespace, name)
        )
        write, said = self.deferred.pop(uid)
        said = said or apply(self, write)
        self.respond(write, response or said)

    # What was done, sent and written, and what the engine knows

    @property
    def cycles(self) -> int:
        """The number of plans so far."""
        return self.works["PlanWork"]

    def writes(self, name: str) -> list[Write]:
        """The writes for the Runs of a name that were handed to the transport."""
        return [one for one in self.requests if isinstance(one, Write) and one.name == name]

    def reads(self, name: str) -> int:
        """How many reads of the Runs of a name were handed to the transport."""
        return sum(1 for one in self.requests if isinstance(one, Read) and one.name == name)

    def texts(self, name: str) -> list[str]:
        """The waiting messages that were written for a Run, in order."""
        return [
            write.body["status"]["message"]
            for write in self.server.accepted
            if write.name == name and write.body["status"]["phase"] == "Pending"
        ]

    def pods(self, namespace: str = NAMESPACE, runtime: str = RUNTIME) -> Pods:
        """The Pods of a Runtime in the engine's cache, with their usage."""
        return self.engine.cache.snapshot(namespace, runtime, self.now.wall).pods

    def usage(self, name: str = "py-0") -> dict[str, int]:
        """The usage of a Pod in the engine's cache."""
        return dict(self.pods()[name].usage)

    @property
    def wakeups(self) -> dict[WakeupSource, int]:
        """How many wakeups were counted, by source."""
        return {source: number for source, number in self.engine.counters.wakeups.items() if number}


# What may become of a write


def lose_response(scheduler: SteppedScheduler, write: Write) -> WriteResponse:
    """The server applies the write, and then the connection breaks."""
    scheduler.server.patch_status(write)
    return OutcomeUnknown()


def lose_request(scheduler: SteppedScheduler, write: Write) -> WriteResponse:
    """The write never reaches the server, but the client cannot know that."""
    return OutcomeUnknown()


def refuse(status: int, retry_after: float | None = None) -> WriteFault:
    """The server refuses the write with a 4xx `status`; retry_after: seconds."""
    return lambda scheduler, write: Refused(status, retry_after)


def defer_request(scheduler: SteppedScheduler, write: Write) -> None:
    """The write does not reach the server until `SteppedScheduler.release` is called."""
    scheduler.deferred[write.uid] = (write, None)


def defer_response(scheduler: SteppedScheduler, write: Write) -> None:
    """The server applies the write; its response is deferred until `SteppedScheduler.release`."""
    scheduler.deferred[write.uid] = (write, scheduler.server.patch_status(write))


def arrive_late(seconds: float) -> WriteFault:
    """The write reaches the server after some time, and then gets its response."""

    def fault(scheduler: SteppedScheduler, write: Write) -> None:
        scheduler.later(seconds, lambda: scheduler.respond(write, apply(scheduler, write)))

    return fault


def respond_late(seconds: float) -> WriteFault:
    """The server applies the write at once, but the response comes after some time."""

    def fault(scheduler: SteppedScheduler, write: Write) -> None:
        response = apply(scheduler, write)
        scheduler.later(seconds, lambda: scheduler.respond(write, response))

    return fault


def land_late(seconds: float) -> WriteFault:
    """The client gives up at once (outcome unknown); the write reaches the server after some time."""

    def fault(scheduler: SteppedScheduler, write: Write) -> WriteResponse:
        scheduler.later(seconds, lambda: scheduler.server.patch_status(write))
        return OutcomeUnknown()

    return fault


# Plugins


def installed_profiles() -> Profiles:
    """The profiles that the default configuration builds from the installed plugins."""
    return build_profiles(Configuration(), PluginRegistry())


class Calls(list[tuple[str, str, Mapping[str, Any]]]):
    """Calls in their order: plugin, hook, arguments by name."""

    def count(self, hook: str, plugin: str | None = None) -> int:  # type: ignore[override]
        """How often a hook was called, of one plugin or of all."""
        return sum(1 for name, called, _ in self if called == hook and plugin in (None, name))

    @property
    def hooks(self) -> Counter[str]:
        """How often each hook was called."""
        return Counter(hook for _, hook, _ in self)


def watched(profiles: Profiles) -> tuple[Profiles, Calls]:
    """Wrap the profiles so that they record each hook call. Returns them and the list of calls."""
    calls = Calls()

    def noting(plugin: ActivePlugin, name: str, hook: Hook) -> Callable[..., Any]:
        def noted(*arguments: Any) -> Any:
            # Without `targets`: a prefilter that keeps them depends on all of them.
            named = {key: one for key, one in zip(hook.names, arguments, strict=True) if key != "targets"}
            calls.append((plugin.name, name, named))
            return hook.function(*arguments)

        return noted

    return wrap_hooks(profiles, noting), calls
