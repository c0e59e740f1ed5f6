"""Rounds of Runs that are created and deleted, and the memory that a whole scheduler keeps of them.

`python tests/tools/plateau.py [ROUNDS]` prints the resident memory after each round.
"""

import asyncio
import io
import json
import resource
import sys
from collections import defaultdict
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import asynccontextmanager
from datetime import datetime
from itertools import count
from pathlib import Path

from virtual.calls import line, status, target
from virtual.scheduler_cluster import virtual_scheduler
from virtual.time import VirtualClock, run_virtual

from kruntimes_core.cluster.client.transport import Call, Response
from kruntimes_core.cluster.event_recorder.recorder import EventSink
from kruntimes_core.cluster.garbage_collection import freeze_regularly
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.cluster.scheduler.scheduler import Scheduler
from kruntimes_core.framework.configuration import build_profiles, configuration_from
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.model.fields import ObjectDict
from kruntimes_core.testing.builders import NOW
from kruntimes_core.testing.objects import affinity_object, pod_object, run_object, term_object

MakeRun = Callable[[int], ObjectDict]
"""Makes the Run with a number. Its name is `run-NUMBER`."""


class ForgetfulServer:
    """An API server that stores no object, so that the memory of the process is the scheduler's."""

    def __init__(self, make_run: MakeRun, pods: int) -> None:
        self._make_run = make_run
        self._pods = pods
        self._versions = count(10)
        self._events: defaultdict[str, asyncio.Queue[bytes]] = defaultdict(lambda: asyncio.Queue(1))
        self.binds = 0
        self.write_status = 200
        """The HTTP status of each write to a Run. A write is applied unless that is a 4xx."""

    async def send_heartbeats(self, at: datetime) -> None:
        """Send a new heartbeat of each Pod to the watch."""
        for number in range(self._pods):
            pod = pod_object(
                f"py-{number}", version=str(next(self._versions)), capacity={"runs": 1_000}, probed_at=at
            )
            await self._events["pods"].put(line("MODIFIED", pod))

    async def send(self, kind: str, number: int, written: ObjectDict | None = None) -> bytes:
        """Send the next version of a Run to the watch, and return that version."""
        run = self._make_run(number)
        run["status"] |= written or {}
        run["metadata"] |= {"resourceVersion": str(next(self._versions)), "generation": 1}
        await self._events["runs"].put(line(kind, run))
        return json.dumps(run).encode()

    async def request(self, call: Call) -> Response:
        """See `Transport`. Every list is empty."""
        what = target(call)
        if what.plural == "events":
            return Response(201 if what.verb == "create" else 200, b"{}")
        if what.name is None:
            return Response(200, b'{"metadata": {"resourceVersion": "9"}, "items": []}')
        if what.verb == "get":
            return status(503)
        if 400 <= self.write_status < 500:
            return status(self.write_status)
        written = json.loads(call.body)["status"]
        self.binds += bool(written.get("assignedPod"))
        run = await self.send("MODIFIED", int(what.name.removeprefix("run-")), written)
        return Response(200, run) if self.write_status == 200 else status(self.write_status)

    async def stream(self, call: Call) -> AsyncGenerator[bytes]:
        """See `Transport`."""
        yield b""
        events = self._events[target(call).plural]
        while True:
            yield await events.get()


class Rounds:
    """A scheduler with the default plugins, in virtual time."""

    def __init__(self, make_run: MakeRun, pods: int) -> None:
        self.server = ForgetfulServer(make_run, pods)
        self._clock = clock = VirtualClock(NOW)
        self.scheduler: Scheduler = virtual_scheduler(
            profiles=build_profiles(configuration_from(None), PluginRegistry()),
            transport=self.server,
            clock=clock,
            log=Log(io.StringIO(), clock),
            events=EventSink(transport=self.server, instance="scheduler"),
        )
        self.created = 0

    async def play(self, runs: int) -> None:
        """Create Runs, and delete them when they are placed or have their message and their Event."""
        numbers = range(self.created, self.created + runs)
        self.created += runs
        await self.server.send_heartbeats(self._clock.now().wall)
        for kind in ("ADDED", "DELETED"):
            for number in numbers:
                await self.server.send(kind, number)
            await asyncio.sleep(90)


@asynccontextmanager
async def rounds_of(make_run: MakeRun, pods: int = 20) -> AsyncIterator[Rounds]:
    """A running scheduler, until the block ends."""
    rounds = Rounds(make_run, pods)
    running = asyncio.create_task(rounds.scheduler.run())
    await asyncio.sleep(1)
    yield rounds
    rounds.scheduler.stop()
    await running


def with_affinity(number: int, values: int) -> ObjectDict:
    """A Run with its own selector. Every fourth waits, and the others are placed; twenty share a label."""
    listed = [f"value-{number:06}-{each}" for each in range(values)]
    operator = "NotIn" if number % 4 == 3 else "In"
    term = term_object(expressions=[{"key": "cohort", "operator": operator, "values": listed}])
    kinds = [
        {"required": [term]},
        {"required_anti": [term]},
        {"preferred": [(50, term)]},
        {"required": [term]},
    ]
    return run_object(
        f"run-{number}", labels={"cohort": f"c{number // 20}"}, affinity=affinity_object(**kinds[number % 4])
    )


def _mixed(number: int) -> ObjectDict:
    """Selectors from 30 bytes to 30 kB, because each cache takes only entries up to some size."""
    return with_affinity(number, 2_000 if number % 25 == 0 else (1, 1, 10, 50, 200)[number % 5])


async def _print_rounds(number: int) -> None:
    async with rounds_of(_mixed) as rounds:
        freezing = asyncio.create_task(freeze_regularly(lambda: True))
        for turn in range(number + 1):
            if turn:
                await rounds.play(1_200)
            resident = int(Path("/proc/self/statm").read_text().split()[1]) * resource.getpagesize()
            print(f"after {turn} rounds, {rounds.server.binds} binds: {resident / 1e6:.0f} MB", flush=True)  # noqa: T201
        freezing.cancel()


if __name__ == "__main__":
    run_virtual(_print_rounds(int(sys.argv[1]) if sys.argv[1:] else 80))
