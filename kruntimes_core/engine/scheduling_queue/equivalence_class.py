"""Equivalence classes: waiting Runs for which the plugins give the same result.

Only the first Run of a class is ever planned. If it finds no Pod, neither would the others, and the class
*sleeps*. A change that could help wakes it, and it then stays *awake* until a plan that has seen every change
finds no Pod again. So 10,000 equal Runs wait in one class, and a freed slot costs two plans: one places the
first Run, and one finds that the second does not fit.

| `awake` | `in_cycle` | the class |
| --- | --- | --- |
| no | no | sleeps |
| yes | no | is in the active queue, at the place of its first Run |
| yes | yes | has its first Run planned, and goes back into the active queue unless that finds no Pod |
| no | yes | has its first Run planned by the sweep, and `swept` is set |
"""

from __future__ import annotations

import heapq
from collections.abc import Container, Hashable
from dataclasses import dataclass, field
from enum import Enum
from typing import NamedTuple

from kruntimes_core.engine.current_profiles import ProfileDependencies
from kruntimes_core.engine.runs import Order, RunEntry
from kruntimes_core.engine.scheduling_queue.need_index import Need, NeedIndex, Wanted, least
from kruntimes_core.engine.scheduling_queue.pace import Pace
from kruntimes_core.framework.runtime import Unschedulable, WaitingMessage
from kruntimes_core.framework.runtime.admission import UsageReads
from kruntimes_core.framework.runtime.watch_reads import ReadKey
from kruntimes_core.model.run import Request

_CLEANED_EVERY = 1024

_Member = tuple[Order, int, int, RunEntry]
"""(order, arrival, token, Run). The first three are unique, so the heap never compares two Runs."""


class ClassKey(NamedTuple):
    """What the Runs of a class have in common."""

    namespace: str
    runtime: str
    profile: str
    states: Hashable
    """The key of the states that the prefilters returned."""
    group: str | None
    request: Request
    holder: str | None
    """The UID of a Run with a hold, which waits alone."""

    @property
    def without_holder(self) -> Hashable:
        """What the classes that share a `Pace` have in common."""
        return self[:-1]


def class_key(entry: RunEntry, profile: str, states: Hashable, dependencies: ProfileDependencies) -> ClassKey:
    """The class in which a Run waits."""
    run = entry.run
    group, holder = dependencies.group_of(run), run.uid if entry.holder else None
    return ClassKey(run.namespace, run.runtime, profile, states, group, run.request, holder)


class WakesAt(Enum):
    """Which changes of Pods wake a class. Each class is woken when a Pod comes, goes or changes itself."""

    POD_ITSELF = "pod"
    """No others. The plan ended before the filters, so what runs on the Pods does not matter."""
    ENOUGH_CAPACITY = "capacity"
    """Also a change of the Runs or the hold on a Pod, if the Run then fits there (`capacity_offer.py`)."""
    ANY_CHANGE = "any"
    """Every change. A filter rejects a Pod with capacity, and the reason changes when that Pod is full."""


class HoldTurn(NamedTuple):
    """The last time that the first Run of a class could begin a hold (`hold_search.py`)."""

    arrival: int
    """Of that Run."""
    changes: int
    """See `EquivalenceClass.tried_at`."""
    given: frozenset[str] | None
    """The Pods that no Run before it waited for; None for all."""
    left: frozenset[str] | None
    """Those of them that it did not wait for either."""


