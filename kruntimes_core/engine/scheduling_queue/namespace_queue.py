"""One namespace's part of the active queue: its Runs that can be tried now, and its woken classes."""

from __future__ import annotations

import heapq
from collections.abc import Iterator, Sequence, Set
from dataclasses import dataclass, field
from itertools import accumulate

from kruntimes_core.engine.profile_queue import NO_PROFILES
from kruntimes_core.engine.runs import Order, RunEntry
from kruntimes_core.engine.scheduling_queue.equivalence_class import EquivalenceClass
from kruntimes_core.engine.scheduling_queue.group_order import GroupOrder
from kruntimes_core.engine.scheduling_queue.groups import Groups
from kruntimes_core.engine.scheduling_queue.shares import Group

_CLEANED_EVERY = 1024

Queued = RunEntry | EquivalenceClass
_Item = tuple[Order, int, Queued, int]
"""(order, serial number, target, token). The unique number keeps the heap from comparing targets."""


@dataclass(slots=True, eq=False)
class _GroupedRuntime:
    """The queued items of a Runtime that has groups, with one heap for each group."""

    key: tuple[str, str]
    profile: str
    heaps: dict[Group, list[_Item]] = field(default_factory=dict)
    groups: GroupOrder = field(default_factory=GroupOrder)
    entry: _RuntimeItem | None = None
    """Its only valid entry in the heap of Runtimes. Any other entry with its key is stale."""


_RuntimeItem = tuple[tuple[float, Order], int, tuple[str, str]]
"""((key of its next group, order of its next item), serial number, namespace and Runtime)."""


