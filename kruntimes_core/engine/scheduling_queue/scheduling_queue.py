"""The scheduling queue: which Pending Run is tried next.

Each Pending Run is in exactly one place, unless it is being scheduled or bound: it awaits its queue key, is
in the active queue, is in backoff, or waits in an equivalence class. For example, a new Run gets its key and
enters the active queue. If its plan finds no Pod, it joins a class. When a slot becomes free, the class
enters the active queue at the place of its first Run, and that Run is planned again.

The queue also keeps what decides between waiting Runs: the shares of groups, and the holds. It calls no
plugin and knows no API, so an explanation can replay the future on a queue of its own.
"""

from __future__ import annotations

from collections.abc import Iterable, Set
from dataclasses import replace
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
from kruntimes_core.engine.scheduling_queue.holds import Holds
from kruntimes_core.engine.scheduling_queue.pending_index import PendingIndex, PendingState
from kruntimes_core.engine.scheduling_queue.queue_sort import by_arrival, by_key, greatest, key_of
from kruntimes_core.engine.scheduling_queue.shares import Group
from kruntimes_core.engine.scheduling_queue.unschedulable_runs import UnschedulableRuns
from kruntimes_core.framework.profile import Profile
from kruntimes_core.framework.runtime import NO_PODS, Held, HoldsView, Unschedulable
from kruntimes_core.model.bounded import KIB, MIB, BoundedCache
from kruntimes_core.model.hold import Hold
from kruntimes_core.model.kept_values import NOTHING_WATCHED
from kruntimes_core.model.pod import RuntimePod

# At 1 KiB per key, enough for the 8,192 Runtimes and groups that placed a Run most recently.
_KEYS_BYTES = 16 * MIB
SMALLEST_PAUSE = SECOND // 10
"""In ticks. Stops a plugin from keeping the host busy with one immediate `retry_at` after another."""

_AFTER_REFUSAL = (Stage.BACKOFF, Stage.AWAITING_READ)


