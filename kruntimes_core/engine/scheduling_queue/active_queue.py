"""The active queue: Runs to schedule next, and classes of waiting Runs that a change has woken."""

from __future__ import annotations

import heapq
from collections.abc import Set
from dataclasses import dataclass, field

from kruntimes_core.engine.current_profiles import CurrentProfiles
from kruntimes_core.engine.profile_queue import NO_PROFILES
from kruntimes_core.engine.runs import Order, RunEntry, Stage
from kruntimes_core.engine.scheduling_queue.equivalence_class import EquivalenceClass
from kruntimes_core.engine.scheduling_queue.group_order import GroupOrder
from kruntimes_core.engine.scheduling_queue.groups import Groups
from kruntimes_core.engine.scheduling_queue.queue_sort import turn_of
from kruntimes_core.engine.scheduling_queue.shares import Group

_CLEANED_EVERY = 1024

_Item = tuple[Order, int, RunEntry | EquivalenceClass, int]
"""(order, serial number, target, token). The unique number keeps the heap from comparing targets."""


@dataclass(slots=True, eq=False)
class _GroupedRuntime:
    """The items of a Runtime that has groups."""

    key: tuple[str, str]
    heaps: dict[Group, list[_Item]] = field(default_factory=dict)
    groups: GroupOrder = field(default_factory=GroupOrder)
    entry: _RuntimeItem | None = None
    """Its one entry in the heap of Runtimes that is not stale."""


_RuntimeItem = tuple[tuple[float, float, Order], int, tuple[str, str]]
"""(place of its next item, serial number, namespace and Runtime)."""


