"""A set of groups of one Runtime that stays ordered by rank, although ranks change with time.

Tests: `tests/engine/scheduling_queue/holds_and_shares/test_charges.py`.
"""

import heapq
from collections.abc import Iterator
from operator import attrgetter

from kruntimes_core.engine.scheduling_queue.need_index import NOTHING, NeedIndex, NeedPredicate
from kruntimes_core.engine.scheduling_queue.shares import Group
from kruntimes_core.model.need import Need

_rank = attrgetter("rank")


class GroupOrder:
    """Groups in the order of their ranks, each with the least that any of its waiting Runs needs.

    Only a group with active Runs has a rank that changes with time, and there are no more such groups than
    slots. These groups are therefore sorted for each search, while all others stay in a sorted index.
    """

    __slots__ = ("_moving", "_needs", "_resting")

    def __init__(self) -> None:
        self._needs: dict[Group, Need] = {}
        self._moving: dict[Group, None] = {}
        self._resting: NeedIndex[Group] = NeedIndex()

    def put(self, group: Group, need: Need = NOTHING) -> None:
        """Add a group, or update its position and its need."""
        self._needs[group] = need
        if group.cost:
            self._resting.discard(group)
            self._moving[group] = None
        else:
            self._moving.pop(group, None)
            self._resting.put(group, group.rank, need)

    def rerank(self, group: Group) -> bool:
        """Move a group to the position of its current rank. Return False if the group is not in this set."""
        need = self._needs.get(group)
        if need is not None:
            self.put(group, need)
        return need is not None

    def remove(self, group: Group) -> None:
        """Remove a group, which must be in this set."""
        del self._needs[group]
        self._moving.pop(group, None)
        self._resting.discard(group)

    def first(self) -> Group | None:
        """Return the group with the smallest rank, or None if there are no groups."""
        resting = next(self._resting.matching(), None)
        return min([*self._moving, resting] if resting else self._moving, key=_rank, default=None)

    def matching(self, accepts: NeedPredicate) -> Iterator[Group]:
        """Return an iterator over the groups whose need passes `accepts`, in the order of their ranks."""
        moving = (group for group in sorted(self._moving, key=_rank) if accepts(self._needs[group]))
        return heapq.merge(moving, self._resting.matching(accepts), key=_rank)
