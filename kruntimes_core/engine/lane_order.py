"""Finds the first lane by an order of the arbiter, without visiting the lanes that have not changed."""

import heapq
from collections.abc import Callable, Collection, Sequence
from itertools import count
from typing import Any

from kruntimes_core.engine.scheduling_queue import Lane

Position = tuple[float, Any]
"""The key of a group, which counts only within one order, and a value that counts between orders too."""


class _Ranking[T]:
    """Members by their positions. Of equal ones, that which got its position earlier is first.

    A position is computed again after its member was entered in `changed`, and when it reaches the top. So a
    position may grow unnoticed, but whoever makes it smaller must enter the member.
    """

    def __init__(self) -> None:
        self.changed: dict[T, None] = {}
        self._heap: list[tuple[Position, int, T]] = []
        self._valid: dict[T, tuple[Position, int, T]] = {}
        """The only valid entry of each member in `_heap`."""
        self._numbers = count()

    def first(self, position_of: Callable[[T], Position | None]) -> tuple[Position, T] | None:
        """Return the smallest position with its member, or None. A member without a position is left out."""
        checked = self.changed
        self.changed = {}
        for member in checked:
            self._place(member, position_of(member))
        while self._heap:
            entry = self._heap[0]
            position, _, member = entry
            if self._valid.get(member) is not entry:
                heapq.heappop(self._heap)
            elif member in checked:
                return position, member
            else:
                checked[member] = None
                self._place(member, position_of(member))
        return None

    def _place(self, member: T, position: Position | None) -> None:
        entry = self._valid.pop(member, None)
        if position is None:
            return
        if entry is None or entry[0] != position:
            entry = (position, next(self._numbers), member)
            heapq.heappush(self._heap, entry)
        self._valid[member] = entry


class LaneOrder:
    """An order of the namespaces, and within each an order of its lanes, for one kind of work."""

    def __init__(
        self,
        lanes: Collection[Lane],
        position_of_lane: Callable[[Lane], Position | None],
        position_of_namespace: Callable[[Lane, Position], Position],
    ) -> None:
        """Create the order of a live view of all lanes.

        position_of_lane: returns None if the lane has no work of this kind.
        position_of_namespace: gets the first lane of a namespace, and its position.
        """
        self._all = lanes
        self._position_of_lane = position_of_lane
        self._position_of_namespace = position_of_namespace
        self._changed = dict.fromkeys(lanes)
        self._namespaces: _Ranking[str] = _Ranking()
        self._lanes: dict[str, _Ranking[Lane]] = {}

    def note(self, changed: dict[Lane, None]) -> None:
        """Record that the positions of these lanes may have become smaller."""
        self._changed.update(changed)
        if len(self._changed) > 2 * len(self._all):  # an order that is not asked must not keep dropped lanes
            self._changed = dict.fromkeys(self._all)

    def first_namespace(self) -> tuple[Position, str] | None:
        """Return the first namespace that has work, after its position."""
        for lane in self._changed:
            if lane.namespace not in self._lanes:
                self._lanes[lane.namespace] = _Ranking()
            self._lanes[lane.namespace].changed[lane] = None
            self._namespaces.changed[lane.namespace] = None
        self._changed = {}
        return self._namespaces.first(self._position)

    def first_lane(self, namespace: str) -> tuple[Position, Lane] | None:
        """Return the first lane of a namespace, after its position. Call `first_namespace` before this."""
        lanes = self._lanes.get(namespace)
        return lanes.first(self._position_of_lane) if lanes is not None else None

    def _position(self, namespace: str) -> Position | None:
        first = self.first_lane(namespace)
        if first is None:
            del self._lanes[namespace]
            return None
        position, lane = first
        return self._position_of_namespace(lane, position)


def first_of_all(orders: Sequence[LaneOrder]) -> Lane | None:
    """Return the first lane of the first namespace in any of these orders, or None if none has work."""
    namespace = _least([order.first_namespace() for order in orders])
    if namespace is None:
        return None
    return _least([order.first_lane(namespace) for order in orders])


def _least[T](firsts: list[tuple[Position, T] | None]) -> T | None:
    found = [first for first in firsts if first is not None]
    return min(found, key=lambda first: first[0][1])[1] if found else None
