"""Drives an engine on a measured cluster as the scheduler does. Its API server accepts every write."""

import gc
import time
from collections import deque
from collections.abc import Callable, Container, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import datetime

from kruntimes_core.bench.engine.cluster import START, BenchRun, MeasuredCluster
from kruntimes_core.bench.engine.shape import Shape
from kruntimes_core.cluster.garbage_collection import collect_young_objects, freeze_objects, unfreeze_objects
from kruntimes_core.engine.api_calls import Applied, Write, WriteKind
from kruntimes_core.engine.dry_run import DryRun
from kruntimes_core.engine.engine import Settings
from kruntimes_core.engine.events import Event, ObjectsGiven, PodsListed, RunsListed, WorkspacesListed
from kruntimes_core.engine.plugin_work import RunWork
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.framework.profile import CurrentCall
from kruntimes_core.model.messages import InputError
from kruntimes_core.planner.virtual_time import VirtualTimeDriver

ReadNanoseconds = Callable[[], int]
"""Reads a monotonic clock, in nanoseconds."""

processor_clock: ReadNanoseconds = time.thread_time_ns
"""Processor time of this thread: what else the machine does meanwhile does not count. Reading it takes 0.5 to
0.9 microseconds.
"""

fine_clock: ReadNanoseconds = time.perf_counter_ns
"""A wall clock, for spans too short for the processor clock. Reading it takes 0.06 microseconds."""


class Stopwatch:
    """Adds up the time of parts that are measured one after another."""

    def __init__(self, clock: ReadNanoseconds = processor_clock) -> None:
        self._clock = clock
        self._since = 0
        self.spent: dict[str, int] = {}
        """Nanoseconds by part, in the order in which the parts first came."""

    def start(self) -> None:
        """Start the first part; earlier time is not counted."""
        self._since = self._clock()

    def lap(self, part: str) -> None:
        """End a part, and begin the next one."""
        now = self._clock()
        self.spent[part] = self.spent.get(part, 0) + now - self._since
        self._since = self._clock()

    def taken(self) -> dict[str, int]:
        """Return the nanoseconds that each part has taken since the last call, and reset them."""
        spent = self.spent
        self.spent = {}
        return spent


@dataclass(frozen=True, slots=True)
class EngineSetup:
    """The plugins that decide, the engine's settings, and the clocks that measure."""

    profiles: Profiles
    settings: Settings
    clock: ReadNanoseconds = processor_clock
    """The clock that times the parts of a repeat."""
    fine_clock: ReadNanoseconds = fine_clock
    """The clock that times the calls of hooks."""
    config: str | None = None
    """The configuration file, from which a separate process can build the same profiles."""
    under_way: CurrentCall = field(default_factory=CurrentCall)
    """The current plugin call, for the thread that enforces the time limit."""


