"""The Runs of one Runtime that can be tried now, and its woken classes, in the order of the queue.

Tests: `tests/engine/scheduling_queue/test_stale_entries.py`.
"""

import heapq
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from kruntimes_core.engine.runs import Order, RunEntry
from kruntimes_core.engine.scheduling_queue.equivalence_class import EquivalenceClass
from kruntimes_core.engine.scheduling_queue.group_order import GroupOrder
from kruntimes_core.engine.scheduling_queue.groups import Groups
from kruntimes_core.engine.scheduling_queue.shares import Group

_CLEANED_EVERY = 1024

Queued = RunEntry | EquivalenceClass
_Item = tuple[Order, int, Queued, int]
"""(order, serial number, target, token). The unique number keeps the heap from comparing targets."""


class Head(NamedTuple):
    """The next Run or class of a Runtime, and the group whose rank has put it there, if any."""

    group: Group | None
    order: Order
    queued: Queued


class RunHeap:
    """A priority queue of Runs and classes, in which a class has the position of its first Run.

    Nothing is removed from the middle of a heap. Instead, an item becomes *stale* when the token of its Run
    or class changes, and it is dropped when it reaches the top.

    With groups, each group has a heap, and the next item is the first of the group with the smallest rank.
    Only urgent Runs have no group then, and they go first.
    """

    __slots__ = ("_by_rank", "_groups", "_heaps", "_next_cleanup", "_number", "_runtime", "size")

    def __init__(self, groups: Groups, namespace: str, runtime: str) -> None:
        self._groups = groups
        self._runtime = (namespace, runtime)
        self._heaps: dict[Group | None, list[_Item]] = {None: []}
        self._by_rank: GroupOrder | None = None
        """The groups in `_heaps`, once there have been any."""
        self.size = 0
        """The number of items, including the stale ones."""
        self._number = 0
        self._next_cleanup = _CLEANED_EVERY

    def insert(self, group: Group | None, order: Order, target: Queued) -> None:
        """Add an item for a Run or class, which is valid until the token of that target changes."""
        self._number += 1
        self.size += 1
        heapq.heappush(self._heap_of(group), (order, self._number, target, target.token))
        if self._number >= self._next_cleanup:
            self.drop_stale()

    def extend(self, group: Group | None, runs: Sequence[tuple[Order, RunEntry]]) -> None:
        """Add an item for each of these Runs, with its order. `drop_stale` must then sort and count them."""
        numbered = enumerate(runs, self._number + 1)
        self._heap_of(group).extend([(order, number, run, run.token) for number, (order, run) in numbered])
        self._number += len(runs)

    def copy(self) -> RunHeap:
        """Return a new queue with the same items. The heaps are copied, so nothing is sorted."""
        copy = RunHeap(self._groups, *self._runtime)
        copy.size = self.size
        copy._number = self._number
        copy._next_cleanup = self._next_cleanup
        for group, heap in self._heaps.items():
            copy._heap_of(group).extend(heap)
        return copy

    def rerank(self, group: Group) -> None:
        """Move a group to the position of its new rank, if it has items."""
        if self._by_rank is not None:
            self._by_rank.rerank(group)

    def head(self) -> Head | None:
        """Return the next Run or class without removing it, or None. Drop empty groups on the way."""
        group = None
        while not self._has_first(self._heaps[group]):
            if self._by_rank is None:
                return None
            if group is None:
                self._groups.advance(*self._runtime)
            else:
                self._drop(group, self._by_rank)
            group = self._by_rank.first()
            if group is None:
                return None
        order, _, target, _ = self._heaps[group][0]
        return Head(group, order, target)

    def pop(self) -> Queued | None:
        """Remove and return the next Run or class, or None."""
        head = self.head()
        if head is None:
            return None
        heapq.heappop(self._heaps[head.group])
        self.size -= 1
        return head.queued

    def __iter__(self) -> Iterator[Queued]:
        """Yield the Runs and classes of all items that are not stale, in no particular order."""
        for heap in self._heaps.values():
            yield from (target for _, _, target, token in heap if token == target.token)

    def drop_stale(self) -> None:
        """Drop the stale items from all heaps, and the groups that this leaves empty."""
        for group, heap in list(self._heaps.items()):
            heap[:] = [item for item in heap if item[3] == item[2].token]
            heapq.heapify(heap)
            if not heap and group is not None and self._by_rank is not None:
                self._drop(group, self._by_rank)
        self.size = sum(map(len, self._heaps.values()))
        # A long queue is cleaned less often, so that the average cost of a push does not grow with it.
        self._next_cleanup = self._number + max(self.size, _CLEANED_EVERY)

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
            self.size -= 1
        return False

    def _heap_of(self, group: Group | None) -> list[_Item]:
        """Return the heap of a group, and create it if necessary."""
        if group is not None and group not in self._heaps:
            self._heaps[group] = []
            self._by_rank = self._by_rank or GroupOrder()
            self._by_rank.put(group)
        return self._heaps[group]

    def _drop(self, group: Group, by_rank: GroupOrder) -> None:
        del self._heaps[group]
        by_rank.remove(group)


def first_run(queued: Queued) -> RunEntry | None:
    """Return the Run that is tried for an item of the queue, or None for an empty class."""
    return queued if isinstance(queued, RunEntry) else queued.first()
