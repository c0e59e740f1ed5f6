"""Pauses the Pods that fail their Runs, such as a Pod whose disk is full (docs/design/scheduling.md).

Such a Pod stays ready and is always the least loaded, so it would get most Runs. It is *paused* for as long
as it is an outlier of its Runtime (`outliers.py`). After each pause it gets one Run, the *trial*. If that
fails too, the next pause is twice as long. A Run that succeeds or lasts ends the streak, and so the pause.

This module only writes the state into the Pod's value. `framework/runtime/pauses.py` applies it in a plan,
and `engine/run_outcomes.py` says how each Run has fared.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from kruntimes_core.engine.cache.outliers import Outliers, Tally
from kruntimes_core.engine.cache.pods import PodCache, PodKey, RunKey
from kruntimes_core.engine.clock import EngineClock, Timers, ticks
from kruntimes_core.engine.counters import WakeupSource
from kruntimes_core.model.pod import Failures, RuntimePod, offers_capacity

QUICK = timedelta(seconds=5)
"""A Run that fails within this time has failed at once, and one that runs for this long has lasted."""
FIRST_PAUSE = QUICK
"""By its end, the Runs that were on the Pod already have failed or lasted, so they do not lengthen it."""
LONGEST_PAUSE = timedelta(minutes=5)


class PodRecord(NamedTuple):
    """What is known about the failures of one Pod, as a state dump has it."""

    tally: Tally
    pause: timedelta | None = None
    """The length of its latest pause, or None if it has had none in this streak."""
    until: datetime | None = None
    """The end of that pause."""
    trial: RunKey | None = None


@dataclass(slots=True, eq=False)
class _Pod:
    """The state of one Pod. Its times are in ticks."""

    key: PodKey
    runtime: tuple[str, str]
    takes_runs: bool = False
    """Whether it is available and not drained. Only such Pods are compared."""
    tally: Tally = field(default_factory=Tally)
    failed_at: int = 0
    pause: timedelta | None = None
    until: int = 0
    paused_until: datetime | None = None
    """`until` by the wall clock."""
    trial: RunKey | None = None
    published: Failures | None = None


class Pauses:
    """Keeps a tally for each Pod, and publishes the Pod when its streak or its pause changes."""

    def __init__(self, pods: PodCache, clock: EngineClock, timers: Timers, enabled: bool) -> None:
        self._cache = pods
        self._clock = clock
        self._timers = timers
        self.enabled: Final = enabled
        self._pods: dict[PodKey, _Pod] = {}
        self._outliers: dict[tuple[str, str], Outliers[_Pod]] = {}
        """By namespace and Runtime."""
        self.trials: dict[RunKey, PodKey] = {}
        self.paused: dict[PodKey, None] = {}
        """The namespace and name of each paused Pod, in the order in which their pauses began."""

    # What became of a Run on a Pod

    def got_run(self, key: PodKey) -> None:
        """Count a Run that a Pod got."""
        pod = self._pods[key]
        self._count(pod, pod.tally.with_run())

    def failed(self, key: PodKey, ago: timedelta = timedelta(0)) -> None:
        """Count a Run that failed at once on a Pod, which may begin or double its pause."""
        pod = self._pods[key]
        pod.failed_at = self._clock.now.ticks - ticks(ago.total_seconds())
        self._count(pod, pod.tally.with_failure())

    def worked(self, key: PodKey) -> None:
        """End the streak and the pause of a Pod, because a Run has succeeded or lasted there."""
        pod = self._pods[key]
        pod.pause = None
        if pod.trial is not None:
            del self.trials[pod.trial]
            pod.trial = None
        self._count(pod, pod.tally._replace(streak=0))

    def begin_trial(self, key: PodKey, run: RunKey) -> None:
        """Close a paused Pod for as long as this Run is on it, unless the Pod has a trial already."""
        pod = self._pods[key]
        if pod.trial is not None:
            return
        pod.trial = run
        self.trials[run] = key
        self._publish(pod)

    def end_trial(self, run: RunKey) -> None:
        """Let a paused Pod have another Run when its pause is over, because its trial has left it."""
        pod = self._pods[self.trials.pop(run)]
        pod.trial = None
        self._publish(pod)

    # Pods

    def pod_changed(self, key: PodKey, value: RuntimePod | None) -> None:
        """Follow a Pod that was added, changed or removed. `value` is None if it was removed."""
        if not self.enabled:
            return
        pod = self._pods.get(key)
        if pod is None and value is not None:
            runtime = (value.namespace, value.runtime)
            pod = _Pod(key, runtime)
            self._pods[key] = pod
        if pod is None:
            return
        if value is None:
            del self._pods[key]
            self.paused.pop(key, None)
            if pod.trial is not None:
                del self.trials[pod.trial]
        takes_runs = value is not None and offers_capacity(value)
        if takes_runs != pod.takes_runs:
            pod.takes_runs = takes_runs
            self._count(pod, pod.tally)

    def without_runs(self, namespace: str | None) -> Iterator[PodKey]:
        """Yield the Pods of a namespace, or of all if that is None, of which no Run is known."""
        for key, pod in self._pods.items():
            if namespace in (None, key[0]) and not pod.tally.runs:
                yield key

    def records(self) -> dict[PodKey, PodRecord]:
        """Return the record of each Pod that has had a Run."""
        return {
            key: PodRecord(pod.tally, pod.pause, pod.paused_until if pod.pause else None, pod.trial)
            for key, pod in self._pods.items()
            if pod.tally.runs
        }

    def restore(self, key: PodKey, record: PodRecord) -> None:
        """Replace what is known about a Pod. Do nothing if the Pod is unknown, or if pauses are off."""
        pod = self._pods.get(key)
        if pod is None:
            return
        self.worked(key)
        pod.failed_at = self._clock.now.ticks
        if record.pause is not None and record.until is not None:
            self._set_pause(pod, record.pause, self._clock.tick_of(record.until))
            pod.paused_until = record.until
            # The failure that began this pause must not begin another.
            pod.failed_at -= 1
        self._count(pod, record.tally)
        if record.trial is not None:
            self.begin_trial(key, record.trial)

    # Inside

    def _count(self, pod: _Pod, tally: Tally) -> None:
        """Give a Pod a new tally, compare it with the others, and publish the Pods that this changes."""
        pod.tally = tally
        outliers = self._outliers.get(pod.runtime)
        if outliers is None:
            outliers = Outliers()
            self._outliers[pod.runtime] = outliers
        crossed = outliers.put(pod, tally if pod.takes_runs else None)
        if not pod.takes_runs and not outliers:
            del self._outliers[pod.runtime]
        for other in crossed:
            self._publish(other)
        if tally.streak or pod.published is not None:
            self._publish(pod)

    def _publish(self, pod: _Pod) -> None:
        """Begin a pause if one is due, and write the state of a Pod into its value if that has changed."""
        if self._pods.get(pod.key) is not pod:
            return
        was_paused = pod.key in self.paused
        is_paused = pod in self._outliers.get(pod.runtime, ())
        failures = Failures(pod.tally.streak) if pod.tally.streak else None
        if is_paused:
            self.paused[pod.key] = None
            self._pause_after_failure(pod)
            closed = pod.trial is not None or self._clock.now.ticks < pod.until
            failures = Failures(pod.tally.streak, pod.paused_until, closed)
        else:
            self.paused.pop(pod.key, None)
        if failures == pod.published:
            return
        pod.published = failures
        # A pause that begins or ends can change the reason of any waiting Run, as a drain does.
        cause = WakeupSource.CAPACITY_RELEASED if is_paused == was_paused else WakeupSource.RUNTIME_POD
        self._cache.set_failures(pod.key, failures, cause)

    def _pause_after_failure(self, pod: _Pod) -> None:
        """Begin the first pause of a streak, or a longer one if a Run has failed since the last ended."""
        if pod.pause is None:
            pause = FIRST_PAUSE
        elif pod.failed_at >= pod.until:
            pause = min(2 * pod.pause, LONGEST_PAUSE)
        else:
            return
        self._set_pause(pod, pause, pod.failed_at + ticks(pause.total_seconds()))

    def _set_pause(self, pod: _Pod, pause: timedelta, until: int) -> None:
        pod.pause = pause
        pod.until = until
        pod.paused_until = self._clock.wall_at(until)
        if until > self._clock.now.ticks:
            self._timers.at(until, lambda: pod.until == until, lambda: self._publish(pod))
