"""Equivalence classes: waiting Runs for which one answer of the plugins holds."""

from __future__ import annotations

import heapq
from bisect import bisect_right, insort
from collections.abc import Container, Hashable
from dataclasses import dataclass, field
from datetime import timedelta

from kruntimes_core.engine.current_profiles import ProfileDependencies
from kruntimes_core.engine.runs import Order, RunEntry
from kruntimes_core.framework.runtime import Unschedulable, WaitingMessage
from kruntimes_core.framework.runtime.admission import UsageReads
from kruntimes_core.framework.runtime.watch_reads import ReadKey
from kruntimes_core.model.run import Request

_CLEANED_EVERY = 1024

ClassKey = tuple[str, str, str, Hashable, str | None, Request | None, str | None]
"""(namespace, Runtime, profile, key of the states, group, the request if there are holds, a holder's UID)."""

_Member = tuple[Order, int, int, RunEntry]
"""(order, arrival, token, Run). The first three are unique, so the heap never compares two Runs."""


def class_key(entry: RunEntry, profile: str, states: Hashable, dependencies: ProfileDependencies) -> ClassKey:
    """The class in which a Run waits. A holder waits alone, so that each change is evaluated for it."""
    run = entry.run
    request, holder = run.request if dependencies.holds else None, run.uid if entry.holder else None
    return (run.namespace, run.runtime, profile, states, dependencies.group_of(run), request, holder)


