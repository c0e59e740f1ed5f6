"""Backoff: when a Run is tried again after a failure, and when the retry delay of its attempt ends.

Tests: `tests/engine/scheduling_queue/test_retry_delay.py`.
"""

from kruntimes_core.engine.clock import EngineClock, ticks
from kruntimes_core.engine.runs import RunEntry

_MAX_RETRY_DELAY_SECONDS = 60.0
# Attempts are unbounded, but this many doublings take even a nanosecond past the longest delay.
_MAX_DOUBLINGS = 36


class RunBackoff:
    """Computes when backoffs and retry delays end. The queue keeps the Runs until then."""

    def __init__(self, clock: EngineClock, initial: int, longest: int) -> None:
        """Set the shortest backoff, `initial`, and the longest one. Both are in ticks."""
        self._clock = clock
        self._initial = initial
        self._longest = longest

    def until(self, failures: int, at_least: float | None = None) -> int:
        """Return the time, in ticks, at which a backoff ends that begins now after this many failures.

        The backoff doubles with each failure in a row, up to the longest backoff.

        at_least: the seconds that the API server asked to wait. This is also capped at the longest backoff.
        """
        doublings = min(max(failures, 1) - 1, 30)
        wait = min(self._initial << doublings, self._longest)
        if at_least is not None and at_least > 0:
            wait = max(wait, min(ticks(at_least), self._longest))
        return self._clock.now.ticks + wait

    def after_failure(self, entry: RunEntry, at_least: float | None = None) -> int:
        """Count a failure of a Run, and return when to try it again, in ticks.

        at_least: see `until`.
        """
        entry.failures += 1
        return self.until(entry.failures, at_least)

    def retry_due(self, entry: RunEntry) -> int:
        """Return when the retry delay of a Run ends, in ticks, or 0 if the Run has no retry delay.

        A Run has one if the platform queued it again after a failed attempt with a known stop time
        (docs/design/scheduling.md). The end is computed when the attempt is first seen, and is stored with
        the Run. It is never more than the full delay after that moment, even if a wrong clock wrote the stop
        time.
        """
        observation = entry.observation
        now = self._clock.now
        if observation.run.attempt <= 1 or observation.stopped_at is None:
            return 0
        attempt_key = (observation.run.attempt, observation.stopped_at)
        if entry.retry_delay_of != attempt_key:
            doublings = min(observation.run.attempt - 2, _MAX_DOUBLINGS)
            delay = min(observation.backoff_seconds * 2**doublings, _MAX_RETRY_DELAY_SECONDS)
            left = (observation.stopped_at - now.wall).total_seconds() + delay
            entry.retry_delay_of = attempt_key
            entry.retry_delay_until = now.ticks + ticks(max(0.0, min(left, delay)))
        return entry.retry_delay_until

    def eligible(self, entry: RunEntry) -> bool:
        """Return whether a Run may be placed now.

        It may not if it is cancelled, is being deleted, is invalid, or is still in its retry delay.
        """
        observation = entry.observation
        if observation.cancel_requested or observation.deleting or observation.invalid is not None:
            return False
        return self.retry_due(entry) <= self._clock.now.ticks
