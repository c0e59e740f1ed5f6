"""Stuck Runs: the last resort against a defect that leaves a Run in a stage that it should only pass through.

A Run is stuck if none of its work or calls is queued, and for a long time it has neither changed its stage
nor had a response from the API server. It is then read again. Only that read frees the reservation of a bind
that was sent.
"""

from collections.abc import Callable
from dataclasses import dataclass, field

from kruntimes_core.engine.api_calls import CallQueue, OutcomeUnknown
from kruntimes_core.engine.binding_cycle import BindingCycle
from kruntimes_core.engine.cache import RunKey
from kruntimes_core.engine.clock import SECOND
from kruntimes_core.engine.counters import Counters
from kruntimes_core.engine.reserve import AssumedRuns
from kruntimes_core.engine.runs import RunEntry, Runs, Stage
from kruntimes_core.engine.scheduling_cycle import SchedulingCycles
from kruntimes_core.engine.scheduling_queue import SchedulingQueue
from kruntimes_core.model.run import Run

PATIENCE = 120 * SECOND
"""How many ticks beyond the longest backoff a Run may make no progress.

This is far longer than the time limit of a request or of a plugin's call.
"""


@dataclass(slots=True, kw_only=True, eq=False)
class Recovery:
    """Finds stuck Runs, and recovers them. It visits only the Runs in transient stages."""

    longest_backoff: int
    runs: Runs
    queue: SchedulingQueue
    assumed: AssumedRuns
    calls: CallQueue
    cycles: SchedulingCycles
    binding_cycle: BindingCycle
    counters: Counters
    listeners: list[Callable[[Run, Stage], None]] = field(default_factory=list)
    """Called with each Run that is recovered, and the stage in which it was stuck."""

    def note_response(self, key: RunKey) -> None:
        """Restart the time after which the Run counts as stuck, because a request for it has ended.

        A failed request counts too, so that an outage of the API server makes no Run stuck.
        """
        entry = self.runs.get(key)
        if entry in self.runs.transient:
            self.runs.transient[entry] = None

    def look(self, interval: int) -> None:
        """Add `interval` ticks to the time for which each Run has made no progress, and recover stuck Runs.

        A Run is stuck after `PATIENCE` plus the longest backoff; it is then counted and read again. Call this
        every `interval` ticks. Only these calls count as time, so suspending the process makes no Run stuck.
        """
        transient = self.runs.transient
        stuck = []
        for entry, idle_ticks in transient.items():
            if entry.run.namespace in self.runs.suspended or self._has_queued_work(entry):
                transient[entry] = None
            elif idle_ticks is None:
                transient[entry] = 0
            elif idle_ticks + interval < PATIENCE + self.longest_backoff:
                transient[entry] = idle_ticks + interval
            else:
                stuck.append(entry)
        if stuck:
            self._end_cycles({(entry.run.namespace, entry.run.runtime) for entry in stuck})
        for entry in stuck:
            self._recover(entry)

    def _has_queued_work(self, entry: RunEntry) -> bool:
        if entry.stage is Stage.AWAITING_QUEUE_KEY:
            return entry in self.queue.active.unkeyed
        return self.calls.has_queued(entry) or self.cycles.continues(entry)

    def _end_cycles(self, runtimes: set[tuple[str, str]]) -> None:
        """Mark the cycle of each class of these Runtimes as ended, as a stuck cycle blocks its class."""
        for waiting in self.queue.unschedulable.classes():
            if waiting.in_cycle and (waiting.key.namespace, waiting.key.runtime) in runtimes:
                self.queue.unschedulable.end_cycle(waiting)

    def _recover(self, entry: RunEntry) -> None:
        """Report a stuck Run, give up its calls, and read it again. Only a sent bind stays reserved."""
        self.counters.recoveries[entry.stage.value] += 1
        for listener in self.listeners:
            listener(entry.run, entry.stage)
        self.runs.transient[entry] = None
        self.calls.was_read(entry)
        self.calls.drop(entry)
        write = self.calls.in_flight(entry)
        if write is not None:
            self.binding_cycle.written(write, OutcomeUnknown())
        if entry.assumption is not None and entry.assumption.guard:
            entry.assumption.outcome_unknown = True
        else:
            self.assumed.release(entry)
            self.queue.enter(entry, Stage.AWAITING_READ)
        self.calls.read(entry)