class ActiveQueue:
    """Runs in their order; a class takes the position of its first Run.

    Nothing is removed from the middle of a heap. An item is stale if the token of its target has changed, and
    it is dropped when it comes to the top.

    Each profile has a heap of its own, so that leaving out a profile costs nothing for each of its Runs. With
    groups, each group has a heap, and the next item of a Runtime is the first of its first group. Runtimes
    go by how far their first groups are above their levels, and then by the order of their next items.
    """

    def __init__(self, profiles: CurrentProfiles, groups: Groups) -> None:
        self._profiles = profiles
        self._groups = groups
        self._heaps: dict[str, list[_Item]] = {}
        self._grouped: dict[tuple[str, str], _GroupedRuntime] = {}
        self._runtime_heaps: dict[str, list[_RuntimeItem]] = {}
        self._without: Set[str] = NO_PROFILES
        self._peeked: list[_Item] = []
        """The heap whose first item `peek` gave last."""
        self._number = 0
        self._cleaned_at = _CLEANED_EVERY

    def push(self, entry: RunEntry) -> None:
        """Queue a Run, unless it is queued in its group already."""
        former = group = None
        if self._profiles.groups:
            former, group = self._groups.of(entry), self._groups.join(entry)
        if entry.stage is not Stage.QUEUED or group is not former:
            entry.enter(Stage.QUEUED)
            self._push(self._profiles.of(entry.run).name, group, turn_of(entry), entry)

    def push_class(self, waiting: EquivalenceClass) -> None:
        """Queue a class at the place of its first Run."""
        first = waiting.first()
        if first is not None:
            waiting.void()
            self._push(waiting.key.profile, self._groups.of(first), first.order, waiting)

    def rerank(self, group: Group) -> None:
        """The rank of a group has changed."""
        if (runtime := self._grouped.get((group.namespace, group.runtime))) is not None:
            runtime.groups.rerank(group)

    def forget_groups(self) -> None:
        """Drop the items of all groups. The caller queues their Runs again."""
        self._grouped, self._runtime_heaps = {}, {}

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
        for profile, runtimes in self._runtime_heaps.items():
            first = self._next_of_runtimes(runtimes) if profile not in self._without else None
            if first is not None and (best is None or first[0] < best[0]):
                best = first
        if best is None:
            return None
        self._peeked = best
        return best[0][2]

    def __len__(self) -> int:
        return sum(map(len, self._all_heaps()))

    def _has_first(self, heap: list[_Item]) -> bool:
        """Drop stale entries from the top of a heap. Returns whether one is left."""
        while heap:
            order, number, target, token = heap[0]
            if token == target.token:
                if isinstance(target, RunEntry):
                    return True
                first = target.first()
                if first is not None and target.awake and not target.in_cycle:
                    if first.order == order:
                        return True
                    heapq.heapreplace(heap, (first.order, number, target, token))
                    continue
            heapq.heappop(heap)
        return False

    def _next_of_runtimes(self, runtimes: list[_RuntimeItem]) -> list[_Item] | None:
        """The heap of the group whose turn it is, in the first Runtime."""
        while runtimes:
            place, number, key = entry = runtimes[0]
            runtime = self._grouped.get(key)
            if runtime is None or runtime.entry is not entry:
                heapq.heappop(runtimes)
            elif (group := self._next_group(runtime)) is None:
                del self._grouped[key]
            elif len(runtimes) == 1 or place == (present := self._place(group, runtime.heaps[group][0][0])):
                return runtime.heaps[group]
            else:
                runtime.entry = (present, number, key)
                heapq.heapreplace(runtimes, runtime.entry)
        return None

    def _place(self, group: Group, order: Order) -> tuple[float, float, Order]:
        shares, (key, charge, _) = self._groups.of_runtime(group.namespace, group.runtime), group.rank
        return key, charge - (shares.level if shares is not None else 0), order

    def _next_group(self, runtime: _GroupedRuntime) -> Group | None:
        self._groups.advance(*runtime.key)
        while (group := runtime.groups.first()) is not None:
            if self._has_first(runtime.heaps[group]):
                return group
            del runtime.heaps[group]
            runtime.groups.remove(group)
        return None

    def _push(
        self, profile: str, group: Group | None, order: Order, target: RunEntry | EquivalenceClass
    ) -> None:
        self._number += 1
        heap = self._heaps.setdefault(profile, []) if group is None else self._heap_of(profile, group, order)
        heapq.heappush(heap, (order, self._number, target, target.token))
        if self._number >= self._cleaned_at:
            self._drop_stale()

    def _heap_of(self, profile: str, group: Group, order: Order) -> list[_Item]:
        """The heap of a group, for a new item with this order."""
        key = (group.namespace, group.runtime)
        runtime = self._grouped.get(key) or self._grouped.setdefault(key, _GroupedRuntime(key))
        place = self._place(group, order)
        if runtime.entry is None or place < runtime.entry[0]:
            runtime.entry = (place, self._number, key)
            heapq.heappush(self._runtime_heaps.setdefault(profile, []), runtime.entry)
        if group not in runtime.heaps:
            runtime.heaps[group] = []
            runtime.groups.put(group)
        return runtime.heaps[group]

    def _all_heaps(self) -> list[list[_Item]]:
        grouped = [heap for runtime in self._grouped.values() for heap in runtime.heaps.values()]
        return [*self._heaps.values(), *grouped]

    def _drop_stale(self) -> None:
        """A standby never pops, so stale entries would keep deleted Runs in memory."""
        for heap in self._all_heaps():
            heap[:] = [item for item in heap if item[3] == item[2].token]
            heapq.heapify(heap)
        for runtime in list(self._grouped.values()):
            for group in [group for group, heap in runtime.heaps.items() if not heap]:
                del runtime.heaps[group]
                runtime.groups.remove(group)
            if not runtime.heaps:
                del self._grouped[runtime.key]
        for runtimes in self._runtime_heaps.values():
            runtimes[:] = [
                one for one in runtimes if one[2] in self._grouped and self._grouped[one[2]].entry is one
            ]
            heapq.heapify(runtimes)
        # A long queue is looked at less often, so that a push costs the same however long it is.
        self._cleaned_at = self._number + max(len(self), _CLEANED_EVERY)
