"""Corrections of waiting messages that have become false.

A retry of a class plans only its first Run, so the others keep the messages of earlier results. Once a
message has differed from the class's own for a while, each Run that shows it gets a cycle of its own, at most
`RUNS_PER_SECOND` in a second. That cycle writes what is true then, unless the Run shows it already
(docs/design/scheduling.md).

A correction costs one plan and at most one write. None is made while other messages wait to be sent, except
those of slow namespaces. A simulation writes no messages, and so corrects none.
"""

from collections import OrderedDict
from collections.abc import Callable

from kruntimes_core.engine.clock import SECOND, EngineClock, Timers
from kruntimes_core.engine.runs import RunEntry
from kruntimes_core.engine.scheduling_queue import EquivalenceClass, SchedulingQueue

RUNS_PER_SECOND = 20

_ClassMessage = tuple[EquivalenceClass, str]


class MessageCorrections:
    """Tracks the messages that Runs still show although their class has a new one, and retries those Runs."""

    def __init__(
        self,
        *,
        delay: int | None,
        clock: EngineClock,
        timers: Timers,
        queue: SchedulingQueue,
        must_wait: Callable[[], bool],
    ) -> None:
        """Start with no message to correct.

        delay: how many ticks a message must have been false, or None to correct none.
        must_wait: returns whether corrections must wait for now.
        """
        self._delay = delay
        self._clock = clock
        self._timers = timers
        self._queue = queue
        self._must_wait = must_wait
        self._false_messages: OrderedDict[_ClassMessage, int] = OrderedDict()
        """The tick at which each false message is to be corrected, the earliest first."""
        self._due: OrderedDict[_ClassMessage, list[RunEntry]] = OrderedDict()
        """For each message that is due, the Runs that showed it then, the oldest last.

        The messages alternate, so that a large class does not delay the others.
        """
        self._timer_is_set = False

    def class_tried(self, waiting: EquivalenceClass, entry: RunEntry) -> None:
        """Update which messages of a class are false, after the cycle of `entry` gave the class a result.

        Cancel any correction of the class's current message. Schedule one, after the delay, for the message
        of this Run and for the former message of the class's other Runs, if they differ from the current one.
        """
        current = waiting.message.text
        if self._delay is None or (entry.waiting_text == current == waiting.former_message):
            return
        self._false_messages.pop((waiting, current), None)
        self._due.pop((waiting, current), None)
        shown_by_others = waiting.former_message if waiting.size > 1 else None
        for message in (entry.waiting_text, shown_by_others):
            if message is not None and message != current:
                self._false_messages.setdefault((waiting, message), self._clock.now.ticks + self._delay)
        self._set_timer()

    def _set_timer(self) -> None:
        """Set the timer for the next corrections, at least a second from now, if one is needed."""
        if self._timer_is_set or not (self._due or self._false_messages):
            return
        self._timer_is_set = True
        at = self._clock.now.ticks + SECOND
        self._timers.at(at if self._due else max(at, self._next_due()), lambda: True, self._on_timer)

    def _next_due(self) -> int:
        return next(iter(self._false_messages.values()))

    def _on_timer(self) -> None:
        self._timer_is_set = False
        if self._must_wait():
            self._drop_empty()
        else:
            self._collect_due()
            self._correct()
        self._set_timer()

    def _drop_empty(self) -> None:
        """Remove the corrections of empty classes from the front of both tables.

        A former leader may wait for ever, and must not keep the classes of deleted Runs in memory.
        """
        for table in (self._false_messages, self._due):
            while table:
                waiting, message = next(iter(table))
                if waiting.size:
                    break
                del table[waiting, message]

    def _collect_due(self) -> None:
        """Find the Runs that still show a false message whose delay is over, and add them to `_due`."""
        while self._false_messages and self._next_due() <= self._clock.now.ticks:
            (waiting, message), _ = self._false_messages.popitem(last=False)
            showing = [entry for entry in waiting.members() if entry.waiting_text == message]
            if showing:
                self._due[waiting, message] = sorted(showing, key=lambda entry: -entry.arrival)

    def _correct(self) -> None:
        """Queue up to `RUNS_PER_SECOND` Runs for a cycle of their own, taking the messages in turn."""
        remaining = RUNS_PER_SECOND
        while remaining and self._due:
            (waiting, message), entries = self._due.popitem(last=False)
            entry = entries.pop()
            if entry.equivalence_class is waiting and entry.waiting_text == message:
                self._queue.unschedulable.activate(entry, None)
                remaining -= 1
            if entries and waiting.size:
                self._due[waiting, message] = entries
