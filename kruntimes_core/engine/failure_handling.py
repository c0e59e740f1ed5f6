"""After a cycle that places nothing: the Run waits with a text, ends, or is tried again later."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime

from kruntimes_core.engine.api_calls import CallQueue, PendingTerminal, PendingText
from kruntimes_core.engine.clock import EngineClock, ticks
from kruntimes_core.engine.counters import OTHER, Counters, SyncResult
from kruntimes_core.engine.current_profiles import CurrentProfiles
from kruntimes_core.engine.cycle import Cycle
from kruntimes_core.engine.decisions import PLUGIN_ERROR, Cause, Decision, Journal, Outcome
from kruntimes_core.engine.plugin_work import QueueKeyWork
from kruntimes_core.engine.runs import RunEntry, Stage
from kruntimes_core.engine.scheduling_queue import SMALLEST_PAUSE, EquivalenceClass, SchedulingQueue
from kruntimes_core.engine.text_corrections import TextCorrections
from kruntimes_core.framework.profile import PluginError
from kruntimes_core.framework.runtime import BASE_COMPLETION, Unschedulable, WaitingMessage, waiting_text
from kruntimes_core.model.run import InvalidReason, Phase, Run
from kruntimes_core.model.status_patches import status_message, waiting_patch

_OWN_REASONS = frozenset(reason.value for reason in InvalidReason)


@dataclass(slots=True, eq=False)
class FailureHandler:
    """Records the decision, moves the Run to where it belongs, and queues the write that says so."""

    _text_delay: int
    _clock: EngineClock
    _profiles: CurrentProfiles
    _queue: SchedulingQueue
    _calls: CallQueue
    _journal: Journal
    _counters: Counters
    _corrections: TextCorrections

    # No feasible Pod

    def unschedulable(self, cycle: Cycle, outcome: Unschedulable, current: bool) -> None:
        """Let the Run wait for a change, or for a time after a refused reservation.

        current: whether `outcome` takes all changes so far into account.
        """
        entry = cycle.entry
        entry.attempt_ended()
        message = reserve_message(cycle) if cycle.turned_down else outcome.waiting_message
        self._counters.synced(SyncResult.NO_PODS, entry.run.runtime)
        if cycle.turned_down:
            self._queue.back_off(entry, Cause.of_message(message))
        else:
            waiting = self._queue.add_unschedulable(entry, cycle.profile, outcome, current, cycle.holds)
            if outcome.retry_at is not None:
                self._retry_at(cycle, outcome, outcome.retry_at, waiting)
        if is_news(entry.decision, cycle.equivalence_class, message):
            self._show(cycle, outcome, message)
        elif (outcome.verdicts is not None or cycle.turned_down) and entry.decision is not None:
            # The text stays, but what stateful plugins and `reserve` answered is known only from the record.
            latest = replace(
                entry.decision,
                snapshot=cycle.snapshot,
                verdicts=outcome.verdicts,
                turned_down=cycle.excluded,
            )
            entry.decide(latest, self._journal, self._clock.now.wall)
        if isinstance(entry.equivalence_class, EquivalenceClass):
            self._corrections.answered(entry.equivalence_class, entry)

    def _retry_at(
        self, cycle: Cycle, outcome: Unschedulable, moment: datetime, waiting: EquivalenceClass
    ) -> None:
        """Wake the class at a plugin's `retry_at` or later, and count a `retry_at` that is too soon."""
        self._queue.retry_class_at(waiting, moment)
        # Measure from the snapshot's time: the plugin cannot know how long the cycle took.
        pause = (moment - cycle.snapshot.now).total_seconds()
        if outcome.retry_by is not None and ticks(pause) < SMALLEST_PAUSE:
            self._counters.retried_early(outcome.retry_by)

    # The waiting text

    def _show(self, cycle: Cycle, outcome: Unschedulable, message: WaitingMessage) -> None:
        """Record why a Run waits, and write that text unless the status shows it already."""
        entry, text = cycle.entry, message.text
        decision = cycle.decision(
            outcome=Outcome.WAITING,
            reason=message.reason,
            message=text,
            plugin=message.plugin,
            furthest=message.place,
            permanent=message.permanent,
            verdicts=outcome.verdicts,
        )
        entry.decide(decision, self._journal, self._clock.now.wall)
        entry.show(text)
        # A write in flight may change the text, so the comparison has to wait for its answer.
        if self._calls.in_flight(entry) is None and waiting_patch(entry.observation, text) is None:
            self._calls.drop(entry)
        elif self._calls.pending_text(entry) != text:
            self._write_text(entry, text)

    def _write_text(self, entry: RunEntry, text: str) -> None:
        if self._text_delay:
            self._calls.delay(entry, text, self._clock.now.ticks + self._text_delay)
        else:
            self._calls.put(entry, PendingText(text))

    # Endings and plugin errors

    def end(self, entry: RunEntry, phase: Phase, reason: str, message: str) -> None:
        """End a Run as Cancelled or Failed."""
        self._queue.enter(entry, Stage.ENDING)
        self._calls.put(entry, PendingTerminal(phase, reason, message))
        outcome = Outcome.CANCELLED if phase is Phase.CANCELLED else Outcome.FAILED
        decision = Decision(run=entry.run, outcome=outcome, reason=reason, message=status_message(message))
        if outcome is Outcome.FAILED and not _same_end(entry.decision, decision):
            self._counters.failed(self._label(entry.run, reason))
        entry.decide(decision, self._journal, self._clock.now.wall)

    def _label(self, run: Run, reason: str) -> str:
        """The metric label: the reason if the host or a plugin of the profile declares it, else `OTHER`."""
        plugins = self._profiles.of(run).plugins
        declared = reason in _OWN_REASONS or any(reason in plugin.reasons for plugin in plugins)
        return reason if declared else OTHER

    def plugin_failed(self, work: Cycle | QueueKeyWork, error: PluginError) -> None:
        """A plugin failed: nothing is assumed, nothing is written, the Run is tried again later."""
        entry = work.entry
        entry.attempt_ended()
        self.count_error(error)
        self._counters.synced(SyncResult.SELECTION_ERROR, entry.run.runtime)
        until = self._clock.wall_at(self._queue.back_off(entry, Cause.of_error(error)))
        message = entry.observation.message
        decision = work.decision(
            outcome=Outcome.BACKOFF,
            reason=PLUGIN_ERROR,
            plugin=error.plugin,
            message=message,
            until=until,
            error=error,
        )
        entry.decide(decision, self._journal, self._clock.now.wall)

    def count_error(self, error: PluginError) -> None:
        """Count a plugin's failure."""
        self._counters.plugin_failed(error.plugin, error.hook)