@dataclass(slots=True, eq=False)
class EquivalenceClass:
    """Waiting Runs of one namespace, Runtime and profile with equal plugin states.

    One answer holds for all of them, so a freed slot costs one evaluation for each class and changed
    Pod, and one cycle for each Run that is placed, however many Runs wait (docs/design/scheduling.md).
    """

    key: ClassKey
    dependencies: ProfileDependencies
    message: WaitingMessage
    """The latest answer; its Runs may show the texts of earlier ones."""
    former_text: str | None = None
    """The text of the answer before."""
    token: int = 0
    """Queue entries with an older token are stale."""
    awake: bool = False
    """Something changed, and the class has not been retried since."""
    in_cycle: bool = False
    """Its first Run is being scheduled."""
    swept: bool = False
    """Tried by the sweep, and not because it was woken."""
    retry_alone: bool = False
    """Retry this class outside a batch, because a plugin hung in a batch that included it."""
    retry_at: int | None = None
    """When a rejection may expire (`Reject.retry_at`), in ticks."""
    woken_by: str | None = None
    """The kind of change that woke it last, or `sweep`."""
    usage_reads: UsageReads | None = None
    """What `admit` read for the latest answer."""
    watch_reads: tuple[Container[ReadKey], ...] = ()
    """The keys of `watched` that hooks after `prefilter` read for it."""
    size: int = 0
    _members: list[_Member] = field(default_factory=list)
    _by_stay: dict[timedelta, list[_Member]] = field(default_factory=dict)
    """With holds only: the members by `longest_stay`, the one thing in which they differ for a hold."""
    _stays: list[timedelta] = field(default_factory=list)
    """Its keys, sorted."""
    _skipped_to: RunEntry | None = None
    _left: int = 0
    """How many Runs left since stale entries were dropped."""

    @property
    def group(self) -> str | None:
        """The group of its Runs; None if there are no groups."""
        return self.key[4]

    @property
    def of_holder(self) -> bool:
        """Whether it was made for one Run that holds room."""
        return self.key[6] is not None

    # Runs

    def add(self, entry: RunEntry) -> None:
        """Let a Run wait here; it must be in no other class."""
        entry.wait_in(self)
        self.size += 1
        self.retry_alone = False
        self._push((entry.order, entry.arrival, entry.token, entry))

    def remove(self, entry: RunEntry) -> None:
        """Take a Run out."""
        entry.stop_waiting()
        self.size -= 1
        self._left += 1
        if entry is self._skipped_to:
            self._skipped_to = None
        if self._left > _CLEANED_EVERY + self.size:
            self._drop_void()

    def members(self) -> list[RunEntry]:
        """All Runs that wait here, in no particular order."""
        return [
            entry
            for _, _, token, entry in self._members
            if entry.equivalence_class is self and token == entry.token
        ]

    def first(self) -> RunEntry | None:
        """The Run to try next: the first in order, unless a hold lets only a later one pass."""
        return self._skipped_to or self._first_of(self._members)

    def first_of_each_stay(self, longest: timedelta) -> list[RunEntry]:
        """For each `longest_stay` up to `longest`, the first Run in order. None counts as `timedelta.max`."""
        stays = self._stays[: bisect_right(self._stays, longest)]
        return [entry for stay in stays if (entry := self._first_of(self._by_stay[stay])) is not None]

    def _push(self, member: _Member) -> None:
        heapq.heappush(self._members, member)
        if self.dependencies.holds:
            stay = member[-1].run.longest_stay or timedelta.max
            if stay not in self._by_stay:
                insort(self._stays, stay)
            heapq.heappush(self._by_stay.setdefault(stay, []), member)

    def _first_of(self, members: list[_Member]) -> RunEntry | None:
        while members:
            _, _, token, entry = members[0]
            if entry.equivalence_class is self and token == entry.token:
                return entry
            heapq.heappop(members)
        return None

    def _drop_void(self) -> None:
        """Drop stale entries, which would keep deleted Runs in memory as long as the first Run waits."""
        entries = self.members()
        self._members, self._by_stay, self._stays, self._left = [], {}, [], 0
        for entry in entries:
            self._push((entry.order, entry.arrival, entry.token, entry))

    # Its way through the queue

    def void(self) -> None:
        """Mark the queue entries of this class as stale."""
        self.token += 1

    def wake(self, cause: str | None = None) -> None:
        """Something changed: its first Run is to be tried."""
        self.awake = True
        self.swept = False
        self.woken_by = cause
        self._skipped_to = None

    def skip_to(self, entry: RunEntry) -> None:
        """Try this Run next, at its own place in the queue: holds keep those before it waiting."""
        self.awake = True
        self._skipped_to = entry

    @property
    def skips(self) -> bool:
        """Whether `first` is a Run that was skipped to."""
        return self._skipped_to is not None

    def answered(self, entry: RunEntry, outcome: Unschedulable) -> None:
        """One of its Runs was planned, and found no Pod."""
        self.former_text, self.message = self.message.text, outcome.waiting_message
        self.usage_reads = outcome.usage_reads
        # `postfilter` may ask less for a later Run than for the first, whose reads must still wake the class.
        if not self.dependencies.holds or self._first_of(self._members) is entry:
            self.watch_reads = outcome.watch_reads

    def sleep(self) -> None:
        """Stop retrying: the last answer holds until something changes."""
        self.awake = False
        self._skipped_to = None

    def begin_cycle(self, first: RunEntry) -> None:
        """Its first Run is being scheduled; no other one is tried meanwhile."""
        self.in_cycle = True
        self._skipped_to = None
        first.wake(self.woken_by)

    def end_cycle(self) -> None:
        """Its first Run was tried."""
        self.in_cycle = False

    def begin_sweep(self) -> None:
        """The sweep tries it, although nothing woke it."""
        self.swept = True
        self.woken_by = "sweep"

    def rescued(self) -> bool:
        """Call after a placement. If only the sweep led to it, wake the class and return True."""
        if not self.swept or self.awake:
            return False
        self.awake = True
        return True

    def keep_apart(self) -> None:
        """Retry this class outside a batch next time."""
        self.retry_alone = True

    def arm(self, at: int, now: int) -> bool:
        """Set when a rejection may expire, in ticks; False if an earlier time is set already."""
        if self.retry_at is not None and now < self.retry_at <= at:
            return False
        self.retry_at = at
        return True
