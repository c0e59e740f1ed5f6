"""Keeps retries that find no Pod from taking all of a lane's time. A reader of the cycle can skip this file.

A woken class has the position of its first Run. If changes wake many old classes faster than they can be
tried, the queue begins again at its head after each change, and never reaches the later Runs.

So a lane's *load* records how much of its time goes to retries *in vain*. The lane is *overloaded* if it was
never empty for a quarter of a second, and such retries took more than a third of its time. A *scan* then goes
once through its queue. It uses the queue's own order, and so follows priorities and shares, but it skips each
Run that has been retried in vain since the scan began. New Runs join it until it has tried all that were
there at its beginning.

The head of the queue is still tried, so that freed capacity goes to the first Runs. The head and the scan
may spend equal time in vain. So a scan lasts about twice as long as trying each woken class once. After a
change the head goes first, and the scan gets that time back later. The head then has a few tries, because
its very first Runs may be unable to start.

For example, 2,000 classes wait for a full pool of Pods, and each placement in another pool wakes them all.
The head retries the first few again and again, and one of those gets the next free slot. Meanwhile the scan
tries the others once, and then reaches the new Runs behind them.

All times come from the arbiter. Where plans take no time, as in a simulation, no lane is ever overloaded.
Tests: `tests/engine/busy/test_scan.py`.
"""

from collections import Counter
from dataclasses import dataclass, field
from math import inf
from typing import NamedTuple

from kruntimes_core.engine.clock import SECOND
from kruntimes_core.engine.runs import Order, RunEntry
from kruntimes_core.engine.scheduling_queue.run_heap import Queued, RunHeap, first_run
from kruntimes_core.engine.scheduling_queue.shares import Group
from kruntimes_core.framework.runtime import RunIdentityRead

_SHORTEST_MEASUREMENT = SECOND // 4
_MOST_IN_VAIN = 1 / 3
_REPORT_INTERVAL = 5 * SECOND
"""A shorter overload is not reported, because one new Pod causes it if the queue is long enough."""
_LARGEST_DEBT = SECOND // 4
"""The scan never owes the head more than this. If it is owed this much, it goes first even after a change."""
_HEAD_TRIES = 4
"""After a change, the head goes first until so many of its retries were in vain."""
_DEBT_FOR_EACH_TRY = _LARGEST_DEBT // 8
"""After its first try, the head may owe only this much for each try that it has left. Otherwise further tries
would run up the largest debt, and the scan would go first even when the next slot is freed.
"""
_PRICE_OF_USEFUL_WORK = 1 / 8
"""What the scan pays for time that is not in vain. At the full price, new Runs could use only half of the
time. If it were free, a long backlog would shut the head out.
"""


class OverloadCause(NamedTuple):
    """Where a retry was in vain, and the plugin that gave the reason. That is None if no plugin did."""

    namespace: str
    runtime: str
    plugin: str | None
    split_by: RunIdentityRead | None
    """The read that gives each Run a class of its own, if a filter has made one."""


@dataclass(slots=True)
class Load:
    """How a lane has spent its time lately. It exists from a retry in vain until the lane is empty."""

    began: int
    """The tick at which the current measurement began."""
    ticks: int = 0
    ticks_in_vain: float = 0
    causes: Counter[OverloadCause] = field(default_factory=Counter)
    """The number of retries for each cause."""
    report_at: float = inf
    """When the overload is next reported. This is infinite unless the latest measurement showed one."""

    def charge(self, ticks: int, in_vain: OverloadCause | None) -> None:
        """Add the time of one try, and its cause if it was a retry in vain."""
        self.ticks += ticks
        if in_vain is not None:
            self.ticks_in_vain += ticks
            self.causes[in_vain] += 1

    def end_measurement(self, now: int) -> OverloadCause | None:
        """Begin a new measurement if that is due. Return the most frequent cause if it showed an overload."""
        if now - self.began < _SHORTEST_MEASUREMENT:
            return None
        is_overloaded = self.ticks_in_vain > _MOST_IN_VAIN * self.ticks
        cause = max(self.causes, key=self.causes.__getitem__) if is_overloaded else None
        self.report_at = min(self.report_at, now + _REPORT_INTERVAL) if is_overloaded else inf
        self.began = now
        self.ticks = 0
        self.ticks_in_vain = 0
        self.causes.clear()
        return cause

    def take_report(self, now: int) -> bool:
        """Return whether a report of the overload is due, and count it as made."""
        is_due = now >= self.report_at
        if is_due:
            self.report_at = now + _REPORT_INTERVAL
        return is_due


class Scan:
    """A copy of a lane's queue, which a change does not send back to its beginning.

    Trying a Run or class makes its entry stale in all queues. Runs are noted by their arrival numbers.
    """

    def __init__(self, queue: RunHeap, cause: OverloadCause, now: int) -> None:
        self.cause = cause
        """The most frequent cause in the measurement that led to this scan."""
        self._began = now
        self.queue = queue.copy()
        self._earlier_runs = queue.copy()
        """A copy of `queue` without the Runs that have arrived since the scan began."""
        self._closed_at: float = inf
        """When `_earlier_runs` became empty. Later arrivals stay out, or the scan might never end."""
        self._skipped: set[int] = set()
        self._excused: Counter[int] = Counter()
        self._credit_ticks: float = 0
        """The time that the head has spent in vain, less what the scan has paid for its tries.

        If this is positive, the head is in debt to the scan.
        """
        self._head_tries = 0
        """How many of its `_HEAD_TRIES` the head has left since anything was last queued."""
        self._is_trying = False
        """Whether the try that is under way comes from the scan, and not from the head."""

    def takes_next_try(self) -> bool:
        """Return whether the next try is the scan's and not the head's, and note who pays for it."""
        if self._head_tries == _HEAD_TRIES:
            self._is_trying = self._credit_ticks >= _LARGEST_DEBT
        else:
            self._is_trying = self._credit_ticks > self._head_tries * _DEBT_FOR_EACH_TRY
        return self._is_trying

    def pop(self, now: int) -> Queued | None:
        """Remove and return the next Run or class, or return None if the scan is over."""
        if self._earlier_runs.head() is None:
            self._closed_at = min(self._closed_at, now)
        return self.queue.pop()

    def follow(self, group: Group | None, order: Order, queued: Queued) -> None:
        """Add a Run or class that has entered the real queue, unless the scan skips it."""
        self._head_tries = _HEAD_TRIES
        first = first_run(queued)
        if first is None or first.arrival in self._skipped or first.pending_since > self._closed_at:
            return
        self.queue.insert(group, order, queued)
        if first.pending_since <= self._began:
            self._earlier_runs.insert(group, order, queued)

    def retried_in_vain(self, entry: RunEntry, excuses: int) -> None:
        """Leave a Run out from now on, unless it has been excused fewer than `excuses` times.

        Call this before the Run or its class is queued again.
        """
        if self._excused[entry.arrival] < excuses:
            self._excused[entry.arrival] += 1
        else:
            self._skipped.add(entry.arrival)
        if not self._is_trying:
            self._head_tries = max(self._head_tries - 1, 0)

    def charge(self, ticks: int, in_vain: bool) -> None:
        """Let the scan pay for the time of its try, or credit it with the time of a head's retry in vain."""
        if self._is_trying:
            price = ticks if in_vain else ticks * _PRICE_OF_USEFUL_WORK
            # Without the limit, one very long try would stop the scan for as long again.
            self._credit_ticks = max(self._credit_ticks - price, -_LARGEST_DEBT)
        elif in_vain:
            self._credit_ticks += ticks
        self._is_trying = False