@dataclass(slots=True, eq=False)
class EquivalenceClass:
    """Waiting Runs with the same `ClassKey`, in the order of the queue."""

    key: ClassKey
    dependencies: ProfileDependencies
    message: WaitingMessage
    """The result of the latest plan; its Runs may still show the messages of earlier ones."""
    need: Need
    """No larger than the need of any of its Runs."""
    pace: Pace
    former_text: str | None = None
    """The message of the plan before."""
    wakes_at: WakesAt = WakesAt.ENOUGH_CAPACITY
    tried_at: int = -1
    """The count of its Runtime's changes at the last plan whose result was valid for all its Runs."""
    hold_turn: HoldTurn | None = None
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
    _needs: NeedIndex[RunEntry] | None = None
    """With holds only: the Runs with their timeouts, the one thing in which they differ for a hold."""
    _left: int = 0
    """How many Runs left since stale entries were dropped."""

    @property
    def group(self) -> str | None:
        """The group of its Runs; None if there are no groups."""
        return self.key.group

    # Runs

    def add(self, entry: RunEntry) -> None:
        """Let a Run wait here; it must be in no other class."""
        entry.wait_in(self)
        self.size += 1
        self.retry_alone = False
        heapq.heappush(self._members, (entry.order, entry.arrival, entry.token, entry))
        if self.dependencies.holds:
            self._needs, need = self._needs or NeedIndex(), self.need.of(entry.run)
            self._needs.put(entry, entry.order, need)
            if need != self.need:
                self._set_need(least([self.need, need]))

    def remove(self, entry: RunEntry) -> None:
        """Take a Run out."""
        entry.stop_waiting()
        self.size -= 1
        self._left += 1
        if self._needs is not None:
            self._needs.discard(entry)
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
        """The Run to try next."""
        members = self._members
        while members:
            _, _, token, entry = members[0]
            if entry.equivalence_class is self and token == entry.token:
                return entry
            heapq.heappop(members)
        return None

    def first_wanted(self, wanted: Wanted, barred: Container[RunEntry]) -> RunEntry | None:
        """The first Run whose own need is wanted, if `need` is. barred: Runs to leave out."""
        if not self._needs:
            return self.first()
        found = next((entry for entry in self._needs.matching(wanted) if entry not in barred), None)
        if found is None:  # the Runs with the shortest timeouts may have left
            self._set_need(self._needs.least)
        return found

    def is_untried(self, changes: int) -> bool:
        """Whether the class sleeps, and has not been tried since the last change. changes: see `tried_at`."""
        return not self.awake and self.tried_at != changes

    def _set_need(self, need: Need) -> None:
        # The index of classes notices a change by identity.
        if need != self.need:
            self.need = need

    def _drop_void(self) -> None:
        """Drop stale entries, which would keep deleted Runs in memory as long as the first Run waits."""
        self._members = [(entry.order, entry.arrival, entry.token, entry) for entry in self.members()]
        heapq.heapify(self._members)
        self._left = 0

    # Its way through the queue

    def void(self) -> None:
        """Mark the queue entries of this class as stale."""
        self.token += 1

    def wake(self, cause: str | None = None) -> None:
        """Something changed: its first Run is to be tried."""
        self.awake = True
        self.swept = False
        self.woken_by = cause

    def answered(self, outcome: Unschedulable, wakes_at: WakesAt) -> None:
        """One of its Runs was planned, and found no Pod."""
        self.former_text, self.message = self.message.text, outcome.waiting_message
        self.usage_reads = outcome.usage_reads
        self.wakes_at = wakes_at

    def first_answered(self, outcome: Unschedulable, turn: HoldTurn | None) -> None:
        """That Run was the first, or no plugin holds. turn: None unless the Run could begin a hold."""
        # Out of turn, `postfilter` has no candidates, and so reads less than what must wake the class.
        if turn is not None or self.hold_turn is None or not self.swept:
            self.hold_turn, self.watch_reads = turn, outcome.watch_reads

    def tried(self, changes: int) -> None:
        """No Run of the class finds a Pod as things are now. changes: see `tried_at`."""
        self.tried_at = changes

    def sleep(self) -> None:
        """Stop retrying until something changes."""
        self.awake = False

    def begin_cycle(self, first: RunEntry) -> None:
        """Its first Run is being scheduled; no other one is tried meanwhile."""
        self.in_cycle = True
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
