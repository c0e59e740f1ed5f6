"""The scheduling cycle of one Run: plan on a snapshot, reserve the chosen Pod, queue the bind.

The plan (`framework.runtime`) calls PreFilter, Filter, Score and Normalize, on a thread that the driver
chooses. A Run becomes unschedulable only when all changes since its snapshot were evaluated for it, and a Pod
is reserved only if every answer still holds (docs/design/architecture.md).
"""

from __future__ import annotations

from collections.abc import Generator, Set
from dataclasses import dataclass, field
from typing import Any

from kruntimes_core.engine.api_calls import CallQueue, PendingBind
from kruntimes_core.engine.cache import Cache
from kruntimes_core.engine.clock import EngineClock
from kruntimes_core.engine.counters import ConflictStage, Counters
from kruntimes_core.engine.current_profiles import CurrentProfiles
from kruntimes_core.engine.cycle import Cycle
from kruntimes_core.engine.decisions import INSUFFICIENT_CAPACITY, Journal, Outcome
from kruntimes_core.engine.failure_handling import FailureHandler
from kruntimes_core.engine.plugin_work import CheckWork, PlanWork, ReserveAnswer, ReserveWork
from kruntimes_core.engine.profile_queue import ProfileQueue
from kruntimes_core.engine.reserve import AssumedRuns
from kruntimes_core.engine.runs import Assumption, RunEntry, Stage
from kruntimes_core.engine.scheduling_queue import EquivalenceClass, SchedulingQueue
from kruntimes_core.framework.hookspecs import Reject
from kruntimes_core.framework.runtime import (
    InvalidRunResult,
    PlanOutcome,
    PlanResult,
    PluginFailure,
    ScheduleResult,
    Unschedulable,
)
from kruntimes_core.model.pod import RuntimePod, shortage
from kruntimes_core.model.run import Phase
from kruntimes_core.model.snapshot import named_workspace
from kruntimes_core.model.status_patches import is_waiting_text

CycleWork = PlanWork | CheckWork | ReserveWork
Steps = Generator[CycleWork, Any, None]
"""Yields the pieces of work of a cycle, one after the other, and is sent the result of each."""
Placing = Generator[CycleWork, Any, bool]


