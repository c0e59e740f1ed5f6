"""The line of the Runs that wait at one limit, and the state of its offer (`seats.py`).

The line is ordered by urgency, then by the *turns* of the namespaces, and within a namespace as its queue is.
The namespace that got a seat longest ago has the first turn.

A claimant is *ready* if the limit has capacity for it. The limit of an `admit` that reads a sum by itself is
unknown, so such a claimant is ready whenever the sum differs from the one that it was rejected for.
"""

from __future__ import annotations

import heapq
from bisect import bisect_left, insort
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Set
from dataclasses import dataclass
from itertools import islice
from math import inf
from typing import Any, NamedTuple

from kruntimes_core.engine.cache import Cache
from kruntimes_core.engine.runs import RunEntry
from kruntimes_core.engine.scheduling_queue.groups import Groups
from kruntimes_core.engine.scheduling_queue.kept_seats import KeptSeats
from kruntimes_core.engine.scheduling_queue.namespace_queue import Queued, first_run
from kruntimes_core.engine.scheduling_queue.queue_sort import urgency_of
from kruntimes_core.framework.runtime.admission import Demand, Seat, UsageReads


@dataclass(slots=True)
class SeatClaim:
    """What a class, or a Run that has left its class, claims of the limits."""

    namespace: str
    urgency: int
    arrival: int
    """That of its first Run."""
    reads: UsageReads
    waits_at: Seat | None
    """The limit that has stopped it, or None if it only keeps seats while it waits for a Pod."""
    has_left: bool
    """Whether it was admitted there, but has left the seat to another Run."""
    keeps: bool
    tries_in_vain: int = 0

    @property
    def seats(self) -> list[Seat]:
        """The limits in whose lines it is."""
        kept = self.reads.demands if self.keeps else ()
        return [seat for seat in dict.fromkeys([self.waits_at, *kept]) if seat is not None]


class _Need(NamedTuple):
    """All that decides whether a claimant is ready. Many claimants share one."""

    urgency: int
    demand: Demand | None
    rejected_for: frozenset[tuple[str, int]] | None
    """Without a demand, the sum for which it was rejected. It is None if it has left a seat."""


_Place = tuple[int, float, str]
"""The negated urgency, the turn and the name of a namespace."""


