"""The workloads of the engine bench.

Most workloads prepare a cluster, and then repeat a piece of work that leaves the cluster as it was. They
build each event before they start the stopwatch, so that decoding is not timed.
"""

import gc
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import NamedTuple

from kruntimes_core.bench.engine.cluster import BenchRun, MeasuredCluster, on_pod
from kruntimes_core.bench.engine.driver import (
    EngineDriver,
    EngineSetup,
    ReadNanoseconds,
    Stopwatch,
    frozen_objects,
    prepared,
)
from kruntimes_core.bench.engine.memory import Memory
from kruntimes_core.bench.engine.questions import QuestionSteps
from kruntimes_core.bench.engine.shape import Shape
from kruntimes_core.bench.engine.simulation import SimulationWorkload
from kruntimes_core.bench.engine.variety import Variety
from kruntimes_core.bench.figures import MICROSECONDS, MILLISECONDS, NANOSECONDS, Quantity, Sample
from kruntimes_core.bench.objects import COHORT_LABEL, near, rather_near
from kruntimes_core.engine.events import PodObserved, PodsListed, RunsListed, WorkspacesListed

WHOLE = "whole"
"""The sum of the parts of a workload."""
_CONCURRENT_RUNS = 4
"""How many measured Runs are active at a time. Earlier ones are ended, so that the load stays constant."""
_HEARTBEAT_SECONDS = 5.0
_ROUNDS = 20
"""`CollectorPauses` keeps this many times the Runs of a repeat, as a collection scans what stays alive."""


class Repeat(NamedTuple):
    """The result of one repeat of a workload."""

    spent: dict[str, int]
    """Nanoseconds by part."""
    units: int
    """How many placements, heartbeats and so on it did."""
    placed: int
    """How many Runs were bound."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Timed:
    """A workload whose figures are times: each part's share of one placement, heartbeat, and so on."""

    name: str
    each: str
    """The unit of work that the figures refer to, such as a placement or a heartbeat."""
    repeat: Callable[[EngineDriver, Stopwatch], int]
    """Does one repeat, which leaves the cluster as it was, and returns the number of units of work."""
    grows_with: tuple[str, ...] = ()
    """The dimensions of `Shape` that are tried by `--growth`."""
    prepare: Callable[[Shape, EngineSetup], EngineDriver] = prepared
    unit: str = MICROSECONDS
    places: bool = True
    """Whether a Run is bound each time, if the plugins let it be."""

    def samples(self, shape: Shape, setup: EngineSetup, repeat: int) -> Iterator[Sample]:
        """Measure `repeat` times. Raise `InputError` if a plugin fails.

        The first repeat only warms the caches, and is not counted.
        """
        for result in self.repeats(shape, setup, repeat):
            spent = result.spent
            parts = spent if len(spent) == 1 else {**spent, WHOLE: sum(spent.values())}
            scale = NANOSECONDS[self.unit] * result.units
            yield {Quantity(part, self.unit): nanoseconds / scale for part, nanoseconds in parts.items()}

    def repeats(
        self, shape: Shape, setup: EngineSetup, repeat: int, begin: Callable[[], None] = lambda: None
    ) -> Iterator[Repeat]:
        """Prepare one cluster, and yield the result of each repeat. Raise `InputError` if a plugin fails.

        begin: called when everything is prepared, before the first repeat that counts.
        """
        driver = self.prepare(shape, setup)
        stopwatch = Stopwatch(setup.clock)
        with frozen_objects():
            self.repeat(driver, stopwatch)
            driver.check()
            stopwatch.taken()
            begin()
            for _ in range(repeat):
                placed = driver.placed
                units = self.repeat(driver, stopwatch)
                yield Repeat(stopwatch.taken(), units, driver.placed - placed)


# Runs that arrive and find free capacity


Arrive = Callable[[EngineDriver, int], BenchRun]
"""Makes the Run at a given position in the order of arrival."""


def plain(driver: EngineDriver, index: int) -> BenchRun:
    """Create a Run without constraints, with a request that the engine has seen before."""
    return driver.cluster.arrival(index)


def tied(driver: EngineDriver, index: int) -> BenchRun:
    """Create a Run that must share a Pod with its cohort."""
    return driver.cluster.arrival(index, affinity=near(COHORT_LABEL, driver.cluster.cohort(index)))


def with_preference(driver: EngineDriver, index: int) -> BenchRun:
    """Create a Run that prefers the Pods of a cohort, so that two scorers tell the Pods apart."""
    kind = index % driver.cluster.shape.preferences
    return driver.cluster.arrival(index, {"cpu": 1}, rather_near(COHORT_LABEL, f"c{kind}"))


def new(driver: EngineDriver, index: int) -> BenchRun:
    """Create a Run with a request that no Run has made before."""
    return driver.cluster.arrival(index, {"memory": driver.cluster.fresh_amount()})


