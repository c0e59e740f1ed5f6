"""Measures whether a freed slot costs more when the waiting Runs are of many kinds than of few.

The target is that "many to few" is at most 3. In the cases called "requests" the Runs request different
amounts of memory and the Pods lack slots, whereas with "scarce memory" the Pods have slots but lack memory.
`CrowdedCluster` describes the case in which the timeouts differ.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from kruntimes_core.bench.engine.crowd import (
    BACKFILL,
    FAIR_SHARE,
    Crowd,
    CrowdedCluster,
    Distinction,
    many_kinds,
)
from kruntimes_core.bench.engine.driver import EngineDriver, EngineSetup, Stopwatch, frozen_objects
from kruntimes_core.bench.engine.shape import Shape
from kruntimes_core.bench.figures import MICROSECONDS, NANOSECONDS, TIMES, Quantity, Sample, ratio
from kruntimes_core.engine.events import PodObserved

_BOTH_PLUGINS = (BACKFILL, FAIR_SHARE)
CROWDS = (
    Crowd("tenants, both plugins", Distinction.TENANT, _BOTH_PLUGINS),
    Crowd("requests", Distinction.REQUEST),
    Crowd("requests, both plugins", Distinction.REQUEST, _BOTH_PLUGINS),
    Crowd("scarce memory", Distinction.REQUEST, scarce_memory=True),
    Crowd("scarce memory, both plugins", Distinction.REQUEST, _BOTH_PLUGINS, scarce_memory=True),
    Crowd("timeouts, Backfill", Distinction.TIMEOUT, (BACKFILL,)),
)
_MANY_TO_FEW = 40
_SECONDS_PER_SLOT = 0.1
"""Time passes between two freed slots, because shares and holds depend on it."""


@dataclass(frozen=True, slots=True)
class Variety:
    """Frees slots for two equally long queues in turn, one with few kinds of Runs and one with many."""

    name: str = "variety"
    each: str = "freed slot"

    def samples(self, shape: Shape, setup: EngineSetup, repeat: int) -> Iterator[Sample]:
        """Measure `repeat` times. Raise `InputError` if a plugin fails."""
        runs = many_kinds(shape)
        sizes = (max(runs // _MANY_TO_FEW, 1), runs)
        sides = {crowd.name: [crowd.prepared(runs, kinds, setup) for kinds in sizes] for crowd in CROWDS}
        stopwatch = Stopwatch(setup.clock)
        for _ in range(repeat):
            sample = {}
            for name, pair in sides.items():
                with frozen_objects():
                    few, many = (free_slots(*side, shape.runs, stopwatch) for side in pair)
                sample[Quantity(f"{name}: few", MICROSECONDS)] = few
                sample[Quantity(f"{name}: many", MICROSECONDS)] = many
                sample[Quantity(f"{name}: many to few", TIMES)] = ratio(many, few)
            yield sample


def free_slots(driver: EngineDriver, cluster: CrowdedCluster, slots: int, stopwatch: Stopwatch) -> float:
    """End `slots` Runs, the oldest first, and return the mean microseconds for a freed slot.

    Each Run that leaves the queue is replaced by one of its kind, so the queue stays the same.
    """
    for _ in range(slots):
        placed_runs = driver.free(driver.running.popleft(), stopwatch)
        driver.running.extend(placed_runs)
        for run in driver.known([cluster.successor(placed) for placed in placed_runs]):
            driver.tell(run.seen())
        driver.pass_time(_SECONDS_PER_SLOT)
        for heartbeat in cluster.pods(driver.now.wall):
            driver.tell(PodObserved(heartbeat))
        driver.settle()
    driver.check()
    return sum(stopwatch.taken().values()) / NANOSECONDS[MICROSECONDS] / slots
