"""The active queue: Runs to schedule next, and classes of waiting Runs that a change has woken."""

from __future__ import annotations

import heapq
from collections.abc import Set
from math import inf

from kruntimes_core.engine.current_profiles import CurrentProfiles
from kruntimes_core.engine.profile_queue import NO_PROFILES
from kruntimes_core.engine.runs import Order, RunEntry, Stage
from kruntimes_core.engine.scheduling_queue.equivalence_class import EquivalenceClass
from kruntimes_core.engine.scheduling_queue.groups import Group, Groups
from kruntimes_core.engine.scheduling_queue.queue_sort import turn_of
from kruntimes_core.model.run import Run

_CLEANED_EVERY = 1024

_Item = tuple[Order, int, RunEntry | EquivalenceClass, int]
"""(order, serial number, target, token). The unique number keeps the heap from comparing targets."""
_GroupItem = tuple[tuple[float, float], Order, int, Group, int]
"""(rank, order of its first item, serial number, group, token)."""


class ActiveQueue:
    """Runs in their order; a class takes the position of its first Run.

    Each profile has a heap of its own, so that leaving out a profile costs nothing for each of its Runs.
    With groups, each group has a heap, and the profile's holds the groups: a new key then moves one item.
    """

    def __init__(self, profiles: CurrentProfiles, groups: Groups) -> None:
        self._profiles = profiles
        self._groups = groups
        self._heaps: dict[str, list[_Item]] = {}
        self._group_heaps: dict[str, list[_GroupItem]] = {}
        self._without: Set[str] = NO_PROFILES
        self._peeked: list[_Item] = []
        """The heap whose first item `peek` gave last."""
        self._number = 0
        self._cleaned_at = _CLEANED_EVERY

    def push(self, entry: RunEntry) -> None:
        """Queue a Run, unless it is queued."""
        if entry.stage is not Stage.QUEUED:
            entry.enter(Stage.QUEUED)
            self._push(self._profiles.of(entry.run).name, entry.run, turn_of(entry), entry)

    def push_first(self, entry: RunEntry) -> None:
        """Queue a Run ahead of all groups, whatever their keys are."""
        run, profile = entry.run, self._profiles.of(entry.run)
        entry.enter(Stage.QUEUED)
        self._number += 1
        item = (entry.order, self._number, entry, entry.token)
        self.push_group(Group("", run.namespace, run.runtime, profile, key=-inf, heap=[item]))

    def push_class(self, waiting: EquivalenceClass) -> None:
        """Queue a class at the place of its first Run."""
        first = waiting.first()
        if first is not None:
            waiting.void()
            self._push(waiting.key[2], first.run, first.order, waiting)

    def push_group(self, group: Group) -> None:
        """Queue a group at the place that its key and its first item have now."""
        if group.heap:
            self._number += 1
            group.token += 1
            rank = group.rank(self._groups.clock.now.ticks)
            item = (rank, group.heap[0][0], self._number, group, group.token)
            heapq.heappush(self._group_heaps.setdefault(group.profile.name, []), item)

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
        for profile, groups in self._group_heaps.items():
            first = self._first_group(groups) if profile not in self._without else None
            if first is not None and (best is None or first.heap[0] < best[0]):
                best = first.heap
        if best is None:
            return None
        self._peeked = best
        return best[0][2]

    def __len__(self) -> int:
        return sum(map(len, self._all_heaps()))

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

    def _first_group(self, groups: list[_GroupItem]) -> Group | None:
        """The group whose turn it is. Stale entries are dropped, as by `_has_first`."""
        while groups:
            item = groups[0]
            _, order, _, group, token = item
            current = token == group.token and self._has_first(group.heap)
            if not groups or groups[0] is not item:
                continue  # a class of the group has moved, and the group with it
            if current and token == group.token and group.heap[0][0] is order:
                return group
            heapq.heappop(groups)
            if current and token == group.token:
                self.push_group(group)
        return None

    def _push(self, profile: str, run: Run, order: Order, target: RunEntry | EquivalenceClass) -> None:
        self._number += 1
        item = (order, self._number, target, target.token)
        group = self._groups.of(run)
        if group is None:
            heapq.heappush(self._heaps.setdefault(profile, []), item)
        else:
            heapq.heappush(group.heap, item)
            self._groups.queued(group)
            if group.heap[0] is item:
                self.push_group(group)
        if self._number >= self._cleaned_at:
            self._drop_void()

    def _all_heaps(self) -> list[list[_Item]]:
        items = [item for groups in self._group_heaps.values() for item in groups]
        return [*self._heaps.values(), *[group.heap for *_, group, token in items if token == group.token]]

    def _drop_void(self) -> None:
        """Drop stale entries. A standby never pops, so they would keep deleted Runs in memory."""
        for heap in self._all_heaps():
            heap[:] = [item for item in heap if item[3] == item[2].token]
            heapq.heapify(heap)
        for groups in self._group_heaps.values():
            groups[:] = [item for item in groups if item[4] == item[3].token and item[3].heap]
            heapq.heapify(groups)
        # A long queue is looked at less often, so that a push costs the same however long it is.
        self._cleaned_at = self._number + max(len(self), _CLEANED_EVERY)