def _same_end(before: Decision | None, now: Decision) -> bool:
    """Whether this decision only repeats the last one, because the terminal write was refused."""
    return (
        before is not None
        and before.outcome is now.outcome
        and before.reason == now.reason
        and before.run.attempt == now.run.attempt
    )


def reserve_message(cycle: Cycle) -> WaitingMessage:
    """Why a Run waits if `reserve` turned down every Pod that the filters let pass."""
    last = list(cycle.turned_down.values())[-1]
    completion = BASE_COMPLETION
    for plugin in cycle.profile.plugins:
        if plugin.name == last.plugin:
            completion = plugin.reasons[last.reject.reason]
    text = waiting_text(completion, cycle.run.runtime)
    return WaitingMessage(last.reject.reason, text, last.plugin, len(cycle.profile.plugins))


def is_news(before: Decision | None, waiting: EquivalenceClass | None, message: WaitingMessage) -> bool:
    """Whether to update the reason that a waiting Run shows. before: its last decision.

    Always true after the Run's own cycle. After a retry of its class, true only if the Pods passed more
    filters than before, or equally many with a different text. Otherwise the text of a Run that never fits
    would be rewritten whenever other Runs come and go. `TextCorrections` sees to a text that stays false.
    """
    if waiting is None or before is None:
        return True
    if before.outcome is not Outcome.WAITING:
        return True
    if waiting.swept and message.text == before.message:  # its write may have failed
        return True
    if message.place == before.furthest:
        return message.text != before.message
    return message.place > before.furthest