class EngineDriver(VirtualTimeDriver):
    """Drives one engine. Nothing happens, and no time passes, unless a workload asks for it."""

    def __init__(self, cluster: MeasuredCluster, setup: EngineSetup) -> None:
        self.cluster = cluster
        self._setup = setup
        self.runs: dict[str, BenchRun] = {}
        """The Runs that may still be bound or end, by name."""
        self.running: deque[BenchRun] = deque()
        """In a full cluster: the Runs that occupy the slots, oldest first."""
        self.placed = 0
        """How many Runs were bound."""
        self._written: deque[tuple[Write, str]] = deque()
        """The writes that the engine has not seen on a watch yet, each with its new version."""
        self._start_engine(START)

    def restart(self) -> None:
        """Begin again with an engine that knows nothing."""
        self._start_engine(self.now.wall)

    def _start_engine(self, wall: datetime) -> None:
        setup = self._setup
        settings = replace(setup.settings, dry_run=DryRun.OFFLINE)
        super().__init__(setup.profiles, settings, wall, current=setup.under_way)
        self.tell(ObjectsGiven(()))  # a measured cluster has nothing that plugins watch

    def list_pods(self) -> None:
        """Give the engine the list of Pods and an empty list of workspaces."""
        self.tell(PodsListed(observations=tuple(self.cluster.pods(self.now.wall))))
        self.tell(WorkspacesListed(observations=()))

    def list_runs(self, follow: bool = True) -> None:
        """Give the engine the list of Runs.

        follow: whether to keep the objects of the Runs that may still be bound or end. Otherwise only the
        engine keeps anything, as in the scheduler, which drops each object at once.
        """
        self.tell(RunsListed(observations=tuple(run.observation() for run in self._all_runs(follow))))

    def known(self, runs: list[BenchRun]) -> list[BenchRun]:
        """Keep track of Runs that may still be bound or end, and return them."""
        self.runs.update({run.name: run for run in runs})
        return runs

    # What the scheduler does

    def lead(self) -> None:
        """Make the engine the leader, so that it starts to decide."""
        self.engine.lead(self.now)

    def tell_timed(self, events: Sequence[Event], stopwatch: Stopwatch, part: str) -> None:
        """Start the stopwatch, and time the engine's handling of these events as a part."""
        stopwatch.start()
        for event in events:
            self.tell(event)
        stopwatch.lap(part)

    def work_for(self, names: Container[str], stopwatch: Stopwatch) -> None:
        """Do all work, timing the work for these Runs (`decide`) apart from that for others (`offer`)."""
        while (work := self.work_once()) is not None:
            for_other_run = isinstance(work, RunWork) and work.run.name not in names
            stopwatch.lap("offer" if for_other_run else "decide")
        stopwatch.lap("decide")

    def send_all(self) -> list[tuple[Write, str]]:
        """Let the API server apply all that is to be written. The workload tells the engine of the result."""
        while self.send():
            pass
        written = list(self._written)
        self._written.clear()
        return written

    def serve_write(self, write: Write) -> Applied:
        """Apply a write."""
        version = self.cluster.next_version()
        self._written.append((write, version))
        return Applied(version)

    def deliver(self) -> bool:
        """Tell the engine of the next write, if it was a bind."""
        if not self._written:
            return False
        for run in self.bound([self._written.popleft()]):
            self.tell(run.seen())
        return True

    # What happens to Runs

    def bound(self, written: list[tuple[Write, str]]) -> Iterator[BenchRun]:
        """Apply the writes to the Runs, and yield the Runs that were bound."""
        for write, version in written:
            run = self.runs.get(write.name)
            if run is not None:
                run.patched(write, version)
                if write.kind is WriteKind.BIND:
                    self.placed += 1
                    yield run

    def free(self, ending: BenchRun, stopwatch: Stopwatch) -> list[BenchRun]:
        """End a Run and delete it, timing the engine's work. Return the Runs that got its capacity."""
        self.tell_timed([ending.ended()], stopwatch, "end")
        self.work()
        stopwatch.lap("decide")
        written = self.send_all()
        stopwatch.lap("send")
        placed = list(self.bound(written))
        for run in placed:
            echo = run.seen()
            stopwatch.start()
            self.tell(echo)
            self.work()
            stopwatch.lap("echo")
        self.tell(ending.gone())
        del self.runs[ending.name]
        return placed

    def check(self) -> None:
        """Raise `InputError` if a plugin has failed, because the bench would then measure backoff."""
        for decision in self.engine.journal.latest:
            if decision.error is not None:
                raise InputError(f"{decision.error}: correct it, or disable it with --config")

    def _all_runs(self, follow: bool) -> Iterator[BenchRun]:
        """Yield every Run of the cluster for `list_runs`, which explains `follow`."""
        running = 0
        for run in self.cluster.running():
            running += 1
            if follow and self.cluster.full:
                self.running.extend(self.known([run]))
            yield run
        yield from self.cluster.others(running)
        for run in self.cluster.waiting():
            if follow:
                self.known([run])
            yield run


def prepared(shape: Shape, setup: EngineSetup, full: bool = False) -> EngineDriver:
    """Build a cluster of this shape, and start an engine on it with `leading`."""
    return leading(MeasuredCluster(shape, setup.profiles, full), setup)


def leading(cluster: MeasuredCluster, setup: EngineSetup) -> EngineDriver:
    """Start an engine, and let it list the cluster and decide. Raise `InputError` if a plugin fails."""
    driver = EngineDriver(cluster, setup)
    driver.list_pods()
    driver.list_runs()
    driver.lead()
    driver.settle()
    driver.check()
    return driver


@contextmanager
def scheduler_gc_thresholds() -> Iterator[None]:
    """Use the garbage collector's thresholds of a scheduler that has listed everything, during the block."""
    before = gc.get_threshold()
    collect_young_objects()
    try:
        yield
    finally:
        gc.set_threshold(*before)


@contextmanager
def frozen_objects() -> Iterator[None]:
    """Freeze all existing objects, so that the garbage collector skips them."""
    freeze_objects()
    try:
        yield
    finally:
        unfreeze_objects()
