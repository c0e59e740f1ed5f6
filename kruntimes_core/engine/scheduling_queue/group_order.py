"""Some groups of one Runtime in the order of their ranks, although ranks move with time."""

from __future__ import annotations

import heapq
from collections.abc import Iterator
from operator import attrgetter

from kruntimes_core.engine.scheduling_queue.need_index import NOTHING, Need, NeedIndex, Wanted
from kruntimes_core.engine.scheduling_queue.shares import Group

_rank = attrgetter("rank")


class GroupOrder:
    """Only the rank of a group with active Runs moves, and there are no more such groups than slots.

    So these are sorted at each search, and all other groups stay in an index.
    """

    __slots__ = ("_moving", "_needs", "_resting")

    def __init__(self) -> None:
        self._needs: dict[Group, Need] = {}
        self._moving: dict[Group, None] = {}
        self._resting: NeedIndex[Group] = NeedIndex()

    def put(self, group: Group, need: Need = NOTHING) -> None:
        """Add a group, or give it another need: the least that any of its waiting Runs needs."""
        self._needs[group] = need
        if group.cost:
            self._resting.discard(group)
            self._moving[group] = None
        else:
            self._moving.pop(group, None)
            self._resting.put(group, group.rank, need)

    def rerank(self, group: Group) -> bool:
        """Move a group to the place of its present rank. Returns whether the group is here."""
        need = self._needs.get(group)
        if need is not None:
            self.put(group, need)
        return need is not None

    def remove(self, group: Group) -> None:
        """Take a group out."""
        del self._needs[group]
        self._moving.pop(group, None)
        self._resting.discard(group)

    def first(self) -> Group | None:
        """The group with the smallest rank."""
        resting = next(self._resting.matching(), None)
        return min([*self._moving, resting] if resting else self._moving, key=_rank, default=None)

    def matching(self, wanted: Wanted) -> Iterator[Group]:
        """The groups whose need is wanted, in order."""
        moving = (group for group in sorted(self._moving, key=_rank) if wanted(self._needs[group]))
        return heapq.merge(moving, self._resting.matching(wanted), key=_rank)
