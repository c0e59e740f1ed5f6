"""Time as the engine knows it: readings of the driver's two clocks, and timers on the monotonic one."""

from __future__ import annotations

import heapq
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import NamedTuple

from kruntimes_core.model.times import END_OF_TIME

# Ticks in a second: the monotonic clock is read in microseconds, so that deadlines are exact.
SECOND = 1_000_000

_CLEANED_EVERY = 1024


@dataclass(frozen=True, slots=True)
class Now:
    """One moment. `wall` (aware, UTC) compares with API timestamps; `ticks` is monotonic."""

    wall: datetime
    ticks: int


def ticks(seconds: float) -> int:
    """A duration in ticks of the monotonic clock."""
    return round(seconds * SECOND)


class EngineClock:
    """The moment of the engine's current step. Only `Engine` advances it."""

    def __init__(self, now: Now) -> None:
        self.now = now

    def advance(self, now: Now) -> None:
        """Begin a step at this moment."""
        self.now = now

    def wall_at(self, at: int) -> datetime:
        """The wall-clock time at a later tick, capped at `datetime.max` (see `plan --now`)."""
        try:
            return self.now.wall + timedelta(seconds=(at - self.now.ticks) / SECOND)
        except OverflowError:
            return END_OF_TIME

    def tick_of(self, moment: datetime) -> int:
        """The first tick at which the wall clock is past `moment`, as far as is known now."""
        return self.now.ticks + max(ticks((moment - self.now.wall).total_seconds()), 0)


class _Timer(NamedTuple):
    at: int
    number: int
    """Unique, so that no comparison goes further."""
    still_due: Callable[[], bool]
    action: Callable[[], None]


class Timers:
    """A heap of timers. A timer is dropped once its own `still_due` says no."""

    def __init__(self) -> None:
        self._heap: list[_Timer] = []
        self._number = 0
        self._cleaned_at = _CLEANED_EVERY

    def at(self, ticks: int, still_due: Callable[[], bool], action: Callable[[], None]) -> None:
        """Call `action` at `ticks`, if `still_due` then."""
        self._number += 1
        heapq.heappush(self._heap, _Timer(ticks, self._number, still_due, action))
        if self._number == self._cleaned_at:
            self._drop_void()

    def due(self, ticks: int) -> Iterator[Callable[[], None]]:
        """The actions whose time has come."""
        while self._heap and self._heap[0].at <= ticks:
            timer = heapq.heappop(self._heap)
            if timer.still_due():
                yield timer.action

    @property
    def next(self) -> int | None:
        """When the next timer fires."""
        while self._heap and not self._heap[0].still_due():
            heapq.heappop(self._heap)
        return self._heap[0].at if self._heap else None

    def __len__(self) -> int:
        return len(self._heap)

    def _drop_void(self) -> None:
        """Deleted Runs must not stay in memory until their timers would have fired."""
        self._heap = [timer for timer in self._heap if timer.still_due()]
        heapq.heapify(self._heap)
        # Many timers are looked at less often, so that setting one costs the same however many there are.
        self._cleaned_at = self._number + max(len(self._heap), _CLEANED_EVERY)