def with_cohorts(shape: Shape, setup: EngineSetup) -> EngineDriver:
    """Prepare a cluster in which each cohort already has a Run that others can join."""
    driver = prepared(shape, setup)
    first = [tied(driver, index) for index in range(shape.cohorts * shape.pools)]
    for run in driver.known(first):
        driver.tell(run.seen())
    driver.settle()
    return driver


def one_by_one(arrive: Arrive) -> Callable[[EngineDriver, Stopwatch], int]:
    """Return a repeat function in which Runs arrive, are bound and end, one after another."""

    def repeat(driver: EngineDriver, stopwatch: Stopwatch) -> int:
        running: deque[BenchRun] = deque()
        number = driver.cluster.shape.runs
        for index in range(number):
            run = arrive(driver, index)
            _place(driver, stopwatch, [run])
            running.append(run)
            if len(running) > _CONCURRENT_RUNS:
                _end_and_delete(driver, stopwatch, running.popleft())
        for run in running:
            _end_and_delete(driver, stopwatch, run)
        return number

    return repeat


def burst(driver: EngineDriver, stopwatch: Stopwatch) -> int:
    """Let all Runs of a repeat arrive at once, place them and end them. Return their number."""
    runs = [plain(driver, index) for index in range(driver.cluster.shape.runs)]
    _place(driver, stopwatch, runs)
    for run in runs:
        _end_and_delete(driver, stopwatch, run)
    return len(runs)


def _place(driver: EngineDriver, stopwatch: Stopwatch, runs: list[BenchRun]) -> None:
    """Time the arrival of Runs, their decisions, their binds and the watch events of the binds."""
    names = {run.name for run in runs}
    driver.tell_timed([run.seen() for run in driver.known(runs)], stopwatch, "arrive")
    driver.work_for(names, stopwatch)
    written = driver.send_all()
    stopwatch.lap("send")
    if echoes := [run.seen() for run in driver.bound(written)]:
        driver.tell_timed(echoes, stopwatch, "echo")


def _end_and_delete(driver: EngineDriver, stopwatch: Stopwatch, run: BenchRun) -> None:
    """Delete a Run. If it was bound, first time its success and the offer of its capacity to other Runs."""
    if run.pod is not None:
        driver.tell_timed([run.ended()], stopwatch, "end")
        driver.work()
        stopwatch.lap("offer")
    driver.tell(run.gone())
    driver.settle()
    del driver.runs[run.name]


# A slot is freed, and many wait for it


def full(shape: Shape, setup: EngineSetup) -> EngineDriver:
    """Prepare a cluster in which every slot is taken and Runs wait for one."""
    return prepared(shape, setup, full=True)


def freed_slot(driver: EngineDriver, stopwatch: Stopwatch) -> int:
    """End one Run after another, so that each slot goes to a waiting Run. Return the number of slots."""
    cluster = driver.cluster
    for index in range(cluster.shape.runs):
        ending = driver.running.popleft()
        placed = next(iter(driver.free(ending, stopwatch)), None)
        driver.running.append(placed or _fill_slot(driver, ending))
        if placed is not None:
            # Replace the waiting Run that was placed, so that every pool keeps its number.
            request = {"cpu": 1 + index % cluster.shape.requests}
            (arrived,) = driver.known([cluster.new_run(placed.pool, index, request)])
            driver.tell(arrived.seen())
        driver.settle()
    return cluster.shape.runs


def _fill_slot(driver: EngineDriver, former: BenchRun) -> BenchRun:
    """Fill a slot that no waiting Run can use, so that the cluster stays full."""
    status = on_pod(former.pod or "", "Running")
    (run,) = driver.known([driver.cluster.new_run(former.pool, 0, {"cpu": 1}, status=status)])
    driver.tell(run.seen())
    return run


# A quiet cluster, and a scheduler that starts


def heartbeats(driver: EngineDriver, stopwatch: Stopwatch) -> int:
    """Time one heartbeat of each Pod, which changes no decision. Return the number of heartbeats."""
    driver.pass_time(_HEARTBEAT_SECONDS)
    driver.settle()
    events = [PodObserved(observation) for observation in driver.cluster.pods(driver.now.wall)]
    driver.tell_timed(events, stopwatch, "observe")
    driver.work()
    stopwatch.lap("decide")
    return len(events)


def nothing_listed(shape: Shape, setup: EngineSetup) -> EngineDriver:
    """Prepare an engine that knows no objects yet."""
    return EngineDriver(MeasuredCluster(shape, setup.profiles), setup)


