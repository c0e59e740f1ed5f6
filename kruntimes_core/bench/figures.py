"""Summarises measurements as percentiles, time windows, and the spread over repeats."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from math import ceil
from statistics import median
from typing import Any, NamedTuple

MICROSECONDS = "microseconds"
MILLISECONDS = "milliseconds"
BYTES = "bytes"
MEGABYTES = "megabytes"
TIMES = "times"
"""The unit of a ratio."""
NANOSECONDS = {MICROSECONDS: 1_000, MILLISECONDS: 1_000_000}
_TOLERANCE = 1e-9
_SHORTEST_SECONDS = 0.1
"""A shorter span covers only a handful of requests, too few to show the server's throughput."""


@dataclass(frozen=True, slots=True)
class Spread:
    """Several measurements of one thing."""

    median: float
    lowest: float
    highest: float


def rounded(value: Any, digits: int) -> Any:
    """Return a copy of a document in which every float is rounded to `digits` decimals."""
    if isinstance(value, dict):
        return {key: rounded(item, digits) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [rounded(item, digits) for item in value]
    return round(value, digits) if isinstance(value, float) else value


def spread(values: Iterable[float | None]) -> Spread | None:
    """Return the median and range of the values that are not None, or None if there are no such values."""
    known = [value for value in values if value is not None]
    return Spread(median(known), min(known), max(known)) if known else None


# Figures of an engine


class Quantity(NamedTuple):
    """What is measured, and in which unit."""

    name: str
    unit: str


Sample = Mapping[Quantity, float]
"""What one repeat measured."""
Figures = Mapping[Quantity, Spread]
"""What all repeats measured."""


def ratio(part: float, whole: float) -> float:
    """Divide one measurement by another. Return 0 if the clock was too coarse to measure the second."""
    return part / whole if whole else 0.0


def figures_of(samples: Iterable[Sample]) -> dict[Quantity, Spread]:
    """Compute the spread of each quantity, in the order in which the quantities first appear."""
    values: dict[Quantity, list[float]] = {}
    for sample in samples:
        for quantity, value in sample.items():
            values.setdefault(quantity, []).append(value)
    return {
        quantity: Spread(median(measured), min(measured), max(measured))
        for quantity, measured in values.items()
    }


# Figures of a scheduler on an API server


@dataclass(frozen=True, slots=True)
class Latency:
    """How long Runs waited, in seconds. Each figure is the wait of a real Run: nothing is interpolated."""

    p50: float
    p95: float
    p99: float
    highest: float


@dataclass(frozen=True, slots=True)
class Window:
    """An interval of a round, in seconds from the round's start. The last window may be shorter."""

    start: float
    end: float
    created: int
    placed: int
    latency: Latency | None
    """The latency of the Runs that were placed in the window, or None if none was."""

    @property
    def rate(self) -> float | None:
        """The placements per second, or None if the window is too short to tell."""
        return rate(self.placed, self.end - self.start)


def rate(number: int, seconds: float) -> float | None:
    """Return the rate per second, or None if the time is too short to tell."""
    return number / seconds if seconds > _SHORTEST_SECONDS - _TOLERANCE else None


def latency(seconds: Iterable[float]) -> Latency | None:
    """Compute the percentiles of waiting times by nearest rank. Return None if there are no times."""
    ordered = sorted(seconds)
    if not ordered:
        return None
    p50, p95, p99 = (ordered[max(ceil(len(ordered) * percent / 100), 1) - 1] for percent in (50, 95, 99))
    return Latency(p50, p95, p99, ordered[-1])


def windows(
    created: Sequence[float], placed: Sequence[tuple[float, float]], end: float, length: float
) -> list[Window]:
    """Cut a round into windows of `length` seconds.

    All times count in seconds from the start of the round. Earlier times, such as the creation of Runs that
    were already waiting, are left out.

    created: when each Run was created.
    placed: when each Run was placed, and how long it had waited.
    end: when the round ended.
    """
    # Floating-point error must not add a window to a round that divides evenly.
    number = max(ceil(end / length - _TOLERANCE), 1)
    result = []
    for index in range(number):
        start = index * length
        stop = (index + 1) * length
        if index == number - 1:
            # The last window includes the final moment. Even a round of zero length has a window.
            stop = end if end > start else stop
            until = float("inf")
        else:
            until = stop
        waits = [waited for at, waited in placed if start <= at < until]
        creations = sum(start <= at < until for at in created)
        result.append(Window(start, stop, creations, len(waits), latency(waits)))
    return result
