"""Corrections of waiting texts that have become false.

A retry of a class plans only its first Run, so the others keep the texts of earlier answers. Once a text has
not been the class's answer for a while, each Run that shows it gets a cycle of its own, a few in a second.
That cycle writes what is true then, unless the Run shows it already (docs/design/scheduling.md).

A correction costs one plan and at most one write. None is made while other messages wait to be sent. A
simulation writes no messages, and so corrects none.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable

from kruntimes_core.engine.clock import SECOND, EngineClock, Timers
from kruntimes_core.engine.runs import RunEntry
from kruntimes_core.engine.scheduling_queue import EquivalenceClass, SchedulingQueue

RUNS_A_SECOND = 20

_Text = tuple[EquivalenceClass, str]


class TextCorrections:
    """The texts that Runs may show although their class has another answer."""

    def __init__(
        self,
        delay: int | None,
        clock: EngineClock,
        timers: Timers,
        queue: SchedulingQueue,
        paused: Callable[[], bool],
    ) -> None:
        """delay: how long a text must have been false, in ticks; None: no text is corrected.

        paused: whether corrections have to give way now.
        """
        self._delay = delay
        self._clock = clock
        self._timers = timers
        self._queue = queue
        self._paused = paused
        self._false: OrderedDict[_Text, int] = OrderedDict()
        """When each text is due, the earliest first."""
        self._due: OrderedDict[_Text, list[RunEntry]] = OrderedDict()
        """The Runs that showed it then, the oldest last. Texts take turns, so a large class delays none."""
        self._armed = False

    def answered(self, waiting: EquivalenceClass, entry: RunEntry) -> None:
        """A class got an answer in the cycle of this Run."""
        true = waiting.message.text
        if self._delay is None or (entry.waiting_text == true == waiting.former_text):
            return
        self._false.pop((waiting, true), None)
        self._due.pop((waiting, true), None)
        for text in (entry.waiting_text, waiting.former_text if waiting.size > 1 else None):
            if text is not None and text != true:
                self._false.setdefault((waiting, text), self._clock.now.ticks + self._delay)
        self._arm()

    def _arm(self) -> None:
        if self._armed or not (self._due or self._false):
            return
        self._armed = True
        at = self._clock.now.ticks + SECOND
        self._timers.at(at if self._due else max(at, self._next_due()), lambda: True, self._step)

    def _next_due(self) -> int:
        return next(iter(self._false.values()))

    def _step(self) -> None:
        self._armed = False
        if self._paused():
            self._drop_empty()
        else:
            self._collect()
            self._correct()
        self._arm()

    def _drop_empty(self) -> None:
        """A former leader may pause for ever, and must not keep the classes of Runs that are gone."""
        for texts in (self._false, self._due):
            while texts and not (first := next(iter(texts)))[0].size:
                del texts[first]

    def _collect(self) -> None:
        while self._false and self._next_due() <= self._clock.now.ticks:
            (waiting, text), _ = self._false.popitem(last=False)
            if showing := [entry for entry in waiting.members() if entry.waiting_text == text]:
                self._due[waiting, text] = sorted(showing, key=lambda entry: -entry.arrival)

    def _correct(self) -> None:
        left = RUNS_A_SECOND
        while left and self._due:
            (waiting, text), entries = self._due.popitem(last=False)
            entry = entries.pop()
            if entry.equivalence_class is waiting and entry.waiting_text == text:
                self._queue.unschedulable.activate(entry, None)
                left -= 1
            if entries and waiting.size:
                self._due[waiting, text] = entries
