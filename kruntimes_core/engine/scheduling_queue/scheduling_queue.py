"""The scheduling queue: active Runs, Runs in backoff or awaiting a queue key, and unschedulable ones."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Set
from datetime import datetime

from kruntimes_core.engine.clock import SECOND, EngineClock, Timers
from kruntimes_core.engine.counters import Counters, WakeupSource
from kruntimes_core.engine.current_profiles import CurrentProfiles
from kruntimes_core.engine.decisions import Cause
from kruntimes_core.engine.profile_queue import ProfileQueue
from kruntimes_core.engine.runs import RunEntry, Stage
from kruntimes_core.engine.scheduling_queue.active_queue import ActiveQueue
from kruntimes_core.engine.scheduling_queue.backoff import RunBackoff
from kruntimes_core.engine.scheduling_queue.equivalence_class import EquivalenceClass
from kruntimes_core.engine.scheduling_queue.groups import Groups
from kruntimes_core.engine.scheduling_queue.pending_index import PendingIndex, PendingState
from kruntimes_core.engine.scheduling_queue.queue_sort import by_arrival, by_key, greatest, key_of
from kruntimes_core.engine.scheduling_queue.unschedulable_runs import UnschedulableRuns
from kruntimes_core.framework.profile import Profile
from kruntimes_core.framework.runtime import Unschedulable
from kruntimes_core.model.bounded import KIB, MIB, BoundedCache

# At 1 KiB per key, enough for the 8,192 Runtimes that placed a Run most recently.
_KEYS_BYTES = 16 * MIB
SMALLEST_PAUSE = SECOND // 10
"""In ticks. Stops a plugin from keeping the host busy with one immediate `retry_at` after another."""


class SchedulingQueue:
    """Holds each Pending Run exactly once, unless the Run is being scheduled or bound."""

    def __init__(
        self,
        profiles: CurrentProfiles,
        backoff: RunBackoff,
        clock: EngineClock,
        timers: Timers,
        counters: Counters,
    ) -> None:
        self._profiles = profiles
        self._clock = clock
        self.backoff = backoff
        self._timers = timers
        self.groups = Groups(profiles, clock)
        self.active = ActiveQueue(profiles, self.groups)
        self.unschedulable = UnschedulableRuns(self.active, counters)
        self.index = PendingIndex(clock)
        self._awaiting_key: ProfileQueue[RunEntry] = ProfileQueue()
        """In order of arrival."""
        self.arrivals = 0
        """The `arrival` of the Run that came last."""
        self.left: Callable[[RunEntry], None] = lambda entry: None
        """Called when a Run stops waiting for room: it ends, is gone, or waits for something else."""
        self.greatest_key: object = None
        """The greatest queue key of the Runs placed so far."""
        self._greatest_keys: BoundedCache[tuple[str, str], object] = BoundedCache(_KEYS_BYTES, KIB)
        """The same by namespace and Runtime."""
        self.last_key: object = None
        """The queue key that was given last."""

    @property
    def awaiting_key_size(self) -> int:
        """How many Runs wait for their queue key."""
        return len(self._awaiting_key)

    # Into the queue

    def arrive(self, entry: RunEntry) -> None:
        """A Run is Pending for the first time, or again: it queues behind those before it."""
        self.arrivals += 1
        entry.arrive(self.arrivals, self._clock.now.ticks, by_arrival(self.arrivals))
        self.requeue(entry)

    def requeue(self, entry: RunEntry, cause: WakeupSource | None = None) -> None:
        """Queue a Run. If its queue key is missing or outdated, `queue_key` is called first."""
        self.index.requeued(entry)
        if not self._needs_key(entry):
            self.unschedulable.activate(entry, cause)
        elif entry.stage is not Stage.AWAITING_QUEUE_KEY:
            self.enter(entry, Stage.AWAITING_QUEUE_KEY)
            self._awaiting_key.add(self._profiles.of(entry.run).name, entry)

    def _needs_key(self, entry: RunEntry) -> bool:
        """Whether a plugin orders the queue, and the Run lacks a key for its current attempt and labels."""
        if self._profiles.queue_plugin is None:
            return False
        return entry.keyed_for != _keyed_for(entry) and self.eligible(entry)

    def add_unschedulable(
        self, entry: RunEntry, profile: Profile, outcome: Unschedulable, current: bool
    ) -> EquivalenceClass:
        """Let a Run wait in its class. current: see `UnschedulableRuns.add`."""
        waiting = self.unschedulable.add(
            entry, profile.name, outcome, self._profiles.dependencies(profile), current
        )
        self.index.put(entry, PendingState.WAITING, waiting)
        return waiting

    def enter(self, entry: RunEntry, stage: Stage) -> None:
        """Take a Run out of its class, if it waits, and move it to a stage."""
        self.unschedulable.remove(entry)
        entry.enter(stage)
        self.left(entry)
        if stage is Stage.IDLE:
            self.index.remove(entry)
        elif stage is Stage.ENDING:
            self.index.put(entry, PendingState.BINDING)

    def forget(self, entry: RunEntry) -> None:
        """The Run does not exist any more."""
        self.enter(entry, Stage.IDLE)
        self._awaiting_key.discard(entry)

    # Out of the queue

    def pop(self, without: Set[str]) -> RunEntry | EquivalenceClass | None:
        """The Run or class that is next; None when nothing can be tried. without: names of profiles."""
        self.unschedulable.flush_changes()
        return self.active.pop(without)

    # Queue keys

    def awaits_key(self, entry: RunEntry) -> bool:
        """Whether a Run waits for its turn to get a queue key."""
        return entry in self._awaiting_key

    def next_awaiting_key(self, without: Set[str]) -> RunEntry | None:
        """The next Run that `queue_key` is to be called for. without: names of profiles."""
        while (entry := self._awaiting_key.pop(without)) is not None:
            if entry.stage is Stage.AWAITING_QUEUE_KEY:
                return entry
        return None

    def give_key(self, entry: RunEntry, key: object) -> None:
        """Order a Run by the key that the plugin returned for its current attempt and labels."""
        self.last_key = key
        entry.set_order(by_key(key, entry.arrival), _keyed_for(entry))

    def placed(self, entry: RunEntry) -> None:
        """Note a placement, and update the greatest keys, which later calls of `queue_key` receive."""
        self.index.put(entry, PendingState.BINDING)
        key = key_of(entry.order)
        if key is not None:
            self.greatest_key = greatest(self.greatest_key, key)
            beside = greatest(self.greatest_key_beside(entry), key)
            self._greatest_keys.keep((entry.run.namespace, entry.run.runtime), beside, KIB)

    def greatest_key_beside(self, entry: RunEntry) -> object:
        """The greatest queue key placed so far in the namespace and Runtime of a Run, or None."""
        return self._greatest_keys.get((entry.run.namespace, entry.run.runtime))

    def forget_keys(self, entries: Iterable[RunEntry]) -> None:
        """Order Runs by arrival again: another plugin orders the queue, or none."""
        self.greatest_key = self.last_key = None
        self._greatest_keys = BoundedCache(_KEYS_BYTES, KIB)
        for entry in entries:
            entry.set_order(by_arrival(entry.arrival), None)

    # Backoff

    def eligible(self, entry: RunEntry) -> bool:
        """Whether a Run is to be placed now: not cancelled, invalid, or in its retry delay."""
        seen = entry.observation
        barred = seen.cancel_requested or seen.deleting or seen.invalid is not None
        return not barred and self.backoff.retry_due(entry) <= self._clock.now.ticks

    def delay(self, entry: RunEntry, cause: Cause, until: int) -> None:
        """Put a Run in backoff until the time `until`, in ticks."""
        self.enter(entry, Stage.BACKOFF)
        self.index.put(entry, PendingState.BACKOFF, cause, until)
        token = entry.token
        self._timers.at(until, lambda: entry.token == token, lambda: self.requeue(entry, WakeupSource.TIMER))

    def back_off(self, entry: RunEntry, cause: Cause, at_least: float | None = None) -> int:
        """Put a Run in a backoff that grows with each failure. Returns its end, in ticks.

        at_least: seconds that the API server asked for (see `RunBackoff.until`).
        """
        until = self.backoff.after_failure(entry, at_least)
        self.delay(entry, cause, until)
        return until

    def retry_class_at(self, waiting: EquivalenceClass, moment: datetime) -> None:
        """Wake a class when a rejection may expire (`Reject.retry_at`)."""
        now = self._clock.now.ticks
        at = max(self._clock.tick_of(moment), now + SMALLEST_PAUSE)
        if waiting.arm(at, now):
            self._timers.at(
                at,
                # The class is empty while its only Run is being scheduled, but still needs the timer.
                lambda: waiting.retry_at == at and (waiting.size > 0 or waiting.in_cycle),
                lambda: self.unschedulable.wake(waiting, WakeupSource.TIMER),
            )


def _keyed_for(entry: RunEntry) -> tuple[object, ...]:
    return (entry.run.attempt, entry.run.labels)