def restart(driver: EngineDriver, stopwatch: Stopwatch) -> int:
    """Time one start of the scheduler, with all waiting Runs and `shape.runs` more that fit."""
    pods, runs = _lists(driver)
    driver.restart()
    driver.tell_timed([pods], stopwatch, "list pods")
    driver.tell(WorkspacesListed(observations=()))
    driver.tell(runs)
    stopwatch.lap("list runs")
    driver.lead()
    driver.work_once()
    stopwatch.lap("first decision")
    driver.work()
    stopwatch.lap("decide all")
    driver.unreserve_all()  # no bind is sent, so no reservation would end
    return 1


def _lists(driver: EngineDriver) -> tuple[PodsListed, RunsListed]:
    cluster = driver.cluster
    running = list(cluster.running())
    runs = [*running, *cluster.others(len(running)), *cluster.waiting()]
    runs += [cluster.arrival(index) for index in range(cluster.shape.runs)]
    pods = tuple(cluster.pods(driver.now.wall))
    return PodsListed(observations=pods), RunsListed(observations=tuple(run.observation() for run in runs))


# How long the garbage collector stops everything


@dataclass(frozen=True, slots=True)
class CollectorPauses:
    """Measures the garbage collector's pauses, with the known objects frozen as in the scheduler."""

    name: str = "pauses"
    each: str = "collection"

    def samples(self, shape: Shape, setup: EngineSetup, repeat: int) -> Iterator[Sample]:
        """Measure the longest pause during placements, and two full collections, `repeat` times."""
        driver = prepared(shape, setup)
        for _ in range(repeat):
            with frozen_objects():
                with _recorded_pauses(setup.clock) as placing:
                    for index in range(_ROUNDS * shape.runs):
                        _place_and_end(driver, plain(driver, index))
                with _recorded_pauses(setup.clock) as while_frozen:
                    gc.collect()
            with _recorded_pauses(setup.clock) as everything:
                gc.collect()
            longest = {
                "longest while placing": placing,
                "full, what is known set aside": while_frozen,
                "full, nothing set aside": everything,
            }
            yield {
                Quantity(name, MILLISECONDS): max(pauses, default=0) / NANOSECONDS[MILLISECONDS]
                for name, pauses in longest.items()
            }


def _place_and_end(driver: EngineDriver, run: BenchRun) -> None:
    """Place a Run and end it without deleting it, so that the engine keeps it."""
    driver.known([run])
    driver.tell(run.seen())
    driver.settle()
    if run.pod is not None:
        driver.tell(run.ended())
        driver.settle()
    del driver.runs[run.name]


@contextmanager
def _recorded_pauses(clock: ReadNanoseconds) -> Iterator[list[int]]:
    """Record the garbage collector's pauses during the block, in nanoseconds."""
    pauses: list[int] = []
    begun = 0

    def note(phase: str, info: dict[str, int]) -> None:
        nonlocal begun
        if phase == "start":
            begun = clock()
        else:
            pauses.append(clock() - begun)

    gc.callbacks.append(note)
    try:
        yield pauses
    finally:
        gc.callbacks.remove(note)


_PLACEMENTS = Timed(
    name="placements",
    each="placement",
    repeat=one_by_one(plain),
    grows_with=("pods", "known", "waiting", "requests", "namespaces", "runtimes"),
)


def _whole_placements(shape: Shape, setup: EngineSetup, repeat: int) -> Iterator[float]:
    return (sample[Quantity(WHOLE, MICROSECONDS)] for sample in _PLACEMENTS.samples(shape, setup, repeat))


Workload = Timed | CollectorPauses | Memory | SimulationWorkload | Variety | QuestionSteps
"""Something to measure: `samples` takes the measurements, and `each` names their unit of work."""
WORKLOADS: tuple[Workload, ...] = (
    _PLACEMENTS,
    Timed(name="burst", each="placement", repeat=burst, grows_with=("runs", "pods", "waiting")),
    Timed(
        name="affinity",
        each="placement",
        repeat=one_by_one(tied),
        prepare=with_cohorts,
        grows_with=("pods", "known", "cohorts"),
    ),
    Timed(
        name="preferences",
        each="placement",
        repeat=one_by_one(with_preference),
        grows_with=("pods", "preferences"),
    ),
    Timed(name="new-states", each="placement", repeat=one_by_one(new), grows_with=("pods", "known")),
    Timed(
        name="freed-slot",
        each="freed slot",
        repeat=freed_slot,
        prepare=full,
        grows_with=("pods", "known", "waiting", "requests"),
    ),
    Timed(
        name="heartbeats",
        each="heartbeat",
        repeat=heartbeats,
        grows_with=("pods", "known", "waiting"),
        places=False,
    ),
    Timed(
        name="restart",
        each="start",
        repeat=restart,
        prepare=nothing_listed,
        grows_with=("pods", "known", "waiting"),
        unit=MILLISECONDS,
        places=False,
    ),
    CollectorPauses(),
    Memory(),
    SimulationWorkload(_whole_placements),
    Variety(),
    QuestionSteps(),
)
"""All workloads, in the order in which they are measured and shown."""
