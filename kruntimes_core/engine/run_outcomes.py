"""Reads from the versions of Runs what they say about their Pods, for the pauses of `cache/pauses.py`.

A Run speaks against its Pod if it fails there at once, and for it if it succeeds or lasts. Being cancelled or
timed out says nothing. A Run that the platform retries on its Pod speaks against it only once, so that a
single bad Run is no streak. Only the Runs' status is read, so a standby knows the pauses too.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta

from kruntimes_core.engine.cache import Cache, PodKey
from kruntimes_core.engine.cache.outliers import Tally
from kruntimes_core.engine.cache.pauses import QUICK, PodRecord
from kruntimes_core.engine.clock import EngineClock, Timers, ticks
from kruntimes_core.engine.runs import RunEntry, Runs
from kruntimes_core.model.pod import RuntimePod, failures_of
from kruntimes_core.model.run import TERMINAL_PHASES, Phase, RunObservation

_RECALLED_RUNS = 100


@dataclass(slots=True, kw_only=True, eq=False)
class RunOutcomes:
    """Tells the pauses how each Run fares on its Pod."""

    clock: EngineClock
    timers: Timers
    runs: Runs
    cache: Cache

    def run_changed(self, entry: RunEntry, before: RunObservation) -> None:
        """Count what the new version of a Run says about its Pod. `before` is the previous version."""
        seen = entry.observation
        if seen.phase is Phase.PENDING:
            if before.phase is not Phase.PENDING:
                entry.speak_for_pod(True)
            return
        pod = self._pod_of(seen)
        if pod is None:
            return
        if before.phase is Phase.PENDING:
            self.cache.pauses.got_run((pod.namespace, pod.name))
        had_ended = before.phase in TERMINAL_PHASES
        if seen.phase is not Phase.SCHEDULED and not had_ended:
            self._judge(entry, before, pod)

    def _judge(self, entry: RunEntry, before: RunObservation, pod: RuntimePod) -> None:
        """Count a Run that has started on its Pod, if it has just failed at once, succeeded, or may last."""
        seen = entry.observation
        key = (pod.namespace, pod.name)
        if _failed_at_once(seen) is not None:
            if entry.speaks_for_pod:
                entry.speak_for_pod(False)
                self.cache.pauses.failed(key)
        elif failures_of(pod) is None:
            return
        elif seen.phase is Phase.SUCCEEDED:
            self.cache.pauses.worked(key)
        elif _is_executing(seen) and not _is_executing(before):
            self._notice_when_it_lasts(entry, QUICK)

    def recall(self, namespace: str | None) -> None:
        """Count the listed Runs of the Pods of which no Run is known yet, as at the start.

        namespace: the one whose Runs or Pods were listed, or None for all.
        """
        pauses = self.cache.pauses
        on_pod: dict[PodKey, list[RunEntry]] = {key: [] for key in pauses.without_runs(namespace)}
        if not on_pod:
            return
        listed = self.runs if namespace is None else self.runs.in_namespace(namespace)
        for entry in listed:
            seen = entry.observation
            entries = on_pod.get((seen.run.namespace, seen.assigned_pod or ""))
            if entries is not None and seen.phase is not Phase.PENDING:
                entries.append(entry)
        streaks = []
        for key, entries in on_pod.items():
            latest = [entry for entry in entries[-_RECALLED_RUNS:] if self._pod_of(entry.observation)]
            streaks += [(failed_at, key) for failed_at in self._recall_pod(key, latest)]
        # The streaks come last and in their order, because each failure is compared with the other Pods.
        for failed_at, key in sorted(streaks):
            pauses.failed(key, ago=max(self.clock.now.wall - failed_at, timedelta(0)))

    def _recall_pod(self, key: PodKey, entries: list[RunEntry]) -> list[datetime]:
        """Count the Runs of a Pod up to the last that worked, and return when the later ones failed."""
        now = self.clock.now.wall
        failures = []
        for entry in entries:
            failed_at = _failed_at_once(entry.observation)
            if failed_at is not None:
                entry.speak_for_pod(False)
                failures.append(failed_at)
        last_worked = _last_worked([entry.observation for entry in entries], now)
        streak = [failed_at for failed_at in failures if last_worked is None or failed_at > last_worked]
        self.cache.pauses.restore(key, PodRecord(Tally(len(entries), len(failures) - len(streak))))
        if not streak:
            return []
        for entry in entries:
            started = entry.observation.started_at
            if _is_executing(entry.observation) and started is not None and now - started < QUICK:
                self._notice_when_it_lasts(entry, min(started + QUICK - now, QUICK))
        return streak

    def _notice_when_it_lasts(self, entry: RunEntry, delay: timedelta) -> None:
        """End the streak of the Run's Pod after `delay`, if the same attempt is still being executed then."""
        attempt = entry.run.attempt

        def lasts() -> bool:
            is_known = self.runs.get(entry.key) is entry
            return is_known and entry.run.attempt == attempt and _is_executing(entry.observation)

        def end_streak() -> None:
            pod = self._pod_of(entry.observation)
            if pod is not None:
                self.cache.pauses.worked((pod.namespace, pod.name))

        self.timers.at(self.clock.now.ticks + ticks(delay.total_seconds()), lasts, end_streak)

    def _pod_of(self, seen: RunObservation) -> RuntimePod | None:
        """Return the Pod to which a Run is assigned, or None if that is gone or if pauses are off."""
        if seen.assigned_pod is None or not self.cache.pauses.enabled:
            return None
        pod = self.cache.pods.get(seen.run.namespace, seen.assigned_pod)
        if pod is None or seen.assigned_pod_uid not in (None, pod.uid):
            return None
        return pod


def _is_executing(seen: RunObservation) -> bool:
    """Return whether an attempt of the Run is under way. Between two attempts its phase is Running too."""
    return seen.phase in (Phase.RUNNING, Phase.READY) and seen.stopped_at is None


def _failed_at_once(seen: RunObservation) -> datetime | None:
    """Return when the Run's attempt failed, if that was soon after its start on the Pod, and else None."""
    if seen.phase is Phase.FAILED:
        failed_at = seen.ended_at
    elif seen.phase is Phase.RUNNING:
        failed_at = seen.stopped_at
    else:
        return None
    if failed_at is None or seen.started_at is None:
        return None
    # An attempt that has reached the Run's timeout is retried like one that has failed.
    limit = min(QUICK, seen.run.timeout or QUICK) if seen.phase is Phase.RUNNING else QUICK
    return failed_at if failed_at - seen.started_at < limit else None


def _last_worked(runs: Iterable[RunObservation], now: datetime) -> datetime | None:
    """Return the latest time at which one of these Runs succeeded or had lasted, or None if none did."""
    times = []
    for seen in runs:
        if seen.phase is Phase.SUCCEEDED and seen.ended_at is not None:
            times.append(seen.ended_at)
        elif seen.started_at is not None and seen.run.attempt == 1:
            # The time of a Run with several attempts includes the delays between them.
            executed_until = now if _is_executing(seen) else seen.ended_at
            if executed_until is not None and executed_until - seen.started_at >= QUICK:
                times.append(seen.started_at + QUICK)
    return max(times, default=None)
