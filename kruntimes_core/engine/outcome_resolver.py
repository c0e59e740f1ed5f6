"""Unknown outcomes of writes are resolved by a consistent read of the Run, and by nothing else.

If the Run is on the Pod, the bind was applied. If the Run is unassigned and has a new version, the bind can
no longer be applied. If the Run still has the guarded version, the bind may yet be applied, so the engine
repeats or withdraws it (docs/design/scheduling.md).
"""

from dataclasses import dataclass

from kruntimes_core.engine.api_calls import (
    CallQueue,
    NotFound,
    OutcomeUnknown,
    PendingBind,
    PendingMessage,
    Read,
    ReadResponse,
)
from kruntimes_core.engine.binding_cycle import BindingCycle
from kruntimes_core.engine.clock import Timers
from kruntimes_core.engine.decisions import WRITE_FAILED
from kruntimes_core.engine.run_event_handlers import RunEventHandlers
from kruntimes_core.engine.runs import Assumption, RunEntry, Runs, Stage
from kruntimes_core.engine.scheduling_queue import PendingState, SchedulingQueue
from kruntimes_core.model.run import RunObservation
from kruntimes_core.model.status_patches import waiting_patch


@dataclass(slots=True, kw_only=True, eq=False)
class OutcomeResolver:
    """Concludes from a consistent read whether a write was applied, or can never be."""

    timers: Timers
    runs: Runs
    queue: SchedulingQueue
    calls: CallQueue
    run_handlers: RunEventHandlers
    binding_cycle: BindingCycle

    def read(self, read: Read, response: ReadResponse) -> None:
        """Handle the response to a consistent read, and resume whatever was waiting for it.

        If the read failed, repeat it after a backoff. If the Run is gone, or another Run has its name, forget
        it. Otherwise apply the version that was read.
        """
        entry = self.runs.get((read.namespace, read.uid))
        if entry is None:
            return
        recent = self.calls.was_read(entry)
        if isinstance(response, NotFound):
            self.run_handlers.forget(entry)
        elif isinstance(response, OutcomeUnknown):
            read_at = self.queue.backoff.after_failure(entry, response.retry_after)
            self.calls.read_later(entry, read_at)
            if entry.stage is Stage.AWAITING_READ:
                self.queue.index.put(entry, PendingState.BACKOFF, WRITE_FAILED, read_at)
        elif response.observation.run.uid != entry.run.uid:
            self.run_handlers.forget(entry)
            self.run_handlers.observed(response.observation, consistent=True)
        else:
            self.run_handlers.observed(response.observation, consistent=recent)
            if recent:
                self._conclude(entry, response.observation)

    def _conclude(self, entry: RunEntry, observation: RunObservation) -> None:
        """Resume the step that was waiting for the read.

        That is to resolve a bind with an unknown outcome, to retry a Run in the stage AWAITING_READ, or to
        queue a waiting message again that the Run does not show.
        """
        assumption = entry.assumption
        in_flight = self.calls.in_flight(entry) is not None
        if assumption is not None:
            if assumption.outcome_unknown and not in_flight:
                self._resolve(entry, assumption, observation)
        elif entry.stage is Stage.AWAITING_READ:
            self._retry_unchanged(entry, observation.version)
        elif entry.stage in (Stage.UNSCHEDULABLE, Stage.BACKOFF, Stage.SCHEDULING):
            # A retry that is under way writes no message unless its result is new.
            message = entry.waiting_text
            if message is not None and not in_flight and waiting_patch(observation, message) is not None:
                self.calls.put(entry, PendingMessage(message))

    def _retry_unchanged(self, entry: RunEntry, version: str) -> None:
        """Retry a Run that the read showed unchanged (a newer version would already have queued it).

        The first retry is immediate. Further retries on the same version wait for a backoff.
        """
        if entry.failed_version == version:
            self.queue.delays.back_off(entry, WRITE_FAILED)
        else:
            entry.failed_version = version
            self.queue.requeue(entry)

    def _resolve(self, entry: RunEntry, assumption: Assumption, observation: RunObservation) -> None:
        """Resolve a bind with an unknown outcome, after a read showed the Run without a Pod.

        If the Run has a new version, the bind can no longer be applied, so release the reservation and queue
        the Run again. Otherwise repeat the bind after a backoff, or withdraw it if it is no longer wanted.
        """
        if observation.version != assumption.guard:
            self.run_handlers.drop_bind(entry)
            return
        assumption.repeats += 1
        if not self.binding_cycle.still_wanted(entry, assumption):
            self.binding_cycle.withdraw(entry, assumption)
            return
        self.timers.at(
            self.queue.backoff.until(assumption.repeats),
            # Each read sets such a timer, and the repeat of an earlier one may have been applied by now.
            lambda: (
                entry.assumption is assumption
                and assumption.outcome_unknown
                and self.calls.in_flight(entry) is None
            ),
            lambda: self.calls.put(entry, PendingBind(assumption)),
        )
