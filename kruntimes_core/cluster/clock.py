"""The scheduler's two clocks, time slices, and the backoff of retries.

Each part is given the clocks, so that tests can control the time.
"""

import asyncio
import time
from datetime import UTC, datetime
from random import Random
from typing import Protocol

from kruntimes_core.engine.clock import Now
from kruntimes_core.model.steps import Steps

# This clock goes on while the machine is suspended, as the clocks of all other machines do: what was trusted
# before a suspend must not be trusted after it. Elsewhere, fall back to the monotonic clock.
_TICK_CLOCK = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)

SLICE_TICKS = 5_000
"""5 ms: the time slice for a sweep and any other long task."""
_SHORT_SLICE_TICKS = 1_000


class Clock(Protocol):
    """Tells the time by both clocks."""

    def now(self) -> Now:
        """Return the current time of both clocks."""


class SystemClock:
    """The clocks of this machine."""

    def now(self) -> Now:
        """Return the wall clock's time in UTC, and the ticks since the machine started."""
        return Now(datetime.now(UTC), time.clock_gettime_ns(_TICK_CLOCK) // 1_000)


def loop_time() -> float:
    """Return the time of the running event loop, in seconds. It stands still whenever its timers do."""
    return asyncio.get_running_loop().time()


class TimeSlices:
    """Splits long work into short slices, so that watches, probes and renewals go on meanwhile."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._began = clock.now().ticks

    def restart(self, now: int | None = None) -> None:
        """Begin a slice now.

        now: this moment in ticks, if it is known.
        """
        self._began = self._clock.now().ticks if now is None else now

    @property
    def over(self) -> bool:
        """Whether the slice is used up, so that other tasks should run."""
        return self._clock.now().ticks - self._began >= SLICE_TICKS

    async def give_way(self) -> None:
        """Let other tasks run if the slice is over."""
        if self.over:
            await asyncio.sleep(0)
            self.restart()


async def in_short_slices[T](steps: Steps[T], clock: Clock) -> T:
    """Compute something for a reader on the loop, and let other tasks run after each millisecond.

    A placement needs several iterations of the loop, so these slices are shorter than those of `TimeSlices`.
    """
    try:
        while True:
            end = clock.now().ticks + _SHORT_SLICE_TICKS
            next(steps)
            while clock.now().ticks < end:
                next(steps)
            await asyncio.sleep(0)
    except StopIteration as stop:
        value: T = stop.value
        return value


LONGEST_RETRY_AFTER_SECONDS = 30.0
"""The longest pause that a server can demand: a wrong header must not stop the scheduler."""


class RetryBackoff:
    """Exponential backoff with jitter. Pauses stay short, so that work soon goes on after an outage."""

    def __init__(self, random: Random, first: float = 0.25, longest: float = 4.0) -> None:
        """Set the `first` and the `longest` pause, in seconds. Jitter shortens a pause by up to half."""
        self._random = random
        self._first = first
        self._longest = longest
        self._failures = 0

    def next(self, retry_after: float | None = None) -> float:
        """Count a failure, and return the seconds to wait.

        retry_after: the seconds that the server demands.
        """
        planned = min(self._first * (1 << min(self._failures, 30)), self._longest)
        self._failures += 1
        pause = planned * (0.5 + self._random.random() / 2)
        if retry_after is None:
            return pause
        return max(pause, min(retry_after, LONGEST_RETRY_AFTER_SECONDS))

    def reset(self) -> None:
        """Go back to the shortest pause after a success."""
        self._failures = 0
