"""Batched retry: when Pods changed, the first Runs of many waiting classes are planned in one piece of work.

Usually a change helps no waiting Run. The first Run of each class then stays in its class, and the retry
costs only a few lookups in the result cache. The Run gets a cycle of its own when it finds a Pod, when a
plugin fails, or when it changed meanwhile.

A batch has classes of one namespace, Runtime and profile, followed by the next Run of the queue if that has
the same profile. A class is tried by itself if any change in the namespace wakes it, if the sweep tries it,
or if its first Run is cancelled, invalid or in a retry delay.

The cluster may change during a batch. The plan of a Run that changed is then ignored, a chosen Pod that
changed is filtered again, and the whole batch is discarded if the Lease was lost. A plugin error backs off
only the Run for which it was raised.
"""

from __future__ import annotations

from dataclasses import dataclass

from kruntimes_core.engine.counters import Counters
from kruntimes_core.engine.current_profiles import CurrentProfiles
from kruntimes_core.engine.cycle import Cycle
from kruntimes_core.engine.failure_handling import FailureHandler
from kruntimes_core.engine.plugin_work import BatchRetryWork, PlanWork
from kruntimes_core.engine.runs import RunEntry
from kruntimes_core.engine.scheduling_cycle import SchedulingCycle
from kruntimes_core.engine.scheduling_queue import EquivalenceClass, SchedulingQueue
from kruntimes_core.engine.scheduling_queue.equivalence_class import WakesAt
from kruntimes_core.framework.runtime import PlanOutcome, PluginFailure, Unschedulable

# The most classes in one batch. New work waits for the batch, even if it sorts earlier in the queue.
_BATCH_SIZE = 64


@dataclass(slots=True, eq=False)
class BatchRetry:
    """Takes classes from the queue in batches, and handles the results."""

    _profiles: CurrentProfiles
    _queue: SchedulingQueue
    _cycle: SchedulingCycle
    _failures: FailureHandler
    _counters: Counters

    # Take

    def take(self, first: EquivalenceClass) -> BatchRetryWork | None:
        """Retry a class, and those that are next in the queue, on one snapshot.

        None where the class cannot be part of a batch: its first Run gets a cycle at once.
        """
        retry = self._retry(first)
        if retry is None:
            return None
        retries = [retry]
        while len(retries) < _BATCH_SIZE and (next_retry := self._next_class(retries[-1])) is not None:
            retries.append(next_retry)
        next_plan = self._next_run(retries[-1])
        return BatchRetryWork(
            cycle=next_plan.cycle if next_plan is not None else retry,
            run=next_plan.run if next_plan is not None else retry.run,
            profile=retry.profile,
            retries=tuple(retries),
            next_plan=next_plan,
        )

    def _retry(self, waiting: EquivalenceClass, like: Cycle | None = None) -> Cycle | None:
        """Prepare a cycle for the first Run of a class; None if the class cannot join a batch.

        like: the first cycle of the batch. All cycles share its snapshot.
        """
        entry = waiting.first()
        if entry is None or waiting.swept or waiting.retry_alone or waiting.dependencies.any_change:
            return None
        if not self._to_plan(entry):
            return None
        waiting.begin_cycle(entry)
        return self._cycle.cycle(entry, waiting, like)

    def _to_plan(self, entry: RunEntry) -> bool:
        """Whether a Run is to be planned, and not to be cancelled, delayed or failed."""
        queue = self._queue
        return queue.eligible(entry) and not queue.needs_key(entry) and queue.groups.error(entry) is None

    def _ends_batch(self, last: Cycle) -> bool:
        """Whether the result of this retry decides which Run comes next, or what that Run may do."""
        waiting, holds = last.equivalence_class, last.holds
        if waiting is None or last.may_change_holds or self._queue.unschedulable.ends_offer(waiting):
            return True
        if holds is None:
            return False
        # A later Run of the class may pass a hold. A class that is admitted now may be next to begin one.
        return (bool(holds.held) and waiting.size > 1) or waiting.wakes_at is WakesAt.POD_ITSELF

    def _next_class(self, like: Cycle) -> Cycle | None:
        """The retry of the class that is next in the queue, if it is of the same Runtime and profile."""
        if self._ends_batch(like):
            return None
        waiting, first = self._queue.active.peek(), like.equivalence_class
        if not isinstance(waiting, EquivalenceClass) or first is None or waiting.key[:3] != first.key[:3]:
            return None
        retry = self._retry(waiting, like)
        if retry is not None:
            self._queue.active.pop_peeked()
        return retry

    def _next_run(self, last: Cycle) -> PlanWork | None:
        """The plan of the Run that is next in the queue, if it has the same profile."""
        entry = None if self._ends_batch(last) else self._queue.active.peek()
        if not isinstance(entry, RunEntry) or self._profiles.of(entry.run) is not last.profile:
            return None
        if not self._to_plan(entry):  # cancel or fail it only after the retries
            return None
        self._queue.active.pop_peeked()
        return self._cycle.begin(self._cycle.cycle(entry))

    # Finish

    def finish(self, work: BatchRetryWork, result: list[PlanOutcome] | PluginFailure) -> None:
        """Handle the results of a batch. Classes that the batch did not reach are retried later."""
        outcomes = self._abandoned(work, result) if isinstance(result, PluginFailure) else result
        # Only the last retry can reserve a Pod, so one check of the snapshot covers all retries.
        current = bool(outcomes) and self._cycle.still_current(work.retries[0])
        for retry, outcome in zip(work.retries, outcomes, strict=False):
            self._finish_retry(work, retry, outcome, current)
        for retry in work.retries[len(outcomes) :]:
            self._cycle.end(retry)
        next_plan = work.next_plan
        if next_plan is None:
            return
        if next_plan.cycle.void:
            self._cycle.end(next_plan.cycle)
        elif len(outcomes) > len(work.retries):
            self._finish_plan(next_plan, outcomes[-1], first=False)
        else:
            self._cycle.end(next_plan.cycle)
            self._queue.requeue(next_plan.cycle.entry)

    def _abandoned(self, work: BatchRetryWork, broken: PluginFailure) -> list[PlanOutcome]:
        """Handle a plugin call that hung. Any class may be the cause, so each is retried alone."""
        if len(work.retries) == 1 and work.next_plan is None:
            return [broken]
        for retry in work.retries:
            if retry.equivalence_class is not None:
                retry.equivalence_class.keep_apart()
        self._failures.count_error(broken.error)
        return []

    def _finish_retry(self, work: BatchRetryWork, retry: Cycle, outcome: PlanOutcome, current: bool) -> None:
        waiting = retry.equivalence_class
        if retry.void or waiting is None:  # the Run left the class: try the next Run
            self._cycle.end(retry)
        elif isinstance(outcome, Unschedulable) and outcome.prefilter_state.class_key == waiting.key.states:
            if self._cycle.still_holds(retry, outcome):
                self._counters.rejected(outcome.rejections)
                self._failures.unschedulable(retry, outcome, current)
            self._queue.unschedulable.end_cycle(waiting)
        else:
            self._finish_plan(self._cycle.begin(retry), outcome, first=retry is work.retries[0])

    def _finish_plan(self, plan: PlanWork, outcome: PlanOutcome, first: bool) -> None:
        """Handle the result of one plan of a batch. first: whether it was the first plan.

        A later plan that timed out is repeated alone, because earlier plans may have used up its time.
        """
        overtime = isinstance(outcome, PluginFailure) and outcome.error.overtime
        self._cycle.finish(plan, None if overtime and not first else outcome)