class SeatLine:
    """The claimants of one limit. Only `offer` changes what the others find."""

    def __init__(self, seat: Seat, cache: Cache, groups: Groups, paused: Set[str], kept: KeptSeats) -> None:
        self.seat = seat
        self.kept = kept
        self._cache = cache
        self._groups = groups
        self._paused = paused
        self._rows: dict[str, dict[int, dict[Queued, _Need]]] = {}
        """The claimants by namespace and urgency."""
        self._turns: dict[str, int] = {}
        self._places: list[_Place] = []
        """The place of each row, in order."""
        self._needs: Counter[_Need] = Counter()
        self._have_left: dict[Queued, Demand] = {}
        self._used = 0
        """What was used of the limit when the offer last began."""
        self._must_begin = True
        self._woken: dict[Queued, None] = {}
        """The claimants that the offer has woken last, and that have no new result yet."""
        self._step = 0
        """How many claimants the offer wakes next, or 0 if it is over."""

    @property
    def is_empty(self) -> bool:
        """Whether no Run waits at the limit or keeps its seats."""
        return not self._rows and not self.kept

    @property
    def has_offer(self) -> bool:
        """Whether the offer may wake further claimants."""
        return self._must_begin or self._step > 0

    # Claims

    def add(self, target: Queued, claim: SeatClaim, turn: int) -> None:
        """Add a claim that includes this limit. `turn` counts only if its namespace has no other here."""
        demand = claim.reads.demands.get(self.seat)
        if claim.keeps and demand is not None:
            self.kept.add(target, claim.namespace, claim.urgency, claim.arrival, demand)
        if claim.waits_at != self.seat:
            return
        seen = None if demand or claim.has_left else claim.reads[self.seat.sum]
        need = _Need(claim.urgency, demand, None if seen is None else frozenset(seen.items()))
        rows = self._rows.setdefault(claim.namespace, {})
        if claim.urgency not in rows:
            rows[claim.urgency] = {}
            turn = self._turns.setdefault(claim.namespace, turn)
            insort(self._places, (-claim.urgency, turn, claim.namespace))
        rows[claim.urgency][target] = need
        self._needs[need] += 1
        if claim.has_left:
            # What it has left to may be gone before the next offer.
            self._must_begin |= not self._step
            if demand is not None:
                self._have_left[target] = demand

    def remove(self, target: Queued, claim: SeatClaim) -> None:
        """Remove a claim that `add` was given."""
        self.kept.remove(target)
        if claim.waits_at != self.seat:
            return
        self._woken.pop(target, None)
        self._have_left.pop(target, None)
        rows = self._rows[claim.namespace]
        need = rows[claim.urgency].pop(target)
        self._needs[need] -= 1
        if not self._needs[need]:
            del self._needs[need]
        if not rows[claim.urgency]:
            del rows[claim.urgency]
            self._remove_place(claim.urgency, claim.namespace)
        if not rows:
            del self._rows[claim.namespace], self._turns[claim.namespace]

    def taken(self, entry: RunEntry, turn: int) -> None:
        """Record that a Run has got a seat, so that its namespace has this later turn."""
        self.kept.started(entry.arrival)
        namespace = entry.run.namespace
        for urgency in self._rows.get(namespace, ()):
            self._remove_place(urgency, namespace)
            insort(self._places, (-urgency, turn, namespace))
        if namespace in self._rows:
            self._turns[namespace] = turn

    def _remove_place(self, urgency: int, namespace: str) -> None:
        del self._places[bisect_left(self._places, (-urgency, self._turns[namespace], namespace))]

    # The offer

    def restart(self) -> None:
        """Let the offer begin again with the first claimant."""
        self._must_begin = True

    def offer(self) -> list[Queued]:
        """Return the claimants to wake now. There are none while the former ones are still to be tried."""
        used = self._used_now()
        outdated = []
        has_other_keeper = self.kept.review(used)
        if self._must_begin or has_other_keeper:
            if used > self._used:
                # The seat that these have left is gone, so `SeatHeld` is no longer their reason.
                outdated = [one for one, (amount, limit) in self._have_left.items() if used + amount > limit]
            self._used = used
            self._must_begin = False
            self._woken = {}
            self._step = 1
        if self._woken or not self._step:
            return outdated
        self._woken = dict.fromkeys(islice(self._ready_in_order(), self._step))
        self._step = 2 * len(self._woken)
        return [*outdated, *self._woken]

    # The order

    def keeper_before(self, urgency: int, amount: int) -> RunEntry | None:
        """Return the more urgent Run that keeps the seats which a Run would take, or None."""
        keeper = self.kept.keeping_out(urgency, self._used_now() + amount)
        return first_run(keeper) if keeper is not None else None

    def claimant_before(self, entry: RunEntry, turn: int | None, only_more_urgent: bool) -> RunEntry | None:
        """Return a ready claimant that is ahead of a Run, or None.

        turn: that of its namespace, or None if that is new.
        """
        namespace = entry.run.namespace
        urgency = urgency_of(entry.order)
        own_turn = self._turns.get(namespace, inf if turn is None else turn)
        own_place = (-urgency, -inf if only_more_urgent else own_turn, namespace)
        for place, ready in self._ready_rows(last=own_place):
            runs = [other for other in ready.values() if other is not entry]
            if place == own_place:
                runs = list(islice(self._in_queue_order([entry, *runs]), 1))
            if runs and runs[0] is not entry:
                return runs[0]
        return None

    def in_order(self) -> Iterator[Queued]:
        """Yield all claimants in their order, whether they are ready or not."""
        for level, _, namespace in self._places:
            yield from self._sorted(_with_runs(self._rows[namespace][-level]))

    def _ready_in_order(self) -> Iterator[Queued]:
        for _, ready in self._ready_rows():
            yield from self._sorted(ready)

    def _ready_rows(self, last: _Place | None = None) -> Iterator[tuple[_Place, dict[Queued, RunEntry]]]:
        """Yield the ready claimants of each row in order, with their first Runs, up to the place `last`."""
        amounts = self._sum()
        needs = {need for need in self._needs if self._is_ready(need, amounts)}
        levels = {-need.urgency for need in needs}
        for level in sorted(levels):
            first = bisect_left(self._places, (level,))
            for place in islice(self._places, first, bisect_left(self._places, (level + 1,))):
                if last is not None and place > last:
                    return
                namespace = place[-1]
                row = self._rows[namespace][-level] if namespace not in self._paused else {}
                if ready := _with_runs(target for target, need in row.items() if need in needs):
                    yield place, ready

    def _is_ready(self, need: _Need, amounts: Mapping[str, int]) -> bool:
        if need.demand is None:
            return need.rejected_for != frozenset(amounts.items())
        with_it = amounts.get(self.seat.resource, 0) + need.demand.amount
        return with_it <= need.demand.limit and self.kept.keeping_out(need.urgency, with_it) is None

    def _sorted(self, claimants: Mapping[Queued, RunEntry]) -> Iterator[Queued]:
        targets = {entry: target for target, entry in claimants.items()}
        return (targets[entry] for entry in self._in_queue_order(targets))

    def _in_queue_order(self, entries: Iterable[RunEntry]) -> Iterator[RunEntry]:
        """Order Runs of one namespace as `NamespaceQueue` does, where charges count only within a Runtime."""

        def in_runtime(entry: RunEntry) -> tuple[Any, ...]:
            group = self._groups.ranking(entry)
            return group.rank if group else (), entry.order

        def in_namespace(entry: RunEntry) -> tuple[Any, ...]:
            group = self._groups.ranking(entry)
            return group.key if group else 0, entry.order

        by_runtime: dict[tuple[str, str], list[RunEntry]] = {}
        for entry in entries:
            by_runtime.setdefault((entry.run.namespace, entry.run.runtime), []).append(entry)
        for runtime, row in by_runtime.items():
            self._groups.advance(*runtime)
            row.sort(key=in_runtime)
        return heapq.merge(*by_runtime.values(), key=in_namespace)

    def _used_now(self) -> int:
        return self._sum().get(self.seat.resource, 0) if self.seat.resource else 0

    def _sum(self) -> Mapping[str, int]:
        namespace, label, value, _ = self.seat
        usage = self._cache.cluster_usage() if namespace is None else self._cache.usage(namespace)
        return usage.of(label, value)


def _with_runs(targets: Iterable[Queued]) -> dict[Queued, RunEntry]:
    """Return the first Run of each claimant. A class has none while its only Run is being tried."""
    return {target: entry for target in targets if (entry := first_run(target)) is not None}
