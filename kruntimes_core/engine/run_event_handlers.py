"""The event handlers of Runs: they apply observations, ignore outdated ones, and update allocations."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from kruntimes_core.engine.api_calls import CallQueue, PendingBind
from kruntimes_core.engine.cache import Cache
from kruntimes_core.engine.clock import EngineClock
from kruntimes_core.engine.counters import Counters, SyncResult, WakeupSource
from kruntimes_core.engine.decisions import WRITE_FAILED
from kruntimes_core.engine.reserve import AssumedRuns
from kruntimes_core.engine.runs import Assumption, RunEntry, Runs, Stage
from kruntimes_core.engine.scheduling_queue import SchedulingQueue
from kruntimes_core.model.metadata import newer, newer_than_list, older, version_number, within_list
from kruntimes_core.model.run import TERMINAL_PHASES, Phase, RunObservation


@dataclass(slots=True, eq=False)
class RunEventHandlers:
    """Handles the events of Runs, and the results of their writes."""

    _clock: EngineClock
    _runs: Runs
    _cache: Cache
    _queue: SchedulingQueue
    _assumed: AssumedRuns
    _calls: CallQueue
    _counters: Counters
    _listed_at: dict[str | None, str] = field(default_factory=dict)
    """The version of the last list of each namespace; None stands for all."""

    # Events of Runs: older versions are ignored, and a name belongs to one Run at a time

    def observed(self, observation: RunObservation, consistent: bool = False) -> None:
        """Apply one version of a Run.

        If it comes from a `consistent` read, it counts even when the resourceVersions cannot be ordered.
        """
        run = observation.run
        entry = self._runs.get((run.namespace, run.uid))
        if entry is None:
            self._first_seen(observation)
        elif self._accepts(entry, observation, consistent):
            self._follow(entry, self._runs.observe(entry, observation))

    def gone(self, namespace: str, name: str, uid: str) -> None:
        """Remove a deleted Run. A newer Run of the same name stays."""
        entry = self._runs.get((namespace, uid)) if uid else self._runs.named(namespace, name)
        if entry is None:
            return
        if entry.observation.active:
            self._note_duration(entry.observation, entry.observation)
        self.forget(entry)

    def listed(self, observations: Iterable[RunObservation], version: str, namespace: str | None) -> None:
        """Apply a complete list. Its Runs arrive in order of creation, then by name."""
        self._listed_at[namespace] = version
        listed = {(one.run.namespace, one.run.uid): one for one in sorted(observations, key=_age)}
        for entry in self._runs:
            inside = namespace in (None, entry.run.namespace)
            if inside and entry.key not in listed and not newer_than_list(entry.floor, version):
                self.forget(entry)
        for key, observation in listed.items():
            known = self._runs.get(key)
            overruled = known is not None and within_list(known.floor, version)
            if known is not None and overruled and older(observation.version, known.floor):
                self._restored(known, observation)
            else:
                self.observed(observation, consistent=overruled)

    def _restored(self, entry: RunEntry, observation: RunObservation) -> None:
        """The server was restored from a backup, and the Run is back at an earlier version.

        A bind in flight or in doubt keeps its room, until its answer or a read settles it.
        """
        assumption = entry.assumption
        if assumption is not None and assumption.guard and not assumption.bound_version:
            self._follow(entry, self._runs.observe(entry, observation))
        else:
            self._begin_anew(entry, observation)

    def _begin_anew(self, entry: RunEntry, observation: RunObservation) -> None:
        self.forget(entry)
        self._first_seen(observation)

    def _undone(self, entry: RunEntry, version: str) -> bool:
        """Whether a restore undid the write of this version: a later list came first, and did not show it."""
        listed = self._listed_at.get(entry.run.namespace) or self._listed_at.get(None, "")
        return older(entry.observation.version, version) and within_list(version, listed)

    def _first_seen(self, observation: RunObservation) -> None:
        run = observation.run
        former = self._runs.named(run.namespace, run.name)
        if former is not None:
            if older(observation.version, former.floor):
                return
            self.forget(former)
        entry = RunEntry(observation, floor=observation.version)
        self._runs.add(entry)
        self._follow(entry, None)

    def _accepts(self, entry: RunEntry, observation: RunObservation, consistent: bool) -> bool:
        """Whether an observation is newer than what is known, or was read consistently."""
        if observation.version == entry.observation.version:
            return consistent and observation != entry.observation
        if older(observation.version, entry.floor):
            return False
        ordered = version_number(observation.version) is not None and version_number(entry.floor) is not None
        if not ordered and not consistent:
            self._calls.read(entry)
            return False
        return True

    # Reacting to the new state of a Run

    def _follow(self, entry: RunEntry, before: RunObservation | None) -> None:
        """React to a new version of the Run. before: the previous version, if any."""
        seen = entry.observation
        was_active = before is not None and before.active
        if seen.active:
            self._active(entry)
        elif seen.phase is not Phase.PENDING:
            if before is None or before.phase not in TERMINAL_PHASES:
                self._note_duration(seen, before)
            self._ended(entry, _released(was_active))
        else:
            self._pending(entry, before, was_active)

    def _active(self, entry: RunEntry) -> None:
        """The Run is active on a Pod. If it was assumed on that Pod, this confirms the bind."""
        assumption = entry.assumption
        self._stop(entry)
        if assumption is None:
            entry.succeed()
            self._assumed.allocate(entry, WakeupSource.TARGET)
            return
        ours = _is_ours(assumption, entry.observation)
        if ours:
            entry.succeed()
        if ours and not assumption.bound_version:
            # The watch showed the bind first. Count it now, because the answer may never arrive.
            self._counters.synced(SyncResult.SCHEDULED, entry.run.runtime)
        self._assumed.end(entry, bound=ours, cause=WakeupSource.TARGET)

    def _ended(self, entry: RunEntry, cause: WakeupSource) -> None:
        """The Run has ended, or has no Pod and is in a phase that this release does not know."""
        self._stop(entry)
        self._assumed.end(entry, bound=False, cause=cause)
        self._assumed.allocate(entry, cause)

    def _note_duration(self, last: RunObservation, before: RunObservation | None) -> None:
        """A Run has ended or is deleted. Without times in its status, it counts only if it ran until now."""
        started, ended = last.started_at, last.ended_at
        if before is not None and before.active and (started is None or ended is None):
            started, ended = before.started_at, self._clock.now.wall
        if started is not None and ended is not None:
            self._cache.durations.add(last.run.namespace, last.run.runtime, started, ended)

    def _pending(self, entry: RunEntry, before: RunObservation | None, was_active: bool) -> None:
        # Start the retry delay now, even if this is a standby that tries the Run much later.
        self._queue.backoff.retry_due(entry)
        released = self._release_outlived(entry)
        self._assumed.allocate(entry, _released(was_active))
        if before is None or released or before.phase is not Phase.PENDING:
            self._queue.arrive(entry)
            failure = entry.write_failure
            if before is not None and was_active and failure and failure.version == before.version:
                # A webhook moved the bind to a Pod that did not start the Run, and may do so again.
                self._queue.back_off(entry, WRITE_FAILED)
        elif entry.stage is Stage.AWAITING_READ:
            self._queue.requeue(entry)
        elif _asks_otherwise(before, entry.observation):
            self._changed(entry)

    def _changed(self, entry: RunEntry) -> None:
        """A Pending Run changed in a way that affects scheduling: drop the work in progress."""
        if entry.stage is Stage.BINDING:
            pending = self._calls.pending(entry)
            if isinstance(pending, PendingBind) and not pending.assumption.outcome_unknown:
                self.drop_bind(entry)
        elif entry.stage is Stage.IDLE:
            self._queue.arrive(entry)
        elif entry.stage is not Stage.ENDING or self._calls.in_flight(entry) is None:
            self._calls.drop(entry)
            self._queue.requeue(entry)

    def _stop(self, entry: RunEntry) -> None:
        """Drop what is under way for the Run."""
        self._queue.enter(entry, Stage.IDLE)
        self._calls.drop(entry)
        entry.stop()

    def _release_outlived(self, entry: RunEntry) -> bool:
        """End the assumption if the Run is Pending in a version after the bind. Returns whether it did."""
        assumption = entry.assumption
        if assumption is None or not self._outlived(entry, assumption):
            return False
        self._assumed.release(entry)
        self._stop(entry)
        return True

    def _outlived(self, entry: RunEntry, assumption: Assumption) -> bool:
        """Whether a Pending observation is newer than the bind: the Run ran and is Pending again.

        An observation that is not newer is an echo from before the bind. While the bind is not answered, its
        answer decides.
        """
        seen = entry.observation.version
        if seen == assumption.guard:
            return False
        if assumption.bound_version:
            return newer(seen, assumption.bound_version)
        unanswered = self._calls.in_flight(entry) is not None
        return assumption.outcome_unknown and not unanswered and newer(seen, assumption.guard)

    # Written

    def written(self, entry: RunEntry, guard: str, version: str, phase: Phase, message: str) -> None:
        """Apply a successful write to the cached version `guard`, without waiting for the watch event."""
        if self._undone(entry, version):
            self._begin_anew(entry, entry.observation)
            return
        if entry.observation.version != guard:
            return
        applied = replace(entry.observation, version=version, phase=phase, message=message)
        self._runs.observe(entry, applied)
        if phase is not Phase.PENDING:
            self._ended(entry, WakeupSource.RESERVATION_RELEASED)

    def bound(self, entry: RunEntry, version: str) -> None:
        """A bind was applied: ignore older versions, and requeue the Run if it is already Pending again."""
        if self._undone(entry, version):
            self._begin_anew(entry, entry.observation)
            return
        if newer(version, entry.floor):
            entry.raise_floor(version)
        if entry.observation.phase is Phase.PENDING and self._release_outlived(entry):
            self._queue.arrive(entry)

    def drop_bind(self, entry: RunEntry) -> None:
        """Drop a bind that is unsent or can no longer be applied, and queue the Run again."""
        self._calls.drop(entry)
        self._assumed.release(entry)
        self._queue.requeue(entry)

    def forget(self, entry: RunEntry) -> None:
        """The Run does not exist any more: none of its writes can be applied, so all that it held is free."""
        cause = _released(entry.observation.active)
        self._queue.forget(entry)
        self._calls.forget(entry)
        self._assumed.end(entry, bound=False, cause=cause)
        self._cache.allocate(entry.key, None, cause)
        self._runs.remove(entry)
        entry.forget()


def _is_ours(assumption: Assumption, seen: RunObservation) -> bool:
    if seen.assigned_pod_uid is None:
        return seen.assigned_pod == assumption.pod.name
    return seen.assigned_pod_uid == assumption.pod.uid


def _released(was_active: bool) -> WakeupSource:
    return WakeupSource.CAPACITY_RELEASED if was_active else WakeupSource.RESERVATION_RELEASED


def _asks_otherwise(before: RunObservation, after: RunObservation) -> bool:
    """Whether anything that a verdict on a Pending Run depends on has changed."""
    return (
        before.run != after.run
        or before.cancel_requested != after.cancel_requested
        or before.deleting != after.deleting
        or before.invalid != after.invalid
        or before.stopped_at != after.stopped_at
    )


def _age(observation: RunObservation) -> tuple[bool, float, str, str]:
    created = observation.run.created
    run = observation.run
    return (created is None, created.timestamp() if created else 0.0, run.namespace, run.name)
