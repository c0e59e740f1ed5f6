"""The binding cycle: builds each status write when its turn comes, and handles the answer.

Refused means that the patch was not applied. Any other failure leaves its outcome unknown, and only a
consistent read resolves that. The reservation stays until the Run shows the outcome
(docs/design/scheduling.md).

A write counts as applied only if the Run in the response shows it, because a mutating webhook may undo or
change a patch. After a 404, the Run is forgotten only if a read names that Run as missing: a write gets the
same 404 from a CRD without the status subresource, and a proxy may send one too.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from kruntimes_core.engine.api_calls import (
    Applied,
    CallPriority,
    CallQueue,
    OutcomeUnknown,
    Pending,
    PendingBind,
    PendingTakeBack,
    PendingTerminal,
    PendingWithdrawal,
    Read,
    Refused,
    Write,
    WriteAnswer,
    failure_text,
)
from kruntimes_core.engine.cache import Cache
from kruntimes_core.engine.clock import EngineClock
from kruntimes_core.engine.counters import ConflictStage, Counters, SyncResult
from kruntimes_core.engine.decisions import WRITE_CONFLICT, WRITE_FAILED, WRITE_REFUSED, Journal
from kruntimes_core.engine.reserve import AssumedRuns
from kruntimes_core.engine.run_event_handlers import RunEventHandlers
from kruntimes_core.engine.runs import Assumption, RunEntry, Runs, Stage
from kruntimes_core.engine.scheduling_queue import SchedulingQueue
from kruntimes_core.model.run import Phase, RunObservation
from kruntimes_core.model.status_patches import bind_patch, take_back_patch, terminal_patch, waiting_patch

# The text of a Run whose assignment is not wanted any more, but may still be applied.
WITHDRAWAL_TEXT = "waiting for an earlier assignment to be withdrawn"


@dataclass(slots=True, eq=False)
class BindingCycle:
    """Builds the writes, and handles the answer to each."""

    _clock: EngineClock
    _runs: Runs
    _cache: Cache
    _queue: SchedulingQueue
    _assumed: AssumedRuns
    _calls: CallQueue
    _run_handlers: RunEventHandlers
    _journal: Journal
    _counters: Counters

    # Building calls: each is checked when it is handed to the driver

    def next_read(self, priority: CallPriority) -> Read | None:
        """The next read."""
        entry = self._calls.next_read(priority)
        if entry is None:
            return None
        run = entry.run
        return Read(namespace=run.namespace, name=run.name, uid=run.uid, priority=priority)

    def next_write(self, priority: CallPriority) -> Write | None:
        """The most urgent write that is still due."""
        while (waiting := self._calls.next_write(priority)) is not None:
            write = self._write(*waiting)
            if write is not None:
                return write
        return None

    def still_wanted(self, entry: RunEntry, assumption: Assumption) -> bool:
        """Whether the Run and the Pod are unchanged since the reservation."""
        seen, pod = entry.observation, assumption.pod
        alone = self._cache.pods.without_load(pod.namespace, pod.name)
        return (
            entry.assumption is assumption
            and not (seen.cancel_requested or seen.deleting)
            # Usually it is the same object, and `is` is faster than `==`.
            and (seen.run is assumption.run or seen.run == assumption.run)
            and (alone is assumption.pod_alone or alone == assumption.pod_alone)
        )

    def withdraw(self, entry: RunEntry, assumption: Assumption) -> None:
        """Write another text, which gives the Run a new version; a patch that changes nothing would not."""
        stands = entry.observation.message == WITHDRAWAL_TEXT
        text = f"{WITHDRAWAL_TEXT}, again" if stands else WITHDRAWAL_TEXT
        self._calls.put(entry, PendingWithdrawal(assumption, text))

    def _write(self, entry: RunEntry, pending: Pending) -> Write | None:
        """The write, made from the newest version; None if it is not due any more."""
        if isinstance(pending, PendingBind) and not self.still_wanted(entry, pending.assumption):
            self._unwanted(entry, pending.assumption)
            return None
        seen = entry.observation
        body = self._body(seen, pending)
        if body is None:
            self._calls.drop(entry)
            return None
        if isinstance(pending, PendingBind):
            pending.assumption.sent(seen.version)
        write = Write(
            namespace=entry.run.namespace,
            name=entry.run.name,
            uid=entry.run.uid,
            kind=pending.kind,
            guard=seen.version,
            body=body,
            pending=pending,
        )
        self._calls.sent(entry, write)
        return write

    def _body(self, seen: RunObservation, pending: Pending) -> dict[str, Any] | None:
        now = self._clock.now.wall
        if isinstance(pending, PendingBind):
            pod = pending.assumption.pod
            return bind_patch(seen, pod.name, pod.uid, now)
        if isinstance(pending, PendingTerminal):
            return terminal_patch(seen, pending.phase, pending.reason, pending.message, now)
        if isinstance(pending, PendingTakeBack):
            return take_back_patch(seen, pending.conditions, now)
        return waiting_patch(seen, pending.message)

    def _unwanted(self, entry: RunEntry, assumption: Assumption) -> None:
        if entry.assumption is not assumption:
            self._calls.drop(entry)
        elif assumption.outcome_unknown:
            self.withdraw(entry, assumption)
        else:
            self._run_handlers.drop_bind(entry)

    # Handling the answer to a write

    def written(self, write: Write, answer: WriteAnswer) -> None:
        """Handle the answer to a write. The Run may be gone, or changed, by then."""
        entry = self._runs.get((write.namespace, write.uid))
        if entry is None or self._calls.in_flight(entry) is not write:
            return
        self._calls.answered(entry)
        if isinstance(answer, Applied):
            self._applied(entry, write, answer)
            return
        self._note_failure(entry, write, answer)
        if isinstance(write.pending, PendingBind):
            self._bind_failed(entry, write, write.pending.assumption, answer)
        elif isinstance(write.pending, PendingTerminal):
            self._terminal_failed(entry, write, answer)
        else:
            self._text_failed(entry, write, answer)

    def _note_failure(self, entry: RunEntry, write: Write, answer: Refused | OutcomeUnknown) -> None:
        """Keep what the answer says: of the decision, of the Run, and for the operator."""
        version = write.guard
        if isinstance(answer, Refused):
            if not answer.status:
                return
            if _settles(write.pending):
                reason = WRITE_CONFLICT if answer.conflict else WRITE_REFUSED
                entry.decision_refused(reason, self._journal, self._clock.now.wall)
            if answer.stored is not None:
                # Before the reservation ends: a webhook may have put the Run on another Pod.
                self._run_handlers.observed(answer.stored)
                version = answer.stored.version
        entry.write_failed(failure_text(answer), version)

    def _applied(self, entry: RunEntry, write: Write, answer: Applied) -> None:
        pending = write.pending
        if isinstance(pending, PendingBind):
            self._bound(entry, pending.assumption, answer)
            return
        if isinstance(pending, PendingTakeBack):
            return  # `StrandedRuns` gets these answers
        phase = pending.phase if isinstance(pending, PendingTerminal) else Phase.PENDING
        self._run_handlers.written(entry, write.guard, answer.version, phase, pending.message)
        if isinstance(pending, PendingWithdrawal) and entry.assumption is pending.assumption:
            self._run_handlers.drop_bind(entry)

    def _bound(self, entry: RunEntry, assumption: Assumption, answer: Applied) -> None:
        """Handle an applied bind. The reservation stays until the assignment is observed."""
        entry.succeed()
        if entry.assumption is not assumption:
            return
        self._counters.synced(SyncResult.SCHEDULED, entry.run.runtime)
        assumption.applied(answer.version)
        self._run_handlers.bound(entry, answer.version)

    def _bind_failed(
        self, entry: RunEntry, write: Write, assumption: Assumption, answer: Refused | OutcomeUnknown
    ) -> None:
        # An applied bind keeps its reservation until the Run shows it, whatever becomes of a repeat.
        if entry.assumption is not assumption or assumption.bound_version:
            return
        if isinstance(answer, OutcomeUnknown) or assumption.outcome_unknown:
            # A refused repeat proves nothing: the first bind may be why it was refused.
            assumption.lose_outcome()
            self._calls.read(entry)
            return
        self._assumed.release(entry)
        if answer.conflict:
            self._counters.conflicted(ConflictStage.BIND)
        if answer.may_be_race:
            self._await_newer(entry, write.guard)
        else:
            self._queue.back_off(entry, WRITE_FAILED, answer.retry_after)

    def _await_newer(self, entry: RunEntry, guard: str) -> None:
        """The Run may have been changed or deleted: go on from the newer version, read it if need be."""
        if entry.observation.version != guard:
            self._queue.requeue(entry)
            return
        self._queue.enter(entry, Stage.AWAITING_READ)
        self._calls.read(entry)

    def _terminal_failed(self, entry: RunEntry, write: Write, answer: Refused | OutcomeUnknown) -> None:
        if entry.stage is not Stage.ENDING:
            return  # another client placed or ended it meanwhile
        if isinstance(answer, OutcomeUnknown):
            entry.refuse_in(write.guard)  # sent again with backoff, if it has not landed
            self._await_newer(entry, write.guard)
        elif answer.may_be_race:
            self._await_newer(entry, write.guard)
        else:
            self._queue.back_off(entry, WRITE_FAILED, answer.retry_after)

    def _text_failed(self, entry: RunEntry, write: Write, answer: Refused | OutcomeUnknown) -> None:
        """Read the Run after a text write failed; the text is then written again if it still applies.

        What may be a race triggers the read at once. A second failure on the same version is not a race, so
        the read waits for a backoff.
        """
        if isinstance(answer, Refused) and answer.may_be_race and entry.refused_in != write.guard:
            entry.refuse_in(write.guard)
            self._calls.read(entry)
            return
        self._calls.read_later(entry, self._queue.backoff.after_failure(entry, answer.retry_after))


def _settles(pending: Pending) -> bool:
    """Whether a refusal of this write shows that the decision did not take effect."""
    if isinstance(pending, PendingBind):
        return not pending.assumption.outcome_unknown
    return isinstance(pending, PendingTerminal)
