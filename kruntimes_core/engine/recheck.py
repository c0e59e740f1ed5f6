"""Hands out the recheck in short slices, and wakes the Runs whose cached results it has found wrong.

Every five minutes a *round* begins for each plugin that is neither supplied nor stateful, unless its last
round is still going. `framework/runtime/recheck.py` says what a round does. It needs the profile's thread, so
it works in *slices*, each of which ends with the first call that returns after 10 ms. So other work waits for
one slice at most. The arbiter leaves nine tenths of the thread to that work.

The next slice goes to the plugin that has used the least time lately, so a slow plugin delays only its own
round.
"""

from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass, field

from kruntimes_core.engine.clock import SECOND, EngineClock, Timers
from kruntimes_core.engine.counters import WakeupSource
from kruntimes_core.engine.failure_handling import FailureHandler
from kruntimes_core.engine.plugin_work import RecheckWork, RoundProgress
from kruntimes_core.engine.runs import RunEntry, Runs, Stage
from kruntimes_core.engine.scheduling_queue import SchedulingQueue
from kruntimes_core.framework.profile import PluginError, Profile
from kruntimes_core.framework.runtime import PluginFailure
from kruntimes_core.framework.runtime.plugin_warnings import PluginWarnings
from kruntimes_core.framework.runtime.pod_set import RuntimeKey
from kruntimes_core.framework.runtime.recheck import Finding, PodAccepted, RoundInputs, StateChanged
from kruntimes_core.framework.runtime.state_equality import StateKey
from kruntimes_core.model.run import Run
from kruntimes_core.model.snapshot import Snapshot

_SLICE = SECOND // 100
_WAITING_STAGES = (
    Stage.AWAITING_QUEUE_KEY,
    Stage.QUEUED,
    Stage.SCHEDULING,
    Stage.UNSCHEDULABLE,
    Stage.BACKOFF,
)


@dataclass(slots=True, kw_only=True, eq=False)
class Recheck:
    """The rounds that are under way."""

    clock: EngineClock
    timers: Timers
    runs: Runs
    queue: SchedulingQueue
    failures: FailureHandler
    plugin_warnings: PluginWarnings
    rounds: dict[Profile, dict[int, RoundProgress]] = field(default_factory=dict)
    """The rounds of each profile that has any, by the index of their plugin."""

    def begin(
        self, profile: Profile, snapshots: Mapping[RuntimeKey, Snapshot], waiting: Sequence[RunEntry]
    ) -> None:
        """Begin a round for each plugin of a profile that needs one and has none.

        snapshots: one for each Runtime that has Pods or waiting Runs.
        waiting: the profile's waiting Runs.
        """
        plugin_indexes = [index for index, plugin in enumerate(profile.plugins) if plugin.rechecked]
        if not plugin_indexes:
            return
        # A Run that waits for the objects of a watch has no states.
        with_states = [(entry.run, entry.prefilter_state) for entry in waiting]
        inputs = RoundInputs(
            snapshots=snapshots,
            waiting=[(run, states) for run, states in with_states if states is not None and states.keys],
            still_waits=self._still_waits,
            plugin_warnings=self.plugin_warnings,
        )
        rounds = self.rounds.setdefault(profile, {})
        for index in plugin_indexes:
            progress = rounds.setdefault(index, RoundProgress(index, inputs))
            # Otherwise a long round would have to wait for all later rounds of the other plugins.
            progress.ticks_used = 0

    def forget(self) -> None:
        """End all rounds, because a reload has replaced the profiles."""
        self.rounds.clear()

    def take(self, without: Set[str]) -> RecheckWork | None:
        """Return a slice for a profile that has a round, or None. Skip the profiles in `without`."""
        profile = next((profile for profile in self.rounds if profile.name not in without), None)
        if profile is None:
            return None
        progress = min(self.rounds[profile].values(), key=lambda progress: progress.ticks_used)
        work = RecheckWork(profile, progress)
        self.timers.at(self.clock.now.ticks + _SLICE, lambda: not work.stopped, work.stop)
        return work

    def finish(self, work: RecheckWork, failure: PluginFailure | None) -> None:
        """Act on what a slice has found. A `failure` ends the round."""
        work.stop()
        # After a timeout, the abandoned thread may still add to the list.
        findings = list(work.findings)
        if failure is not None:
            findings.append(failure.error)
        for finding in findings:
            if isinstance(finding, PluginError):
                self.failures.report_error(finding)
        rounds = self.rounds.get(work.profile)
        if rounds is None:  # the profile was reloaded during the slice
            return
        self._wake(work.profile, work.progress.plugin_index, findings)
        if failure is not None or work.progress.ended:
            del rounds[work.progress.plugin_index]
            if not rounds:
                del self.rounds[work.profile]

    def _wake(self, profile: Profile, plugin_index: int, findings: Sequence[Finding]) -> None:
        """Activate the Runs whose states are outdated, and wake the classes that have gained a Pod."""
        changed_keys = {finding.key for finding in findings if isinstance(finding, StateChanged)}
        accepted = {finding for finding in findings if isinstance(finding, PodAccepted)}
        if not changed_keys and not accepted:
            return
        unschedulable = self.queue.unschedulable
        for finding in findings:
            self._wake_accepted_run(finding)
        for waiting in unschedulable.classes():
            first = waiting.first()
            if waiting.key.profile != profile.name or first is None:
                continue
            if first.prefilter_state is None or not first.prefilter_state.keys:
                continue
            key = first.prefilter_state.keys[plugin_index]
            if _concerns(accepted, waiting.key.runtime_key, key):
                unschedulable.wake(waiting, WakeupSource.TIMER)
            if key in changed_keys:
                for entry in waiting.members():
                    if entry.prefilter_state is not None and entry.prefilter_state.outdated:
                        unschedulable.activate(entry, WakeupSource.TIMER)

    def _wake_accepted_run(self, finding: Finding) -> None:
        """Wake the class of the Run for which a filter that takes `run` now accepts a Pod, if any."""
        if not isinstance(finding, PodAccepted) or finding.run_uid is None:
            return
        namespace, _ = finding.runtime
        entry = self.runs.get((namespace, finding.run_uid))
        if entry is not None:
            self.queue.unschedulable.wake_class_of(entry, WakeupSource.TIMER)

    def _still_waits(self, run: Run) -> bool:
        """Return whether this version of a Run waits. The profile's thread calls this, so it only reads."""
        entry = self.runs.get((run.namespace, run.uid))
        return entry is not None and entry.stage in _WAITING_STAGES and entry.run == run


def _concerns(accepted: Set[PodAccepted], runtime: RuntimeKey, key: StateKey | None) -> bool:
    """Return whether one of the acceptances applies to all Runs whose state has this key."""
    return any(PodAccepted(runtime, state_key, None) in accepted for state_key in (key, None))