class SchedulingQueue:
    """The Pending Runs of all namespaces and Runtimes."""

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
        self.holds = Holds()
        self._refused_holders: set[RunEntry] = set()
        """The Pending Runs that have had their one backoff with a hold."""
        self.unschedulable = UnschedulableRuns(self.active, self.groups, self.holds, clock, counters)
        self.groups.reranked = self._rerank
        self.holds.changed = self.unschedulable.hold_changed
        self.index = PendingIndex(clock)
        self._awaiting_key: ProfileQueue[RunEntry] = ProfileQueue()
        """In order of arrival."""
        self.arrivals = 0
        """The `arrival` of the Run that came last."""
        self.greatest_key: object = None
        """The greatest queue key of the Runs placed so far."""
        self._greatest_keys: BoundedCache[tuple[str, str, str | None], object] = BoundedCache(
            _KEYS_BYTES, KIB
        )
        """The same by namespace, Runtime and group; None stands for all groups."""
        self.key_values = NOTHING_WATCHED
        """What `queue_key` gets as `watched`."""
        self.last_key: object = None
        """The queue key that was given last."""

    @property
    def awaiting_key_size(self) -> int:
        """How many Runs wait for their queue key."""
        return len(self._awaiting_key)

    def close(self) -> None:
        """Break the reference cycles of a queue that is no longer used."""
        self.groups.reranked = lambda group: None
        self.holds.changed = lambda pod, renewed: None
        self.unschedulable.close()
        self.index.clear()

    # Into the queue

    def arrive(self, entry: RunEntry) -> None:
        """A Run is Pending for the first time, or again: it queues behind those before it."""
        self.arrivals += 1
        entry.arrive(self.arrivals, self._clock.now.ticks, by_arrival(self.arrivals))
        self.requeue(entry)

    def requeue(self, entry: RunEntry, cause: WakeupSource | None = None) -> None:
        """Queue a Run. If its queue key is missing or outdated, `queue_key` is called first."""
        self.index.requeued(entry)
        if self._profiles.holds:
            self._resume_hold(entry)
        if not self.needs_key(entry):
            self.unschedulable.activate(entry, cause)
        elif entry.stage is not Stage.AWAITING_QUEUE_KEY:
            self.enter(entry, Stage.AWAITING_QUEUE_KEY)
            self._awaiting_key.add(self._profiles.of(entry.run).name, entry)

    def needs_key(self, entry: RunEntry) -> bool:
        """Whether a plugin orders the queue, and the Run lacks a key for its current attempt and labels."""
        # Without the plugin's objects a Run goes on without a key, so that its plan says what it waits for.
        if self._profiles.current.queue_plugin is None or self.key_values.missing is not None:
            return False
        return entry.keyed_for != _keyed_for(entry) and self.eligible(entry)

    def add_unschedulable(
        self, entry: RunEntry, profile: Profile, outcome: Unschedulable, current: bool, view: HoldsView | None
    ) -> EquivalenceClass:
        """Let a Run wait in its class, with the hold that its plan gave it. See `UnschedulableRuns.add`."""
        # If the holds have changed since the plan, it is not current, and the plugin is asked again.
        if view is not None and view.version == self.holds.version:
            self.give_hold(entry, outcome.postfilter.hold if outcome.postfilter is not None else None)
        dependencies = self._profiles.dependencies(profile)
        waiting = self.unschedulable.add(entry, profile.name, outcome, dependencies, current, view)
        self.index.put(entry, PendingState.WAITING, waiting)
        return waiting

    def enter(self, entry: RunEntry, stage: Stage) -> None:
        """Move a Run to a stage in which it does not wait for a Pod."""
        self.unschedulable.remove(entry)
        former = entry.stage
        entry.enter(stage)
        if self._profiles.groups:
            self.groups.leave(entry)
        if self._profiles.holds and not self._keeps_hold(entry, former):
            self.holds.end(entry)
        if stage is Stage.IDLE:
            self.index.remove(entry)
            self._refused_holders.discard(entry)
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

    def placed(self, entry: RunEntry, pod: RuntimePod) -> None:
        """Note a placement, and update the greatest keys, which later calls of `queue_key` receive."""
        bucket = self.index.bucket_of(entry)
        if bucket is not None and bucket.pace is not None:
            self.unschedulable.paces.placed(bucket.pace)
        self.index.put(entry, PendingState.BINDING)
        if self._profiles.groups:
            self.groups.leave(entry, placed=True)
        if entry.holder:
            self._holder_placed(entry, pod)
        key = key_of(entry.order)
        if key is not None:
            self.greatest_key = greatest(self.greatest_key, key)
            for group in {None, self.group_name(entry)}:
                beside = greatest(self.greatest_key_beside(entry, group), key)
                self._greatest_keys.keep((entry.run.namespace, entry.run.runtime, group), beside, KIB)

    def greatest_key_beside(self, entry: RunEntry, group: str | None = None) -> object:
        """The greatest queue key placed so far in a Run's namespace and Runtime, or in one group there."""
        return self._greatest_keys.get((entry.run.namespace, entry.run.runtime, group))

    def forget_keys(self, entries: Iterable[RunEntry]) -> None:
        """Order Runs by arrival again: another plugin orders the queue, or none."""
        self.greatest_key = self.last_key = None
        self._greatest_keys = BoundedCache(_KEYS_BYTES, KIB)
        for entry in entries:
            entry.set_order(by_arrival(entry.arrival), None)

    # Groups and holds

    def forget_groups_and_holds(self) -> None:
        """The profiles have changed. The caller counts usage anew, and queues all Runs again."""
        self.holds.clear()
        self.groups.clear()
        self.active.forget_groups()

    def holds_view(self, entry: RunEntry, waiting: EquivalenceClass | None = None) -> HoldsView:
        """The holds of a Runtime as they are for this Run now. waiting: the class whose first Run it is."""
        run = entry.run
        return HoldsView(
            run=run,
            group=self.group_name(entry),
            order=entry.order,
            now=self._clock.now.wall,
            version=self.holds.version,
            held=self.holds.of_runtime(run.namespace, run.runtime),
            own=self.holds.of(entry),
            may_hold=self.unschedulable.may_hold(waiting) if waiting is not None else NO_PODS,
        )

    def give_hold(self, entry: RunEntry, hold: Hold | None) -> None:
        """Begin, renew or move the hold of a Run. None ends it."""
        if hold is None:
            self.holds.end(entry)
            return
        self.holds.set(entry, Held(hold, self.group_name(entry), entry.order))
        # The Pod may have changed since the snapshot of the plan.
        pod = self._present(hold.pod)
        if pod is not None and pod is not hold.pod:
            self.holds.follow(pod)

    def _holder_placed(self, entry: RunEntry, pod: RuntimePod) -> None:
        """Suspend the hold of a Run that is placed. pod: its Pod as it was before.

        If the Run took the capacity that was held for a later Run, the two swap Pods. Otherwise the later Run
        would begin to wait again, and the capacity that was gathered for the first would go to small Runs.
        """
        other, own = self.holds.holder_of(pod.namespace, pod.runtime, pod.name), self.holds.of(entry)
        self.holds.suspend(entry, pod)
        if other is None or own is None or (theirs := self.holds.of(other)) is None:
            return
        now = self._clock.now.wall
        swapped = replace(theirs, pod=own.pod, since=now, moves=theirs.moves + 1)
        delayed = not replace(theirs, pod=pod).allows(entry.run, now)
        if delayed and swapped.can_start(theirs.expected_duration, now):
            self.give_hold(other, swapped)
            self.unschedulable.wake_class_of(other, WakeupSource.RESERVATION_RELEASED)

    def _keeps_hold(self, entry: RunEntry, former: Stage) -> bool:
        """Whether a Run keeps its hold in the stage that it has just entered.

        After a refused bind it does so for one backoff, or others would take the capacity that it waited for.
        """
        if entry.stage not in _AFTER_REFUSAL:
            return False
        first = self._is_first_refusal(entry, former)
        resumed = self._resume_hold(entry)
        if first and entry.stage is Stage.BACKOFF:
            self._refused_holders.add(entry)
        if not resumed:
            return first and entry.holder
        self._timers.at(
            self.backoff.until(1) + 1,
            lambda: entry.holder and entry.stage in _AFTER_REFUSAL,
            lambda: self.holds.end(entry),
        )
        return True

    def _is_first_refusal(self, entry: RunEntry, stage: Stage) -> bool:
        """Whether a holder comes back from a bind, and has had no backoff for that. stage: where it was."""
        from_bind = self.holds.suspended(entry) is not None or (stage is Stage.AWAITING_READ and entry.holder)
        return from_bind and entry not in self._refused_holders

    def _resume_hold(self, entry: RunEntry) -> bool:
        """Resume the hold of a Run whose bind has failed for the first time. Returns whether it has one."""
        hold = self.holds.suspended(entry)
        if hold is None:
            return False
        pod = self._present(hold.pod)
        if pod is None or entry in self._refused_holders:
            self.holds.end(entry)
            return False
        for other in self.holds.resume(entry, pod):
            self.unschedulable.wake_class_of(other, WakeupSource.RESERVATION_RELEASED)
        return entry.holder

    def _present(self, pod: RuntimePod) -> RuntimePod | None:
        found = self.unschedulable.pods_of(pod.namespace, pod.runtime).get(pod.name)
        return found if found is not None and found.uid == pod.uid else None

    def group_name(self, entry: RunEntry) -> str | None:
        """The name of a Run's group; None if its profile has no groups."""
        return self._profiles.dependencies(self._profiles.of(entry.run)).group_of(entry.run)

    def _rerank(self, group: Group) -> None:
        self.active.rerank(group)
        self.unschedulable.rerank(group)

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
        if self._is_first_refusal(entry, entry.stage):
            # Earlier failures, such as a lost message, would make the backoff outlast the hold.
            entry.succeed()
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
