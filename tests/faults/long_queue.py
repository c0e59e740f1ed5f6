"""The whole scheduler with a long queue in virtual time, and a disturbance that is repeated.

Work is counted in lines of the scheduler that run. Each line takes a little virtual time, so that the
scheduler's time slices end as they do on a real clock.
"""

import asyncio
import io
from collections import Counter, deque
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from itertools import count

from counting.effort import counted_lines
from virtual.calls import Fault, target
from virtual.scheduler_cluster import VirtualCluster, virtual_scheduler
from virtual.time import VirtualLoop

from kruntimes_core import Reject, Watch
from kruntimes_core.cluster.event_recorder.recorder import EventSink
from kruntimes_core.cluster.leader_election.elector import LeaderElector, LeaseDurations, LeaseTerm
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.engine.engine import Settings
from kruntimes_core.engine.runs import RunEntry
from kruntimes_core.framework.configuration import Configuration, Profiles
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.objects import affinity_object, term_object
from kruntimes_core.testing.plugins import active_plugin, fake_plugin, profiles_of, supplied_plugins

PODS = [f"py-{number}" for number in range(4)]
WAITING_FOR_EACH_ACTIVE = 5
_LINE_SECONDS = 1e-6
_MESSAGE_SECONDS = 1.9
"""Just within the limit of a request, so that most messages are still unwritten when a disturbance comes."""


def _with_term(labels: dict[str, str]) -> dict:
    return {"labels": labels, "affinity": affinity_object(required=[term_object(labels)])}


def _own_request(number: int) -> dict:
    return {"requests": {"memory": f"{100 + number}Ki"}, "labels": {"tenant": "a", "priority": str(number)}}


WORKLOADS: dict[str, Callable[[int, int], dict]] = {
    "equal": lambda number, active: {},
    "one selector": lambda number, active: _with_term({"app": "a"}),
    "a selector for each job": lambda number, active: _with_term({"job": f"j{number % (3 * active)}"}),
    "at a limit": lambda number, active: _own_request(number),
    "at a limit of its own": lambda number, active: _own_request(number),
    "all rules": lambda number, active: _own_request(number),
    "a watch": lambda number, active: _own_request(number),
}
"""The fields of a Run, by its number and by how many Runs are active. The cluster chooses the plugins."""


class LongQueueCluster(VirtualCluster):
    """Full Pods, a long queue, and a scheduler that leads by a Lease and serves one namespace."""

    def __init__(self, workload: str, waiting: int) -> None:
        super().__init__()
        self.workload, self.size, self._numbers = workload, waiting, count()
        self.slots = waiting // WAITING_FOR_EACH_ACTIVE // len(PODS)
        self.waiting: dict[str, None] = {}
        self.active: list[str] = []
        self.ended: list[str] = []
        self.api.faults.append(_slow_messages)
        for name in PODS:
            self.add_pod(name)
            self.active += [self._add_run(pod=name) for _ in range(self.slots)]
        self.refill()
        self.server.api.observers.append(self._written)
        log, term = Log(io.StringIO(), self.clock), LeaseTerm(clock=self.clock, durations=LeaseDurations())
        parts = {"transport": self.api, "clock": self.clock, "log": log}
        self.scheduler = virtual_scheduler(
            profiles=self.profiles(),
            settings=Settings.of(Configuration()),
            leadership=LeaderElector(term=term, namespace="default", identity="a", **parts),
            namespaces=[NAMESPACE],
            in_flight=4,
            events=EventSink(transport=self.api, instance="a"),
            **parts,
        )

    def profiles(self) -> Profiles:
        def closed(pod, watched):
            return Reject("Closed") if watched["runs"].get(f"{NAMESPACE}/closes-{pod.name}") else None

        def admit(namespace_usage):
            is_full = namespace_usage.of("tenant", "a").get("runs", 0) >= self.slots * len(PODS)
            return Reject("Full") if is_full else None

        more = []
        if self.workload == "at a limit":
            more = [active_plugin("FairShare", {"limits": {"a": {"runs": self.slots * len(PODS)}}})]
        elif self.workload == "at a limit of its own":
            more = [fake_plugin(reasons=["Full"], admit=admit)]
        elif self.workload == "all rules":
            more = [active_plugin("Backfill", {"afterSeconds": 1})]
            more += map(active_plugin, ("FairShare", "PrioritySort"))
        elif self.workload == "a watch":
            watch = Watch("runs.kruntimes.io", keep=lambda run: run.get("status", {}).get("phase"))
            more = [fake_plugin(reasons=["Closed"], watches={"runs": watch}, filter=closed)]
        return profiles_of(*more, *supplied_plugins())

    def add_pod(self, name: str) -> None:
        uid = f"{name}-{self.server.api.store.version}"
        self.pod(name, runs=self.slots, capacity={"memory": "8Gi"}, uid=uid)

    def refill(self) -> None:
        while len(self.waiting) < self.size:
            self.waiting[self._add_run()] = None

    def end_active_runs(self) -> None:
        while self.active:
            self.ended.append(self.active.pop())
            self.end(self.ended[-1])

    def delete_ended_runs(self) -> None:
        while self.ended:
            self.delete(self.ended.pop())

    def cut_watches(self) -> None:
        for stream in self.api.streams:
            stream.cut()

    async def suffer(self, fault: Fault, seconds: float, *, cut: bool = False) -> None:
        """Apply a fault to all requests for a while. cut: break the watches at its beginning."""
        self.api.faults.append(fault)
        if cut:
            self.cut_watches()
        await asyncio.sleep(seconds)
        self.api.faults.remove(fault)

    def _add_run(self, **fields: object) -> str:
        name = f"r-{(number := next(self._numbers)):06}"
        self.run(name, **WORKLOADS[self.workload](number, self.slots * len(PODS)), **fields)
        return name

    def _written(self, write) -> None:
        if write.plural == "runs" and write.subresource == "status":
            name, phase = write.after["metadata"]["name"], write.after["status"]["phase"]
            if phase != "Pending":
                self.waiting.pop(name, None)
            if phase == "Scheduled":
                self.active.append(name)


