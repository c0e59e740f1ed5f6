"""The equivalence classes of one Runtime in the order of the queue."""

from __future__ import annotations

import heapq
from collections.abc import Container, Iterator
from operator import is_
from typing import NamedTuple

from kruntimes_core.engine.runs import Order, RunEntry
from kruntimes_core.engine.scheduling_queue.equivalence_class import EquivalenceClass, WakesAt
from kruntimes_core.engine.scheduling_queue.group_order import GroupOrder
from kruntimes_core.engine.scheduling_queue.groups import Groups
from kruntimes_core.engine.scheduling_queue.need_index import Need, NeedIndex, Wanted
from kruntimes_core.engine.scheduling_queue.shares import Group


class _Place(NamedTuple):
    group: Group | None
    order: Order
    need: Need


class WaitingClasses:
    """Finds the classes whose Runs could use some capacity: by group, and within a group by their first Runs.

    A class that no Pod can help, because `admit` rejects it, is left out. Moves are noted as they happen and
    applied by `refresh`, so a class moves once however many Runs joined or left it.
    """

    def __init__(self, groups: Groups) -> None:
        self._groups = groups
        self.version = 0
        """Grows when the order changes. A search must then begin again."""
        self._by_group: dict[Group | None, NeedIndex[EquivalenceClass]] = {}
        self._group_order = GroupOrder()
        self._places: dict[EquivalenceClass, _Place] = {}
        self._moved: dict[EquivalenceClass, None] = {}

    def moved(self, waiting: EquivalenceClass) -> None:
        """A class may have another first Run."""
        self._moved[waiting] = None

    def remove(self, waiting: EquivalenceClass) -> None:
        """A class does not exist any more."""
        self._moved.pop(waiting, None)
        self._move(waiting, None)

    def rerank(self, group: Group) -> None:
        """The rank of a group has changed."""
        if self._group_order.rerank(group):
            self.version += 1

    def refresh(self) -> None:
        """Apply the moves."""
        moved, self._moved = self._moved, {}
        for waiting in moved:
            first = waiting.first() if waiting.wakes_at is not WakesAt.POD_ITSELF else None
            self._move(waiting, _Place(self._groups.of(first), first.order, waiting.need) if first else None)

    def matching(self, wanted: Wanted) -> Iterator[EquivalenceClass]:
        """The classes whose need is wanted, in the order of the queue."""
        for group in self._matching_groups(wanted):
            yield from self._by_group[group].matching(wanted)

    def candidates(
        self, wanted: Wanted, changes: int, barred: Container[RunEntry]
    ) -> Iterator[EquivalenceClass | RunEntry]:
        """For each untried class, its first Run whose need is wanted, in the order of the queue.

        The class stands for its first Run. barred: Runs to leave out. changes: see
        `EquivalenceClass.tried_at`.
        """
        for group in self._matching_groups(wanted):
            later: list[tuple[Order, int, RunEntry]] = []
            for waiting in self._by_group[group].matching(wanted):
                while later and later[0][0] < self._places[waiting].order:
                    yield heapq.heappop(later)[-1]
                if not waiting.is_untried(changes):
                    continue
                entry = waiting.first_wanted(wanted, barred)
                if entry is None:
                    self.moved(waiting)  # its need may have grown
                elif entry is waiting.first():
                    yield waiting
                else:
                    heapq.heappush(later, (entry.order, entry.arrival, entry))
            yield from (entry for *_, entry in sorted(later))

    def before(self, group: Group | None, order: Order, wanted: Wanted) -> Iterator[EquivalenceClass]:
        """The same for the classes of one group that are before this place."""
        for waiting in self._by_group[group].matching(wanted) if group in self._by_group else ():
            if not self._places[waiting].order < order:
                return
            yield waiting

    def _matching_groups(self, wanted: Wanted) -> Iterator[Group | None]:
        return iter([None]) if None in self._by_group else self._group_order.matching(wanted)

    def _move(self, waiting: EquivalenceClass, place: _Place | None) -> None:
        former = self._places.get(waiting)
        if place is former or (place and former and all(map(is_, place, former))):
            return
        self.version += 1
        if former is not None and (place is None or place.group is not former.group):
            del self._places[waiting]
            self._by_group[former.group].discard(waiting)
            self._update(former.group)
        if place is not None:
            self._places[waiting] = place
            classes = self._by_group.get(place.group) or self._by_group.setdefault(place.group, NeedIndex())
            classes.put(waiting, place.order, place.need)
            if former is None or former.group is not place.group or former.need is not place.need:
                self._update(place.group)

    def _update(self, group: Group | None) -> None:
        """A group has one class more or fewer, or one with another need."""
        classes = self._by_group[group]
        if not classes:
            del self._by_group[group]
        if group is not None and classes:
            self._group_order.put(group, classes.least)
        elif group is not None:
            self._group_order.remove(group)
