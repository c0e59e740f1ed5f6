"""The claimants of one namespace and urgency in the line of a limit (`seat_line.py`), in queue order.

Tests: `tests/engine/scheduling_queue/seats/test_seats.py`.
"""

import heapq
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

from kruntimes_core.engine.runs import RunEntry
from kruntimes_core.engine.scheduling_queue.groups import Groups
from kruntimes_core.engine.scheduling_queue.need_index import NeedIndex, NeedPredicate, least
from kruntimes_core.engine.scheduling_queue.run_heap import Queued, first_run
from kruntimes_core.engine.scheduling_queue.shares import Group
from kruntimes_core.model.need import Need


class Claimant(NamedTuple):
    """A class or a Run that waits in a line, with the Run that is tried for it."""

    target: Queued
    entry: RunEntry


class SeatRow:
    """An index that finds the first ready claimants without visiting the others.

    Changes are only recorded, and `refresh` applies them before a search.
    """

    __slots__ = ("_by_runtime", "_groups", "_indexed", "_moved", "needs")

    def __init__(self, groups: Groups) -> None:
        self._groups = groups
        self.needs: dict[Queued, Need] = {}
        """All claimants, with what they need of the limit."""
        self._by_runtime: dict[str, dict[Group | None, NeedIndex[Claimant]]] = {}
        self._indexed: dict[Queued, tuple[str, Group | None, Claimant]] = {}
        self._moved: dict[Queued, None] = {}

    def add(self, target: Queued, need: Need) -> None:
        """Add a claimant."""
        self.needs[target] = need
        self.moved(target)

    def remove(self, target: Queued) -> None:
        """Remove a claimant that `add` was given."""
        del self.needs[target]
        self._moved.pop(target, None)
        self._unindex(target)

    def moved(self, target: Queued) -> None:
        """Record that a claimant may get another first Run, or that Run another key or group."""
        self._unindex(target)
        self._moved[target] = None

    def refresh(self) -> Need | None:
        """Index the claimants that have moved. Return the least that any needs, or None if none has a Run."""
        for target in self._moved:
            # A class has no Run while its only one is being tried. The result renews its claim.
            if (entry := first_run(target)) is not None:
                claimant = Claimant(target, entry)
                group = self._groups.ranking(entry)
                by_group = self._by_runtime.setdefault(entry.run.runtime, {})
                by_group.setdefault(group, NeedIndex()).put(claimant, entry.order, self.needs[target])
                self._indexed[target] = (entry.run.runtime, group, claimant)
        self._moved = {}
        needs = [index.least for by_group in self._by_runtime.values() for index in by_group.values()]
        return least(needs) if needs else None

    def matching(
        self, namespace: str, accepts: NeedPredicate | None, beside: RunEntry | None = None
    ) -> Iterator[Claimant]:
        """Yield the claimants whose need passes `accepts`, in the order of a lane.

        beside: a further Run, which is yielded at its position as if it were a claimant.
        """
        searches: dict[str, list[Iterable[Claimant]]] = {
            runtime: [index.matching(accepts) for index in by_group.values()]
            for runtime, by_group in self._by_runtime.items()
        }
        if beside is not None:
            searches.setdefault(beside.run.runtime, []).append([Claimant(beside, beside)])
        for runtime in searches:
            self._groups.advance(namespace, runtime)
        # Charges count only within a Runtime.
        runtimes = [heapq.merge(*of_groups, key=self._in_runtime) for of_groups in searches.values()]
        return iter(heapq.merge(*runtimes, key=self._in_namespace))

    def _in_runtime(self, claimant: Claimant) -> tuple[Any, ...]:
        group = self._groups.ranking(claimant.entry)
        return group.rank if group else (), claimant.entry.order

    def _in_namespace(self, claimant: Claimant) -> tuple[Any, ...]:
        group = self._groups.ranking(claimant.entry)
        return group.key if group else 0, claimant.entry.order

    def _unindex(self, target: Queued) -> None:
        if target not in self._indexed:
            return
        runtime, group, claimant = self._indexed.pop(target)
        by_group = self._by_runtime[runtime]
        by_group[group].discard(claimant)
        if not by_group[group]:
            del by_group[group]
        if not by_group:
            del self._by_runtime[runtime]
