"""Lets Runs wait for a time: in backoff, in a retry delay, or until a plugin's `retry_at`.

Tests: `tests/engine/scheduling_queue/wakeups/test_times.py`.
"""

from datetime import datetime
from typing import Protocol

from kruntimes_core.engine.clock import SECOND, EngineClock, Timers
from kruntimes_core.engine.counters import WakeupSource
from kruntimes_core.engine.decisions import Cause
from kruntimes_core.engine.profile_queue import ProfileQueue
from kruntimes_core.engine.runs import RunEntry, Stage
from kruntimes_core.engine.scheduling_queue.backoff import RunBackoff
from kruntimes_core.engine.scheduling_queue.equivalence_class import EquivalenceClass
from kruntimes_core.engine.scheduling_queue.holders import Holders
from kruntimes_core.engine.scheduling_queue.pending_index import PendingIndex, PendingState
from kruntimes_core.engine.scheduling_queue.unschedulable_runs import UnschedulableRuns
from kruntimes_core.framework.profile import ActivePlugin, Profile

SHORTEST_RETRY_WAIT = SECOND // 10
"""The shortest wait for a `retry_at`, in ticks, so that retries cannot keep the scheduler busy."""
_LONGEST_DELAY = 300 * SECOND
"""No sweep tries a Run in backoff. This ends its wait if the wall clock or a plugin's own data changes."""


class _Queue(Protocol):
    """What `Delays` needs of the `SchedulingQueue`."""

    index: PendingIndex
    holders: Holders
    unschedulable: UnschedulableRuns

    def enter(self, entry: RunEntry, stage: Stage) -> None: ...

    def requeue(self, entry: RunEntry, cause: WakeupSource | None = None) -> None: ...


class Delays:
    """Takes Runs out of the queue, and sets the timers that bring them back."""

    def __init__(self, queue: _Queue, backoff: RunBackoff, clock: EngineClock, timers: Timers) -> None:
        self._queue = queue
        self._backoff = backoff
        self._clock = clock
        self._timers = timers
        self.awaiting_unreserve: ProfileQueue[RunEntry] = ProfileQueue()
        """The Runs whose backoff an `unreserve` may end, with a row for each plugin of each profile."""

    def delay(self, entry: RunEntry, cause: Cause, until: int) -> None:
        """Put a Run in backoff, and set a timer that requeues it at the time `until`, in ticks.

        The timer does nothing if the Run has changed its stage by then.

        cause: why the Run is delayed.
        """
        self._queue.enter(entry, Stage.BACKOFF)
        self._queue.index.put(entry, PendingState.BACKOFF, cause, until)
        token = entry.token
        self._timers.at(
            until, lambda: entry.token == token, lambda: self._queue.requeue(entry, WakeupSource.TIMER)
        )

    def back_off(
        self, entry: RunEntry, cause: Cause, at_least: float | None = None, retry_at: datetime | None = None
    ) -> int:
        """Count a failure of a Run, put it in a backoff that doubles with each failure, and return its end.

        The end is in ticks. The first refused bind of a holder always gets the shortest backoff.

        at_least: the seconds that the API server asked to wait (see `RunBackoff.until`).
        retry_at: when a rejection may expire. The backoff ends then at the latest.
        """
        if self._queue.holders.is_first_refusal(entry, entry.stage):
            # Earlier failures, such as a lost message, would make the backoff outlast the hold.
            entry.failures = 0
        until = self._backoff.after_failure(entry, at_least)
        if retry_at is not None:
            until = min(until, self._retry_tick(retry_at))
        self.delay(entry, cause, until)
        return until

    def delay_until(self, entry: RunEntry, cause: Cause, retry_at: datetime) -> None:
        """Put a Run in backoff until a plugin's `retry_at`, or for `_LONGEST_DELAY` if that ends earlier."""
        until = min(self._retry_tick(retry_at), self._clock.now.ticks + _LONGEST_DELAY)
        self.delay(entry, cause, until)

    def await_unreserve(self, entry: RunEntry, profile: Profile, plugin: ActivePlugin) -> None:
        """Let `unreserved` end the backoff of a Run that this plugin's `reserve` has refused."""
        self.awaiting_unreserve.add(_unreserve_row(profile, plugin), entry)

    def unreserved(self, profile: Profile, plugin: ActivePlugin) -> None:
        """Queue the Run that has waited longest for this plugin to release a reservation, if there is one.

        So a limit on binds in flight is used in full, and each bind costs at most one more try.
        """
        row = _unreserve_row(profile, plugin)
        while (entry := self.awaiting_unreserve.first(row)) is not None:
            self.awaiting_unreserve.discard(entry)
            if entry.stage is Stage.BACKOFF:
                self._queue.requeue(entry, WakeupSource.RESERVATION_RELEASED)
                return

    def _retry_tick(self, moment: datetime) -> int:
        """Return a plugin's `retry_at` in ticks, or the end of `SHORTEST_RETRY_WAIT` if that is later."""
        return max(self._clock.tick_of(moment), self._clock.now.ticks + SHORTEST_RETRY_WAIT)

    def retry_class_at(self, waiting: EquivalenceClass, moment: datetime) -> None:
        """Set a timer that wakes a class at `moment`, when a rejection may expire (`Reject.retry_at`).

        The timer is at least `SHORTEST_RETRY_WAIT` away. Nothing happens if the class already has a timer
        that is due no later.
        """
        at = self._retry_tick(moment)
        needs_timer = waiting.set_retry_at(at, self._clock.now.ticks)
        if not needs_timer:
            return

        def is_still_wanted() -> bool:
            # The class is empty while its only Run is being scheduled, but still needs the timer.
            has_runs = waiting.size > 0 or waiting.in_cycle
            return waiting.retry_at == at and has_runs

        self._timers.at(
            at, is_still_wanted, lambda: self._queue.unschedulable.wake(waiting, WakeupSource.TIMER)
        )


def _unreserve_row(profile: Profile, plugin: ActivePlugin) -> str:
    return f"{profile.name}/{plugin.name}"
