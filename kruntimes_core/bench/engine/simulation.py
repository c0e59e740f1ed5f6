"""Measures a simulated Run: its time compared with a placement, how that time grows, and its memory.

The targets are these. A simulated Run takes at most 1.5 times as long as a whole placement, and `--waiting 0`
makes that comparison strictest. Ten times the Runs take at most 12 times as long, also if nearly all of them
wait. An ended Run takes less than 1,000 bytes.
"""

import gc
import tracemalloc
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from kruntimes_core.bench.engine.driver import EngineSetup, frozen_objects
from kruntimes_core.bench.engine.shape import Shape
from kruntimes_core.bench.figures import BYTES, MICROSECONDS, NANOSECONDS, TIMES, Quantity, Sample, ratio
from kruntimes_core.framework.configuration import Configuration
from kruntimes_core.simulation.results import simulation_document
from kruntimes_core.simulation.simulator import Simulator
from kruntimes_core.simulation.workload import Arrival, RunTemplate, Workload, equal_pods

_SLOTS = 4
_SHORT_SECONDS = 4.5
_LONG_SECONDS = 400.5
"""Seconds that Runs last. One arrives each second, so most of the long ones wait if there is one Pod."""
_GROWTH_FACTOR = 10
_WARM_UP_RUNS = 100
"""So many Runs fill the bounded logs of a few Pods, and even out the steps in which tables grow."""


@dataclass(frozen=True, slots=True)
class SimulationWorkload:
    """Simulates Runs with equal requests. All sides of a ratio are measured in turn."""

    placement: Callable[[Shape, EngineSetup, int], Iterator[float]]
    """Measures the microseconds of a whole placement, so many times."""
    name: str = "simulation"
    each: str = "simulated Run"

    def samples(self, shape: Shape, setup: EngineSetup, repeat: int) -> Iterator[Sample]:
        """Measure `repeat` times. Raise `InputError` if a plugin fails."""
        memory = _bytes_per_run(shape.runs, setup)
        sizes = (shape.runs, _GROWTH_FACTOR * shape.runs)
        for placement in self.placement(shape, setup, repeat):
            few, many = (_microseconds(shape.pods, runs, _SHORT_SECONDS, setup) for runs in sizes)
            short, long = (_microseconds(1, runs, _LONG_SECONDS, setup) for runs in sizes)
            yield {
                Quantity("a Run", MICROSECONDS): few / shape.runs,
                Quantity("a placement", MICROSECONDS): placement,
                Quantity("a Run to a placement", TIMES): ratio(few / shape.runs, placement),
                Quantity("ten times the Runs", TIMES): ratio(many, few),
                Quantity("ten times the backlog", TIMES): ratio(long, short),
                Quantity("an ended Run", BYTES): memory,
            }


def _simulator(pods: int, runs: int, duration: float, setup: EngineSetup) -> Simulator:
    """Build a simulator for `runs` Runs. An extra Run comes first, to make the plugins judge all Pods."""
    template = RunTemplate()
    workload = Workload(
        pods=equal_pods(template.pool, pods, {"runs": _SLOTS}),
        arrivals=[Arrival(float(at), duration, f"run-{at}", template) for at in range(runs + 1)],
    )
    return Simulator(workload, setup.profiles, Configuration(), setup.under_way)


def _microseconds(pods: int, runs: int, duration: float, setup: EngineSetup) -> float:
    """Time a simulation and its document, from the moment at which the Pods are known and judged."""
    simulator = _simulator(pods, runs, duration, setup)
    began = []
    simulator.later(0.5, lambda: began.append(setup.clock()))
    with frozen_objects():
        list(simulator.steps())
        simulation_document(simulator.runs, simulator.capacity_changes)
        return (setup.clock() - began[0]) / NANOSECONDS[MICROSECONDS]


def _bytes_per_run(runs: int, setup: EngineSetup) -> float:
    """Measure the bytes that one Run takes in the workload and in the results."""
    runs = max(runs, _WARM_UP_RUNS)
    readings = []

    def read() -> None:
        gc.collect()
        readings.append(tracemalloc.get_traced_memory()[0])

    tracemalloc.start()
    try:
        read()
        simulator = _simulator(2, _WARM_UP_RUNS + runs, _SHORT_SECONDS, setup)
        simulator.engine.journal.most = 0  # it is bounded, but would grow for a thousand Runs
        read()
        simulator.later(_WARM_UP_RUNS, read)
        simulator.later(_WARM_UP_RUNS + runs, read)
        list(simulator.steps())
    finally:
        tracemalloc.stop()
    empty, built, before, after = readings
    return (built - empty) / (_WARM_UP_RUNS + runs) + (after - before) / runs
