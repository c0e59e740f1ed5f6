"""Measures workloads one after another, and how their cost grows with the cluster."""

import platform
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from math import log, log1p
from statistics import linear_regression
from typing import Any

from kruntimes_core import __version__
from kruntimes_core.bench.engine.driver import EngineSetup, scheduler_gc_thresholds
from kruntimes_core.bench.engine.hook_costs import NO_HOOKS, hook_pass
from kruntimes_core.bench.engine.shape import Shape
from kruntimes_core.bench.engine.workloads import Timed, Workload
from kruntimes_core.bench.figures import MICROSECONDS, NANOSECONDS, Figures, Sample, figures_of, rounded
from kruntimes_core.engine.decisions import plugin_document

API_VERSION = "kruntimes.io/bench-engine/v1"
Document = dict[str, Any]
"""The report, or a part of it; docs/reference/formats.md says what each key means."""
_DIGITS = 3
_MIN_LARGEST_SIZE = 8


class EngineBench:
    """Measures some workloads on one shape of cluster. Raises `InputError` where a plugin fails."""

    def __init__(
        self,
        workloads: Sequence[Workload],
        shape: Shape,
        setup: EngineSetup,
        repeat: int,
        growth: bool = False,
    ) -> None:
        """Set up the bench.

        repeat: how often each figure is measured.
        growth: whether to measure also how the figures grow with the cluster.
        """
        self.shape = shape
        self._workloads = workloads
        self._setup = setup
        self._repeat = repeat
        self._growth = growth
        self._steps_done = 0
        self.measured: list[Document] = []
        """The result of each workload, as in the report, but not rounded."""
        self.growth: list[Document] = []
        """How each workload's cost grows with each dimension, also not rounded."""

    @property
    def steps(self) -> int:
        """How many steps `run` takes."""
        dimensions = sum(len(workload.grows_with) for workload in self._timed_workloads)
        sizes = dimensions * len(sizes_up_to(1)) if self._growth else 0
        return (len(self._workloads) + sizes) * self._repeat + len(self._timed_workloads) + sizes

    def run(self) -> Iterator[int]:
        """Measure all workloads. After each step, yield the number of steps that are done."""
        with scheduler_gc_thresholds():
            for workload in self._workloads:
                yield from self._measure(workload)
            if self._growth:
                for timed in self._timed_workloads:
                    for dimension in timed.grows_with:
                        yield from self._measure_growth(timed, dimension)

    def document(self) -> Document:
        """Build the report (`kruntimes.io/bench-engine/v1`)."""
        document: Document = rounded(
            {
                "apiVersion": API_VERSION,
                "kruntimes": __version__,
                "python": platform.python_version(),
                "shape": asdict(self.shape),
                "repeat": self._repeat,
                "plugins": [
                    {**plugin_document(plugin), "profile": profile.name}
                    for profile in self._setup.profiles.all
                    for plugin in profile.plugins
                ],
                "workloads": self.measured,
                "growth": self.growth,
            },
            _DIGITS,
        )
        return document

    @property
    def _timed_workloads(self) -> list[Timed]:
        return [workload for workload in self._workloads if isinstance(workload, Timed)]

    def _measure(self, workload: Workload) -> Iterator[int]:
        """Measure a workload, and then its hooks separately, so that timing them does not disturb it."""
        samples: list[Sample] = []
        for sample in workload.samples(self.shape, self._setup, self._repeat):
            samples.append(sample)
            yield self._step()
        figures = [
            {**quantity._asdict(), **asdict(spread)} for quantity, spread in figures_of(samples).items()
        ]
        hooks = NO_HOOKS
        if isinstance(workload, Timed):
            hooks = hook_pass(workload, self.shape, self._setup)
            yield self._step()
        self.measured.append({"name": workload.name, "each": workload.each, "figures": figures, **hooks})

    def _measure_growth(self, workload: Timed, dimension: str) -> Iterator[int]:
        """Measure a workload at several sizes of one dimension, and add the result to `growth`."""
        sizes = sizes_up_to(getattr(self.shape, dimension))
        shapes = [self.shape.sized(dimension, size) for size in sizes]
        samples: list[list[Sample]] = [[] for _ in sizes]
        samplers = [workload.samples(shape, self._setup, self._repeat) for shape in shapes]
        for _ in range(self._repeat):
            # The sizes take turns, so that whatever slows the machine for a while slows all of them.
            for size_samples, sampler in zip(samples, samplers, strict=True):
                size_samples.append(next(sampler))
                yield self._step()
        costs = []
        for shape in shapes:
            costs.append(hook_pass(workload, shape, self._setup)["hooks"])
            yield self._step()
        figures = grown_figures(sizes, [figures_of(size_samples) for size_samples in samples])
        hooks = [_hook_growth(sizes, hook_costs) for hook_costs in zip(*costs, strict=True)]
        head = {"workload": workload.name, "with": dimension, "sizes": sizes}
        self.growth.append({**head, "figures": figures, "hooks": hooks})

    def _step(self) -> int:
        self._steps_done += 1
        return self._steps_done


# How cost grows with the cluster: a power of its size, fitted over several sizes


def sizes_up_to(largest: int) -> tuple[int, ...]:
    """Return four sizes, each twice the one before. They end at `largest`, or at 8 if that is more."""
    largest = max(largest, _MIN_LARGEST_SIZE)
    return tuple(largest // part for part in (8, 4, 2, 1))


def exponent(sizes: Sequence[float], values: Sequence[float]) -> float:
    """Estimate with which power of the size a value grows: 0 if it is constant, and 1 if it is linear.

    This is the least-squares slope of log(1 + value) over log(size). Adding 1 allows values of 0, and hardly
    matters for nanoseconds or many calls. The sizes must be positive, and not all equal.
    """
    return linear_regression([log(size) for size in sizes], [log1p(value) for value in values]).slope


def grown_figures(sizes: Sequence[int], found: Sequence[Figures]) -> list[Document]:
    """Describe how each quantity grows, given the figures that were `found` at each size.

    A quantity that is missing at a size counts as 0, because that part had nothing to do.
    """
    grown = []
    for quantity in dict.fromkeys(quantity for figures in found for quantity in figures):
        medians = [figures[quantity].median if quantity in figures else 0.0 for figures in found]
        power = _exponent_of_times(sizes, medians, quantity.unit)
        grown.append({**quantity._asdict(), "medians": medians, "exponent": power})
    return grown


def _hook_growth(sizes: Sequence[int], costs: Sequence[Document]) -> Document:
    """Describe how the calls and the time of one hook grow, given its cost at each size."""
    calls = [cost["calls"] for cost in costs]
    spent = [cost["microseconds"] for cost in costs]
    return {
        "plugin": costs[0]["plugin"],
        "hook": costs[0]["hook"],
        "calls": calls,
        "callsExponent": exponent(sizes, calls),
        "microseconds": spent,
        "exponent": _exponent_of_times(sizes, spent, MICROSECONDS),
    }


def _exponent_of_times(sizes: Sequence[int], values: Sequence[float], unit: str) -> float:
    return exponent(sizes, [value * NANOSECONDS[unit] for value in values])
