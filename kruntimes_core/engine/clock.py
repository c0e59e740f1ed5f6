"""Time as the engine knows it: readings of the driver's two clocks, and timers on the monotonic one."""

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
    """Convert seconds to ticks (microseconds), rounded to the nearest tick."""
    return round(seconds * SECOND)


class EngineClock:
    """The moment of the engine's current step. Only `Engine` advances it."""

    def __init__(self, now: Now) -> None:
        self.now = now

    def advance(self, now: Now) -> None:
        """Set the current time to `now`."""
        self.now = now

    def wall_at(self, at: int) -> datetime:
        """Return the wall-clock time at the tick `at`, capped at `datetime.max` (see `plan --now`)."""
        try:
            return self.now.wall + timedelta(seconds=(at - self.now.ticks) / SECOND)
        except OverflowError:
            return END_OF_TIME

    def tick_of(self, moment: datetime) -> int:
        """Return the tick at which the wall clock will reach `moment`, or the current tick if it has."""
        return self.now.ticks + max(ticks((moment - self.now.wall).total_seconds()), 0)


class _Timer(NamedTuple):
    at: int
    number: int
    """A unique number, so that comparing two timers never compares their functions."""
    still_due: Callable[[], bool]
    action: Callable[[], None]


class Timers:
    """A heap of timers.

    There is no method to cancel one: it is dropped when its `still_due` returns False.
    """

    def __init__(self) -> None:
        self._heap: list[_Timer] = []
        self._number = 0
        self._next_cleanup = _CLEANED_EVERY

    def at(self, ticks: int, still_due: Callable[[], bool], action: Callable[[], None]) -> None:
        """Set a timer that calls `action` at the time `ticks`, provided that `still_due()` is true then."""
        self._number += 1
        heapq.heappush(self._heap, _Timer(ticks, self._number, still_due, action))
        if self._number == self._next_cleanup:
            self._drop_void()

    def due(self, ticks: int) -> Iterator[Callable[[], None]]:
        """Remove the timers that are due by `ticks`, and yield the actions of those that are still valid."""
        while self._heap and self._heap[0].at <= ticks:
            timer = heapq.heappop(self._heap)
            if timer.still_due():
                yield timer.action

    @property
    def next(self) -> int | None:
        """The tick of the earliest valid timer, or None. Invalid timers before it are removed."""
        while self._heap and not self._heap[0].still_due():
            heapq.heappop(self._heap)
        return self._heap[0].at if self._heap else None

    def __len__(self) -> int:
        return len(self._heap)

    def _drop_void(self) -> None:
        """Remove all timers whose `still_due` is false, so that they do not keep deleted Runs in memory."""
        self._heap = [timer for timer in self._heap if timer.still_due()]
        heapq.heapify(self._heap)
        # A larger heap is cleaned less often, so that the average cost of setting a timer is constant.
        self._next_cleanup = self._number + max(len(self._heap), _CLEANED_EVERY)