@dataclass(slots=True, eq=False)
class SchedulingCycle:
    """Begins cycles, and continues each cycle when its work is finished."""

    _clock: EngineClock
    _profiles: CurrentProfiles
    _cache: Cache
    _queue: SchedulingQueue
    _assumed: AssumedRuns
    _calls: CallQueue
    _failures: FailureHandler
    _journal: Journal
    _counters: Counters
    _due: ProfileQueue[CycleWork] = field(default_factory=ProfileQueue)
    """The next work of cycles that have begun; it comes before new cycles."""

    def cycle(
        self, entry: RunEntry, waiting: EquivalenceClass | None = None, like: Cycle | None = None
    ) -> Cycle:
        """A cycle that has not begun, with a snapshot taken now.

        waiting: the class of its Run. like: a cycle of the same Runtime and moment, whose snapshot it shares.
        """
        run = entry.run
        if like is not None:
            profile, snapshot, version = like.profile, like.snapshot, like.version
        else:
            profile, version = self._profiles.of(run), self._cache.version(run.namespace)
            snapshot = self._cache.snapshot(run.namespace, run.runtime, self._clock.now.wall)
        cycle = Cycle(entry, entry.token, run, profile, snapshot, version, waiting, entry.prefilter_state)
        if self._profiles.holds:
            self._see_holds(cycle)
        return cycle

    def begin(self, cycle: Cycle) -> PlanWork:
        """Begin a cycle: its Run enters the stage SCHEDULING."""
        self._enter(cycle)
        plan = self._plan(cycle)
        cycle.begin(self._schedule(cycle, plan))
        return plan

    def _plan(self, cycle: Cycle) -> PlanWork:
        return PlanWork(
            cycle=cycle,
            run=cycle.run,
            profile=cycle.profile,
            snapshot=cycle.snapshot,
            excluded=frozenset(cycle.turned_down),
            holds=cycle.holds,
        )

    def continues(self, entry: RunEntry) -> bool:
        """Whether the next work of the Run's cycle waits for its turn."""
        return any(work.cycle.entry is entry and not work.cycle.void for work in self._due)

    def next(self, without: Set[str]) -> CycleWork | None:
        """The next work of a cycle that has begun; cycles whose Run left its stage meanwhile are ended."""
        while (work := self._due.pop(without)) is not None:
            if not work.cycle.void:
                return work
            self.end(work.cycle)
        return None

    def finish(self, work: CycleWork, result: PlanOutcome | ReserveAnswer | None) -> None:
        """Continue a cycle with the result of its work. None: plan again."""
        cycle = work.cycle
        # Even if the cycle is obsolete, each `reserve` that was called needs its `unreserve`.
        if cycle.steps is None or (cycle.void and not isinstance(work, ReserveWork)):
            self.end(cycle)
            return
        try:
            due = cycle.steps.send(result)
        except StopIteration:
            self.end(cycle)
        else:
            self._due.add(due.profile.name, due)

    def end(self, cycle: Cycle) -> None:
        """End a cycle, so that the class from which its Run came can be tried further."""
        if cycle.steps is not None:
            cycle.steps.close()
        if cycle.equivalence_class is not None:
            self._queue.unschedulable.end_cycle(cycle.equivalence_class)

    # The steps of a cycle

    def _schedule(self, cycle: Cycle, plan: PlanWork) -> Steps:
        """Plan, and reserve the chosen Pod. Repeat if the result is outdated or the Pod is refused."""
        while True:
            outcome: PlanOutcome | None = yield plan
            if isinstance(outcome, PluginFailure):
                self._failures.plugin_failed(cycle, outcome.error)
                return
            if outcome is not None and self.still_holds(cycle, outcome):
                if isinstance(outcome, InvalidRunResult):
                    self._failures.end(cycle.entry, Phase.FAILED, outcome.reason, outcome.message)
                    return
                self._counters.rejected(outcome.rejections)
                if isinstance(outcome, Unschedulable):
                    self._failures.unschedulable(cycle, outcome, self.still_current(cycle))
                    return
                if (yield from self._place(cycle, outcome)):
                    return
            if self._queue.needs_key(cycle.entry):  # the objects that `queue_key` reads came meanwhile
                self._queue.requeue(cycle.entry)
                return
            cycle.overtaken |= not isinstance(outcome, ScheduleResult)
            self._renew(cycle)
            self._enter(cycle)
            plan = self._plan(cycle)

    def _place(self, cycle: Cycle, chosen: ScheduleResult) -> Placing:
        """Reserve the chosen Pod. If the Pod changed since the snapshot, call the filters for it again first.

        False if the Run must be planned again: on a new snapshot, or without the Pods that were rejected.
        """
        planned, snapshot = chosen, cycle.snapshot
        while not self._unchanged(cycle, chosen):
            self._renew(cycle)
            checked: ScheduleResult | PluginFailure | None = yield CheckWork(
                cycle=cycle,
                run=cycle.run,
                profile=cycle.profile,
                snapshot=cycle.snapshot,
                pod_name=chosen.pod.name,
            )
            if isinstance(checked, PluginFailure):
                self._failures.plugin_failed(cycle, checked.error)
                return True
            if checked is None:
                return False
            chosen = checked
        if cycle.holds is not None and self._queue.holds_view(cycle.entry).bars(chosen.pod.name):
            return False
        assumption = self._assumed.assume(cycle.entry, chosen, cycle.profile)
        if assumption is None:
            self._counters.conflicted(ConflictStage.RESERVE)
            self._no_room(cycle, chosen.pod)
            return False
        cycle.enter(Stage.BINDING)
        # The record is of the plan that chose the Pod: a check looks at no other Pod, and scores nothing.
        cycle.snapshot = snapshot
        if self._profiles.dependencies(cycle.profile).reserves:
            return (yield from self._reserve(cycle, assumption, planned))
        self._bind(cycle, assumption, planned)
        return True

    def _reserve(self, cycle: Cycle, assumption: Assumption, planned: ScheduleResult) -> Placing:
        """Call the plugins' `reserve`, then queue the bind. The assumption may end meanwhile."""
        entry = cycle.entry
        answer: ReserveAnswer = yield ReserveWork(
            cycle=cycle, run=cycle.run, profile=cycle.profile, assumption=assumption
        )
        assumption.reserved_by(answer.called)
        if entry.assumption is not assumption:
            self._assumed.give_back(assumption, bound=False)
        elif cycle.profile is not self._profiles.of(cycle.run):  # a reload: the new plugins decide
            self._assumed.release(entry)
            if answer.broken is not None:
                self._failures.count_error(answer.broken)
            return False
        elif answer.broken is not None:
            self._assumed.release(entry)
            self._failures.plugin_failed(cycle, answer.broken)
        elif answer.turned_down is not None:
            self._assumed.release(entry)
            plugin, reject = answer.turned_down
            cycle.turn_down(plugin.name, {assumption.pod.name: reject})
            return False
        else:
            self._bind(cycle, assumption, planned)
        return True

    def _no_room(self, cycle: Cycle, pod: RuntimePod) -> None:
        """Exclude the Pod from the next plan. If it is the second one without room, exclude all such Pods.

        Two such Pods show that no active filter checks the room. Excluding them all saves one plan per Pod.
        """
        run, pods = cycle.run, [pod]
        if any(by.plugin is None for by in cycle.turned_down.values()):
            known = self._cache.pods_of(run.namespace, run.runtime).values()
            pods = [pod for pod in known if not pod.fits(run.request)]
        no_room = {pod.name: Reject(INSUFFICIENT_CAPACITY, shortage(pod, run.request)) for pod in pods}
        cycle.turn_down(None, no_room)

    def _bind(self, cycle: Cycle, assumption: Assumption, planned: ScheduleResult) -> None:
        """Queue the bind of an assumed Run. planned: the plan that chose its Pod."""
        entry, waiting = cycle.entry, cycle.equivalence_class
        self._calls.put(entry, PendingBind(assumption))
        entry.attempt_ended()
        self._queue.placed(entry, assumption.pod)
        standing = entry.observation.message
        decision = cycle.decision(
            outcome=Outcome.SCHEDULED,
            reason="Assigned",
            message="" if is_waiting_text(standing) else standing,
            pod=assumption.pod,
            verdicts=planned.verdicts,
            scores=planned.scores,
        )
        entry.decide(decision, self._journal, self._clock.now.wall)
        if waiting is not None and waiting.rescued() and not cycle.overtaken:
            self._counters.rescued()

    # What changed since the snapshot

    def still_holds(self, cycle: Cycle, outcome: PlanResult | InvalidRunResult) -> bool:
        """Whether `watched`, and all that `prefilter` and `admit` read from the snapshot, are unchanged."""
        run = cycle.run
        # This is rare: `keep` runs on the same worker as the plan, so values mostly change between cycles.
        if self._cache.watched(run.runtime) is not cycle.snapshot.watched:
            return False
        if self._cache.version(run.namespace) == cycle.version:
            return True
        state = outcome.prefilter_state if isinstance(outcome, PlanResult) else outcome
        used = outcome.usage_reads if isinstance(outcome, PlanResult) else None
        if used is not None and not used.hold(self._cache.usage(run.namespace)):
            return False
        targets = self._cache.targets(run.namespace)
        if targets is not cycle.snapshot.targets and not state.reads.hold(targets):
            return False
        if run.workspace is None:
            return True
        current = self._cache.snapshot(run.namespace, run.runtime, cycle.snapshot.now)
        return named_workspace(current, run.workspace) == state.workspace

    def still_current(self, cycle: Cycle) -> bool:
        """Whether nothing changed since the snapshot that could make a Pod feasible."""
        run = cycle.run
        pods = self._cache.pods_of(run.namespace, run.runtime)
        if pods.changed_since(cycle.snapshot.pods.mark) != []:
            return False
        if cycle.holds is not None and cycle.holds.version != self._queue.holds.version:
            return False
        any_change = self._profiles.dependencies(cycle.profile).any_change
        return not (any_change and cycle.version != self._cache.version(run.namespace))

    def _unchanged(self, cycle: Cycle, chosen: ScheduleResult) -> bool:
        """Whether all values from which the Pod was chosen are unchanged."""
        run = cycle.run
        if self._cache.pods.get(run.namespace, chosen.pod.name) is not chosen.pod:
            return False
        snapshot_counts = self._profiles.dependencies(cycle.profile).snapshot_counts
        if snapshot_counts and cycle.version != self._cache.version(run.namespace):
            return False
        return self.still_holds(cycle, chosen)

    def _enter(self, cycle: Cycle) -> None:
        """Take the Run out of its equivalence class, and enter the stage SCHEDULING."""
        self._queue.unschedulable.remove(cycle.entry)
        cycle.enter(Stage.SCHEDULING)

    def _renew(self, cycle: Cycle) -> None:
        """Continue the cycle with the current Run, profile and snapshot."""
        run = cycle.entry.run
        snapshot = self._cache.snapshot(run.namespace, run.runtime, self._clock.now.wall)
        cycle.renew(self._profiles.of(run), snapshot, self._cache.version(run.namespace))
        self._see_holds(cycle)

    def _see_holds(self, cycle: Cycle) -> None:
        holds = self._profiles.dependencies(cycle.profile).holds
        cycle.see(self._queue.holds_view(cycle.entry, cycle.equivalence_class) if holds else None)
