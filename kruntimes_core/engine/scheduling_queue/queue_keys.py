"""Queue keys: which Runs need a call of `queue_key`, what that call gets, and what becomes of its result.

Tests: `tests/engine/scheduling_queue/test_queue_key.py`.
"""

from collections.abc import Iterable
from datetime import datetime
from itertools import starmap

from kruntimes_core.engine.clock import EngineClock
from kruntimes_core.engine.current_profiles import CurrentProfiles
from kruntimes_core.engine.runs import KeyedFor, RunEntry, Stage, pending_since
from kruntimes_core.engine.scheduling_queue.active_queue import ActiveQueue
from kruntimes_core.engine.scheduling_queue.backoff import RunBackoff
from kruntimes_core.engine.scheduling_queue.flows import Flows
from kruntimes_core.engine.scheduling_queue.lane import Lane
from kruntimes_core.engine.scheduling_queue.passing import Passing
from kruntimes_core.engine.scheduling_queue.queue_sort import (
    Clashes,
    GreatestKey,
    QueueKey,
    by_arrival,
    by_key,
    by_urgency,
    greatest_after,
)
from kruntimes_core.engine.watched_values import WatchedValues
from kruntimes_core.framework.competing_hookspecs import FLOW_ARGUMENTS
from kruntimes_core.framework.hook_results import Urgent
from kruntimes_core.framework.profile import ActivePlugin
from kruntimes_core.framework.runtime.annotation_reads import AnnotationReads
from kruntimes_core.model.bounded import KIB, MIB, BoundedCache
from kruntimes_core.model.kept_values import Watched

# At 1 KiB per key, this is enough for the 8,192 Runtimes and groups that placed a Run most recently.
_KEYS_BYTES = 16 * MIB


