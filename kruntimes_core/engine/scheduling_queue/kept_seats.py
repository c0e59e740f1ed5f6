"""The first urgent claimant of a limit, the *keeper*, keeps what it requests from less urgent Runs.

Otherwise small Runs would take each seat that becomes free, and an urgent Run that needs many would starve.
But the Runs that have the seats may never end, or may wait for a Run that is kept out, as a parent waits for
its child. So the keeper *gives up* if the usage reaches no new low within its *patience*. Those Runs then
count as *staying* until one of them ends, and no Run keeps seats that does not fit beside them. The patience
doubles each time, so that it outgrows any gap between two ends.

Tests: `tests/engine/scheduling_queue/seats/test_urgent_runs.py`.
"""

from bisect import bisect_left, insort
from collections.abc import Callable, Set
from itertools import count
from typing import NamedTuple

from kruntimes_core.engine.cache import Cache, RunKey
from kruntimes_core.engine.clock import SECOND, EngineClock, Timers
from kruntimes_core.engine.scheduling_queue.run_heap import Queued, first_run
from kruntimes_core.framework.runtime.admission import Demand, Seat

_FIRST_PATIENCE = 600 * SECOND


class _Keeper(NamedTuple):
    negated_urgency: int
    arrival: int
    """It identifies the Run, which is sometimes in a class and sometimes by itself."""
    number: int
    """A unique number, so that no further field is ever compared."""
    namespace: str
    demand: Demand
    target: Queued


class _Wait(NamedTuple):
    lowest: int
    """The least that was used of the limit since the Run began to keep seats."""
    gives_up_at: int


_KeptFor = tuple[int, int, Demand]
"""The negated urgency, the arrival and the demand of a keeper."""


class KeptSeats:
    """The urgent Runs that would keep the seats of one limit. It is false if there are none."""

    def __init__(
        self,
        seat: Seat,
        cache: Cache,
        suspended: Set[str],
        clock: EngineClock,
        timers: Timers,
        patience_ended: Callable[[], None],
    ) -> None:
        """patience_ended: called when `review` is due although nothing has changed."""
        self._seat = seat
        self._cache = cache
        self._suspended = suspended
        self._clock = clock
        self._timers = timers
        self._patience_ended = patience_ended
        self._keepers: dict[Queued, _Keeper] = {}
        self._in_order: list[_Keeper] = []
        self._numbers = count()
        self._kept_for: _KeptFor | None = None
        """The keeper at the latest review."""
        self._waits: dict[_KeptFor, _Wait] = {}
        """Its wait, and those of the keepers that it has displaced, whose patience goes on meanwhile."""
        self._used = 0
        self._patience = _FIRST_PATIENCE
        self._gives_up_at: int | None = None
        self._staying: list[RunKey] = []
        self._staying_amount = 0
        self._given_up: set[int] = set()
        """The arrivals of the keepers that have given up since a staying Run last ended."""
        self._ever_given_up: set[int] = set()

    def __bool__(self) -> bool:
        return bool(self._keepers)

    def add(self, target: Queued, namespace: str, urgency: int, arrival: int, demand: Demand) -> None:
        """Let a class or a Run keep seats when it is the first to do so."""
        keeper = _Keeper(-urgency, arrival, next(self._numbers), namespace, demand, target)
        self._keepers[target] = keeper
        insort(self._in_order, keeper)

    def remove(self, target: Queued) -> None:
        """Undo `add`, if that was called."""
        keeper = self._keepers.pop(target, None)
        if keeper is not None:
            del self._in_order[bisect_left(self._in_order, keeper[:3])]

    def started(self, arrival: int) -> None:
        """Record that a Run got a seat. If it has given up before, the patience is the first again."""
        if arrival in self._ever_given_up:
            self._patience = _FIRST_PATIENCE
            self._ever_given_up.clear()

    def close(self) -> None:
        """End the timer, because the line is dropped."""
        self._gives_up_at = None

    def keeping_out(self, urgency: int, used_with_it: int) -> Queued | None:
        """Return the keeper if it keeps out a Run of this urgency, with which so much would be used."""
        keeper = self._first()
        if keeper is None or urgency >= -keeper.negated_urgency:
            return None
        return keeper.target if used_with_it + keeper.demand.amount > keeper.demand.limit else None

    def spare(self) -> tuple[int, int]:
        """Return the keeper's urgency, and how much the less urgent Runs may use. Without one, both are 0."""
        keeper = self._first()
        if keeper is None:
            return 0, 0
        return -keeper.negated_urgency, keeper.demand.limit - keeper.demand.amount

    def review(self, used: int) -> bool:
        """Follow the usage and the time. Return whether seats are kept for another Run than before."""
        former = self._kept_for
        if self._given_up and self._one_has_ended(used):
            self._given_up.clear()
            self._staying = []
            self._staying_amount = 0
        self._used = used
        while (keeper := self._first()) is not None and not self._has_patience(keeper, used):
            self._give_up(keeper)
        if keeper is None:
            self._kept_for = None
            self._waits = {}
            self._gives_up_at = None
        return self._kept_for != former

    def _first(self) -> _Keeper | None:
        for keeper in self._in_order:
            fits = self._staying_amount + keeper.demand.amount <= keeper.demand.limit
            may_keep = (
                fits and keeper.arrival not in self._given_up and keeper.namespace not in self._suspended
            )
            if may_keep and first_run(keeper.target) is not None:
                return keeper
        return None

    def _has_patience(self, keeper: _Keeper, used: int) -> bool:
        """Return whether the keeper goes on. A new keeper, or a new low, begins a new patience."""
        now = self._clock.now.ticks
        kept_for = (keeper.negated_urgency, keeper.arrival, keeper.demand)
        anew = _Wait(used, now + self._patience)
        # Those that were ahead of this keeper have started, have given up or are gone.
        behind = {other: wait for other, wait in self._waits.items() if other >= kept_for}
        self._waits = {other: anew if used < wait.lowest else wait for other, wait in behind.items()}
        self._kept_for = kept_for
        at = self._waits.setdefault(kept_for, anew).gives_up_at
        if now < at and at != self._gives_up_at:
            self._timers.at(at, lambda: self._gives_up_at == at, self._patience_ended)
        self._gives_up_at = at
        return now < at

    def _give_up(self, keeper: _Keeper) -> None:
        namespace, label, value, resource = self._seat
        self._staying = [
            key
            for key, one in self._cache.allocations_by_run().items()
            if namespace in (None, one.namespace)
            and one.labels.get(label, "") == value
            and resource in one.request
        ]
        self._staying_amount = self._used
        self._given_up.add(keeper.arrival)
        self._ever_given_up.add(keeper.arrival)
        self._patience *= 2

    def _one_has_ended(self, used: int) -> bool:
        """Return whether a staying Run has ended. If none had a seat, the end of any Run counts."""
        if not self._staying:
            return used < self._used
        allocations = self._cache.allocations_by_run()
        return not all(key in allocations for key in self._staying)