class NamespaceQueue:
    """A priority queue of Runs and classes, in which a class has the position of its first Run.

    Nothing is removed from the middle of a heap. Instead, an item becomes *stale* when the token of its Run
    or class changes, and it is dropped when it reaches the top.

    Each profile has its own heap, so that skipping a profile costs nothing for each of its Runs. With groups,
    each group has a heap, and the next item of a Runtime is the first item of its group with the smallest
    rank. Runtimes are ordered by that group's key, and then by the position of the item. Charges do not count
    between Runtimes, so a group whose Runs share a limit keeps its own order across them.
    """

    def __init__(self, groups: Groups) -> None:
        self._groups = groups
        self._heaps: dict[str, list[_Item]] = {}
        self._grouped: dict[tuple[str, str], _GroupedRuntime] = {}
        self._runtime_heaps: dict[str, list[_RuntimeItem]] = {}
        self._peeked: list[_Item] = []
        """The heap whose first item `peek` returned last."""
        self._number = 0
        self._next_cleanup = _CLEANED_EVERY

    def insert(self, profile: str, group: Group | None, order: Order, target: Queued) -> None:
        """Add an item for a Run or class, which is valid until the token of that target changes."""
        self._number += 1
        heap = self._heaps.setdefault(profile, []) if group is None else self._heap_of(profile, group, order)
        heapq.heappush(heap, (order, self._number, target, target.token))
        if self._number >= self._next_cleanup:
            self.drop_stale()

    def extend(self, profile: str, group: Group | None, runs: Sequence[tuple[Order, RunEntry]]) -> None:
        """Add an item for each of these Runs, with its order. Call `drop_stale` next, which sorts them in."""
        items: list[_Item] = [
            (order, number, entry, entry.token)
            for number, (order, entry) in enumerate(runs, self._number + 1)
        ]
        self._number += len(items)
        if group is None:
            self._heaps.setdefault(profile, []).extend(items)
        else:
            # The empty order comes before all others, and `_next_of_runtimes` corrects it.
            self._heap_of(profile, group, ()).extend(items)

    def copy(self, profile: str) -> NamespaceQueue:
        """Return a new queue with the items of one profile. The heaps are copied, so nothing is sorted."""
        copy = NamespaceQueue(self._groups)
        copy._number = self._number
        copy._next_cleanup = self._next_cleanup
        copy._heaps[profile] = list(self._heaps.get(profile, ()))
        for runtime in self._grouped.values():
            if runtime.profile != profile:
                continue
            for group, heap in runtime.heaps.items():
                if self._has_first(heap):
                    first_order = heap[0][0]
                    copy._heap_of(profile, group, first_order).extend(heap)
        return copy

    def rerank(self, group: Group) -> None:
        """Move a group to the position of its new rank, if it has queued items."""
        if (runtime := self._grouped.get((group.namespace, group.runtime))) is not None:
            runtime.groups.rerank(group)

    def pop(self, without: Set[str] = NO_PROFILES) -> Queued | None:
        """Remove and return the next Run or class, or None. Skip the profiles in `without`."""
        target = self.peek(without)
        if target is not None:
            heapq.heappop(self._peeked)
        return target

    def peek(self, without: Set[str] = NO_PROFILES) -> Queued | None:
        """Return the next Run or class without removing it, or None. Skip the profiles in `without`."""
        best = None
        for profile, heap in self._heaps.items():
            if profile not in without and self._has_first(heap) and (best is None or heap[0] < best[0]):
                best = heap
        for profile, runtimes in self._runtime_heaps.items():
            first = self._next_of_runtimes(runtimes) if profile not in without else None
            if first is not None and (best is None or first[1][0] < best[0]):
                _, best = first
        if best is None:
            return None
        self._peeked = best
        _, _, target, _ = best[0]
        return target

    def next_of(self, profile: str) -> tuple[float, Order, Queued] | None:
        """Return a profile's next Run or class, after the key of its group and its order, or return None."""
        key = 0.0
        heap = self._heaps.get(profile)
        if not (heap and self._has_first(heap)):
            runtimes = self._runtime_heaps.get(profile)
            first = self._next_of_runtimes(runtimes) if runtimes else None
            if first is None:
                return None
            key, heap = first
        order, _, target, _ = heap[0]
        return key, order, target

    def __iter__(self) -> Iterator[Queued]:
        """Yield the Runs and classes of all items that are not stale, in no particular order."""
        for heap in self._all_heaps():
            yield from (target for _, _, target, token in heap if token == target.token)

    @property
    def size(self) -> int:
        """The number of items, including the stale ones."""
        return sum(map(len, self._all_heaps()))

    def is_longer_than(self, count: int) -> bool:
        """Return whether `size` is above `count`, without visiting every group of a long queue."""
        return any(size > count for size in accumulate(map(len, self._all_heaps())))

    def _has_first(self, heap: list[_Item]) -> bool:
        """Drop invalid items from the top of a heap, and return whether a valid one remains.

        Besides stale items, this drops classes that are empty, asleep or being tried. A class whose first Run
        has changed is moved to its new position.
        """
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

    def _next_of_runtimes(self, runtimes: list[_RuntimeItem]) -> tuple[float, list[_Item]] | None:
        """Return the key and the heap of the first group in the first of these Runtimes, or None.

        On the way, this drops empty Runtimes and moves those whose position is outdated.
        """
        while runtimes:
            entry = runtimes[0]
            position, number, key = entry
            runtime = self._grouped.get(key)
            if runtime is None or runtime.entry is not entry:
                heapq.heappop(runtimes)
                continue
            group = self._next_group(runtime)
            if group is None:
                del self._grouped[key]
                continue
            heap = runtime.heaps[group]
            current_position = (group.key, heap[0][0])
            if len(runtimes) == 1 or position == current_position:
                return group.key, heap
            runtime.entry = (current_position, number, key)
            heapq.heapreplace(runtimes, runtime.entry)
        return None

    def _next_group(self, runtime: _GroupedRuntime) -> Group | None:
        """Return the group with the smallest rank that has a valid item, or None if there is none.

        The charges are brought up to date first, and empty groups are dropped on the way.
        """
        self._groups.advance(*runtime.key)
        while (group := runtime.groups.first()) is not None:
            if self._has_first(runtime.heaps[group]):
                return group
            del runtime.heaps[group]
            runtime.groups.remove(group)
        return None

    def _heap_of(self, profile: str, group: Group, order: Order) -> list[_Item]:
        """Return the heap of a group, creating it if necessary, for a new item with this order.

        The Runtime moves forward in the heap of Runtimes if that item gives it an earlier position.
        """
        key = (group.namespace, group.runtime)
        runtime = self._grouped.get(key)
        if runtime is None:
            runtime = _GroupedRuntime(key, profile)
            self._grouped[key] = runtime
        position = (group.key, order)
        if runtime.entry is None or position < runtime.entry[0]:
            runtime.entry = (position, self._number, key)
            heapq.heappush(self._runtime_heaps.setdefault(profile, []), runtime.entry)
        if group not in runtime.heaps:
            runtime.heaps[group] = []
            runtime.groups.put(group)
        return runtime.heaps[group]

    def _all_heaps(self) -> Iterator[list[_Item]]:
        yield from self._heaps.values()
        for runtime in self._grouped.values():
            yield from runtime.heaps.values()

    def drop_stale(self) -> None:
        """Drop the stale items from all heaps, and the groups and Runtimes that this leaves empty."""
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
                item for item in runtimes if item[2] in self._grouped and self._grouped[item[2]].entry is item
            ]
            heapq.heapify(runtimes)
        # A long queue is cleaned less often, so that the average cost of a push does not grow with it.
        self._next_cleanup = self._number + max(self.size, _CLEANED_EVERY)


def first_run(queued: Queued) -> RunEntry | None:
    """Return the Run that is tried for an item of the queue, or None for an empty class."""
    return queued if isinstance(queued, RunEntry) else queued.first()