class QueueKeys:
    """Hands out the Runs that wait for their keys, and remembers the keys that were given."""

    def __init__(
        self,
        profiles: CurrentProfiles,
        active: ActiveQueue,
        watched: WatchedValues,
        backoff: RunBackoff,
        clock: EngineClock,
    ) -> None:
        self._profiles = profiles
        self._watched = watched
        self._backoff = backoff
        self._clock = clock
        self._active = active
        self._unsorted = False
        """Whether the Runs that wait for their keys may be out of the order of `queued_at`."""
        self._greatest_key: GreatestKey | None = None
        """The greatest queue key of the Runs placed so far."""
        self._greatest_keys: BoundedCache[tuple[str, str, str | None], GreatestKey] = BoundedCache(
            _KEYS_BYTES, KIB
        )
        """The greatest placed key by namespace, Runtime and group. The group None stands for all groups."""
        self._greatest_in_order: BoundedCache[tuple[str, str, str | None], GreatestKey] = BoundedCache(
            _KEYS_BYTES, KIB
        )
        """The greatest placed key of each group, among the Runs that overtook no Run of their flow."""
        self.flows = Flows()
        self.passing = Passing(clock)
        self._latest_key: QueueKey | None = None
        """The key that `queue_key` returned most recently."""
        self.clashes = Clashes()
        """The pairs of keys that could not be compared, and are still to be reported."""
        self.reads = AnnotationReads()
        """The annotations that `queue_key` has read of any Run."""

    @property
    def watched(self) -> Watched:
        """The values that `queue_key` receives as `watched`."""
        return self._watched.for_queue_key

    def is_needed(self, entry: RunEntry) -> bool:
        """Return whether `queue_key` must be called for a Run before it is queued.

        That is so if the Run has no key for its current attempt and labels, and for the annotations that the
        hook has read. The result is always False if no plugin orders the queue, if that plugin's watched
        objects are missing, or if the Run is not `eligible`.
        """
        if self._profiles.current.queue_plugin is None:
            return False
        # While the plugin's watched objects are missing, a Run is planned without a key, so that its plan
        # can report what it is waiting for.
        if self._watched.for_queue_key.missing is not None:
            return False
        keyed_for = entry.keyed_for
        has_current_key = (
            keyed_for is not None
            and keyed_for.has_attempt_and_labels_of(entry.run)
            and not self.reads.differ(keyed_for.annotations, entry.run.annotations)
        )
        return not has_current_key and self._backoff.eligible(entry)

    def sort_later(self) -> None:
        """Note that Runs that have waited longer may be behind others in the lines for a key."""
        self._unsorted = True

    def next_awaiting(self, lane: Lane | None) -> RunEntry | None:
        """Remove and return the Run of one lane or of all that has waited longest for its key, or None."""
        if self._unsorted:
            self._unsorted = False
            self._active.sort_unkeyed(sorted(self._active.unkeyed, key=self.queued_at))
        line = self._active.unkeyed if lane is None else lane.unkeyed
        while line:
            entry = next(iter(line))
            self._active.remove_unkeyed(entry)
            # A Run stays in the line when it leaves its stage, so it may have moved on since it joined.
            if entry.stage is Stage.AWAITING_QUEUE_KEY:
                return entry
        return None

    def queued_at(self, entry: RunEntry) -> datetime:
        """Return the time from which a Run that needs a key has waited, for its call of `queue_key`.

        A Run whose labels have changed begins anew. It gets its key after the Runs that are waiting now, so
        with its old time a plugin would take all of them to be as old. A changed annotation keeps the time.
        """
        now = self._clock.now
        keyed_for = entry.keyed_for
        if keyed_for is not None:
            return keyed_for.queued_at if keyed_for.has_attempt_and_labels_of(entry.run) else now.wall
        retry_due = self._backoff.retry_due(entry)
        if retry_due > entry.pending_since:
            return self._clock.wall_at(min(retry_due, now.ticks))
        if entry.found_waiting:
            return pending_since(entry, now)
        return self._clock.wall_at(entry.pending_since)

    def give(
        self, entry: RunEntry, plugin: ActivePlugin, value: object, keyed_for: KeyedFor, without_last: bool
    ) -> None:
        """Store the value that `queue_key` returned as the Run's sort key.

        This does not queue the Run.

        without_last: see `QueueKey`.
        """
        group = self._profiles.group_of(entry.run)
        if isinstance(value, Urgent):
            entry.set_order(by_urgency(value.level, entry.arrival), keyed_for)
            self.passing.arrived(entry, group)
            return
        key = QueueKey(value, entry.run, self.clashes, without_last)
        if self._latest_key is not None:
            # The result is not needed. Comparing records a clash, even if the two Runs never wait together.
            key.less_than(self._latest_key)
        self._latest_key = key
        entry.set_order(by_key(key, entry.arrival), keyed_for)
        self.passing.arrived(entry, group)
        uses_flows = not FLOW_ARGUMENTS.isdisjoint(plugin.hooks["queue_key"].names)
        if uses_flows:
            run = entry.run
            # Each item is the name of a label, and the value to use if the Run lacks that label.
            label_values = starmap(run.labels.get, plugin.flow_labels.items())
            flow = (run.namespace, run.runtime, group, *label_values)
            self.flows.join(entry, key, flow)

    def placed(self, entry: RunEntry, key: QueueKey, group: str | None) -> None:
        """Update the greatest placed keys, which later calls of `queue_key` receive."""
        run = entry.run
        self._greatest_key = greatest_after(self._greatest_key, key)
        # None stands for the whole Runtime. For a Run without a group, the set has only that member.
        for group_or_all in {None, group}:
            scope = (run.namespace, run.runtime, group_or_all)
            greatest = greatest_after(self._greatest_keys.get(scope), key)
            self._greatest_keys.keep(scope, greatest, KIB)
        self.flows.set_waiting(entry, False)
        if self.flows.is_in_order(key):
            scope = (run.namespace, run.runtime, group)
            greatest = greatest_after(self._greatest_in_order.get(scope), key)
            self._greatest_in_order.keep(scope, greatest, KIB)

    def greatest(self, entry: RunEntry) -> dict[str, QueueKey]:
        """Return the greatest keys placed so far among all Runs, in a Run's Runtime, and in its group.

        Each is under the name of its parameter of `queue_key`, and is missing if no such Run was placed.
        """
        run = entry.run
        whole_runtime = (run.namespace, run.runtime, None)
        own_group = (run.namespace, run.runtime, self._profiles.group_of(entry.run))
        found = {
            "last": self._greatest_key,
            "last_of_runtime": self._greatest_keys.get(whole_runtime),
            "last_of_group": self._greatest_keys.get(own_group),
            "last_in_order": self._greatest_in_order.get(own_group),
        }
        return {name: greatest.key for name, greatest in found.items() if greatest is not None}

    def overtaken(self, entry: RunEntry) -> list[QueueKey]:
        """Return the keys for the parameter `overtaken` of a Run's call of `queue_key`."""
        own_group = (entry.run.namespace, entry.run.runtime, self._profiles.group_of(entry.run))
        last_of_group = self._greatest_keys.get(own_group)
        if last_of_group is None:
            return []
        return self.flows.overtaken_by(last_of_group.key)

    def forget(self, entries: Iterable[RunEntry]) -> None:
        """Forget the last and the greatest queue keys, and reset these Runs to the order of arrival.

        Call this when the plugin that orders the queue is replaced or removed.
        """
        self._greatest_key = None
        self._latest_key = None
        self.clashes = Clashes()
        self.reads = AnnotationReads()
        self.passing.clear()
        self._greatest_keys = BoundedCache(_KEYS_BYTES, KIB)
        self._greatest_in_order = BoundedCache(_KEYS_BYTES, KIB)
        self.flows = Flows()
        for entry in entries:
            entry.set_order(by_arrival(entry.arrival), None)
