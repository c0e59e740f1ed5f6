"""The active queue: Runs to schedule next, and classes of waiting Runs that a change has woken."""

from __future__ import annotations

import heapq
from collections.abc import Hashable, Set
from dataclasses import dataclass, field

from kruntimes_core.engine.current_profiles import CurrentProfiles, ProfileDependencies
from kruntimes_core.engine.profile_queue import NO_PROFILES
from kruntimes_core.engine.runs import Order, RunEntry, Stage
from kruntimes_core.engine.scheduling_queue.queue_sort import turn_of
from kruntimes_core.framework.runtime import WaitingMessage

_CLEANED_EVERY = 1024

ClassKey = tuple[str, str, str, Hashable]
"""(namespace, Runtime, profile, key of the states)."""

_Member = tuple[Order, int, int, RunEntry]
"""(order, arrival, token, Run). The first three are unique, so the heap never compares two Runs."""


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
    size: int = 0
    _members: list[_Member] = field(default_factory=list)

    # Runs

    def add(self, entry: RunEntry) -> None:
        """Let a Run wait here; it must be in no other class."""
        entry.wait_in(self)
        self.size += 1
        self.retry_alone = False
        heapq.heappush(self._members, (entry.order, entry.arrival, entry.token, entry))

    def remove(self, entry: RunEntry) -> None:
        """Take a Run out."""
        entry.stop_waiting()
        self.size -= 1
        if len(self._members) > _CLEANED_EVERY + 2 * self.size:
            self._drop_void()

    def members(self) -> list[RunEntry]:
        """All Runs that wait here, in no particular order."""
        return [
            entry
            for _, _, token, entry in self._members
            if entry.equivalence_class is self and token == entry.token
        ]

    def first(self) -> RunEntry | None:
        """The Run that is first in order."""
        members = self._members
        while members:
            _, _, token, entry = members[0]
            if entry.equivalence_class is self and token == entry.token:
                return entry
            heapq.heappop(members)
        return None

    def _drop_void(self) -> None:
        """Drop stale entries, which would keep deleted Runs in memory as long as the first Run waits."""
        self._members = [(entry.order, entry.arrival, entry.token, entry) for entry in self.members()]
        heapq.heapify(self._members)

    # Its way through the queue

    def void(self) -> None:
        """Mark the queue entries of this class as stale."""
        self.token += 1

    def wake(self, cause: str | None = None) -> None:
        """Something changed: its first Run is to be tried."""
        self.awake = True
        self.swept = False
        self.woken_by = cause

    def answered(self, message: WaitingMessage) -> None:
        """One of its Runs was planned, and found no Pod."""
        self.message = message

    def sleep(self) -> None:
        """Stop retrying: the last answer holds until something changes."""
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


_Item = tuple[Order, int, "RunEntry | EquivalenceClass", int]
"""(order, serial number, target, token). The unique number keeps the heap from comparing targets."""


class ActiveQueue:
    """Runs in their order; a class takes the position of its first Run.

    Each profile has a heap of its own, so that leaving out a profile costs nothing for each of its Runs.
    """

    def __init__(self, profiles: CurrentProfiles) -> None:
        self._profiles = profiles
        self._heaps: dict[str, list[_Item]] = {}
        self._without: Set[str] = NO_PROFILES
        self._peeked: list[_Item] = []
        """The heap whose first item `peek` gave last."""
        self._number = 0
        self._cleaned_at = _CLEANED_EVERY

    def push(self, entry: RunEntry) -> None:
        """Queue a Run, unless it is queued."""
        if entry.stage is not Stage.QUEUED:
            entry.enter(Stage.QUEUED)
            self._push(self._profiles.of(entry.run).name, turn_of(entry), entry, entry.token)

    def push_class(self, waiting: EquivalenceClass) -> None:
        """Queue a class at the place of its first Run."""
        first = waiting.first()
        if first is not None:
            waiting.void()
            self._push(waiting.key[2], first.order, waiting, waiting.token)

    def pop(self, without: Set[str] = NO_PROFILES) -> RunEntry | EquivalenceClass | None:
        """The Run or class that is next; None when nothing can be tried. without: names of profiles."""
        self._without = without
        target = self.peek()
        if target is not None:
            self.pop_peeked()
        return target

    def pop_peeked(self) -> None:
        """Take out what `peek` has just given."""
        heapq.heappop(self._peeked)

    def peek(self) -> RunEntry | EquivalenceClass | None:
        """What the last `pop` would give if it were repeated."""
        best = None
        for profile, heap in self._heaps.items():
            if profile not in self._without and self._has_first(heap) and (best is None or heap[0] < best[0]):
                best = heap
        if best is None:
            return None
        self._peeked = best
        return best[0][2]

    def __len__(self) -> int:
        return sum(map(len, self._heaps.values()))

    def _has_first(self, heap: list[_Item]) -> bool:
        """Drop stale entries from the top of a heap. Returns whether one is left."""
        while heap:
            order, _, target, token = heap[0]
            moved = False
            if token == target.token:
                if isinstance(target, RunEntry):
                    return True
                first = target.first()
                if first is not None and target.awake and not target.in_cycle:
                    if first.order == order:
                        return True
                    moved = True
            heapq.heappop(heap)
            if moved and not isinstance(target, RunEntry):
                self.push_class(target)
        return False

    def _push(self, profile: str, order: Order, target: RunEntry | EquivalenceClass, token: int) -> None:
        self._number += 1
        heapq.heappush(self._heaps.setdefault(profile, []), (order, self._number, target, token))
        if self._number == self._cleaned_at:
            self._drop_void()

    def _drop_void(self) -> None:
        """Drop stale entries. A standby never pops, so they would keep deleted Runs in memory."""
        for heap in self._heaps.values():
            heap[:] = [item for item in heap if item[3] == item[2].token]
            heapq.heapify(heap)
        # A long queue is looked at less often, so that a push costs the same however long it is.
        self._cleaned_at = self._number + max(len(self), _CLEANED_EVERY)