async def _slow_messages(call) -> None:
    is_message = target(call).kind == ("patch", "runs") and b'"Pending"' in call.body
    await asyncio.sleep(_MESSAGE_SECONDS if is_message else 0.002)


@dataclass(frozen=True)
class Cost:
    """What one disturbance and the recovery from it took."""

    lines: int
    longest_step: int
    """The most lines in one turn of the event loop."""
    tables: Counter[str]
    """The number of items in each table of the scheduler afterwards, by `Class.attribute`."""


class _WorkingLoop(VirtualLoop):
    def __init__(self) -> None:
        super().__init__()
        self.lines: Callable[[], int] = lambda: 0
        self.longest_step = self._at_last_turn = 0
        self._select, self._jumping.select = self._jumping.select, self._turn

    def time(self) -> float:
        return super().time() + self.lines() * _LINE_SECONDS

    def _turn(self, timeout: float | None) -> list:
        self.longest_step = max(self.longest_step, self.lines() - self._at_last_turn)
        self._at_last_turn = self.lines()
        return self._select(timeout)


Disturbance = Callable[[LongQueueCluster], Awaitable[None]]


def measure(disturbance: Disturbance, workload: str, waiting: int, times: int) -> list[Cost]:
    """The cost of each repetition. After each, the scheduler must place Runs again."""

    async def main() -> list[Cost]:
        site, loop, costs = LongQueueCluster(workload, waiting), asyncio.get_running_loop(), []
        running = asyncio.create_task(site.scheduler.run())
        site.start_beating()
        while not site.scheduler.deciding:
            await asyncio.sleep(1)
        await asyncio.sleep(3)
        with counted_lines() as loop.lines:
            for _ in range(times):
                before, loop.longest_step = loop.lines(), 0
                await disturbance(site)
                await asyncio.sleep(10)
                site.delete_ended_runs()
                site.refill()
                await asyncio.sleep(3)
                assert not running.done(), running.result()
                assert site.scheduler.deciding
                assert len(site.active) >= site.slots
                costs.append(Cost(loop.lines() - before, loop.longest_step, _tables(site.scheduler)))
        return costs

    with asyncio.Runner(loop_factory=_WorkingLoop) as runner:
        return runner.run(main())


def _tables(scheduler: object) -> Counter[str]:
    sizes, seen, left = Counter(), set(), [(scheduler, "")]
    while left:
        one, name = left.pop()
        if id(one) in seen or isinstance(one, RunEntry):
            continue
        seen.add(id(one))
        if isinstance(one, dict | list | set | deque):
            sizes[name] += len(one)
            left += [(item, name) for item in (one.values() if isinstance(one, dict) else one)]
        elif type(one).__module__.startswith(("kruntimes_core.engine", "kruntimes_core.cluster")):
            names = getattr(one, "__dict__", None) or getattr(type(one), "__slots__", ())
            left += [(getattr(one, key, None), f"{type(one).__name__}.{key}") for key in names]
    return sizes
