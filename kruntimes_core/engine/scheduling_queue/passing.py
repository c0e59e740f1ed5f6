"""Finds out whether the plugin that orders the queue keeps putting later Runs before a waiting Run.

A pace (`pace.py`) counts the placements of such Runs as progress, although they do not bring the waiting Run
any nearer to its start. So the last arrivals and placements are remembered for each Runtime, or for each
group if a plugin orders groups. Recording takes constant time, and keys are compared only when somebody asks.

Tests: `tests/explanation/test_later_runs_first.py`.
"""

from itertools import pairwise
from typing import NamedTuple

from kruntimes_core.engine.clock import EngineClock
from kruntimes_core.engine.runs import Order, RunEntry
from kruntimes_core.engine.scheduling_queue.pace import KEPT_PLACEMENTS, Pace
from kruntimes_core.model.bounded import MIB, BoundedCache

_FEWEST_PASSING = 5
_MOST_PASSING = 0.6
"""The fraction of the placements that later Runs may take. With a half, as when two tenants take turns, an
estimate is still right within a factor of two.
"""
_RECORD_BYTES = 512


class _Record(NamedTuple):
    """A Run that got its queue key, or that was placed."""

    arrival: int
    order: Order
    pending_since: int
    at: int
    """When it was recorded, in ticks."""
    pace_hash: int | None
    """The `key_hash` of the pace in which its placement counts, if there is one."""

    def passes(self, entry: RunEntry) -> bool:
        """Return whether this Run arrived after the given one, and sorts before it."""
        return self.arrival > entry.arrival and self.order < entry.order


_Records = BoundedCache[tuple[str, str, str | None], tuple[_Record, ...]]
"""The latest records by namespace, Runtime and group."""


class Passing:
    """The last arrivals and placements of Runs that have a queue key."""

    def __init__(self, clock: EngineClock) -> None:
        self._clock = clock
        self.clear()

    def clear(self) -> None:
        """Forget everything, because the keys of one plugin say nothing about those of another."""
        self._arrivals: _Records = BoundedCache(16 * MIB, KEPT_PLACEMENTS * _RECORD_BYTES)
        self._placements: _Records = BoundedCache(16 * MIB, KEPT_PLACEMENTS * _RECORD_BYTES)

    def arrived(self, entry: RunEntry, group: str | None) -> None:
        """Record a Run that has just got its queue key."""
        self._add(self._arrivals, entry, group, None)

    def placed(self, entry: RunEntry, group: str | None, pace: Pace | None) -> None:
        """Record the placement of a Run that competed with others, because it waited or delayed a hold."""
        self._add(self._placements, entry, group, pace.key_hash if pace else None)

    def _add(self, records: _Records, entry: RunEntry, group: str | None, pace_hash: int | None) -> None:
        key = (entry.run.namespace, entry.run.runtime, group)
        new = _Record(entry.arrival, entry.order, entry.pending_since, self._clock.now.ticks, pace_hash)
        earlier = records.get(key) or ()
        kept = (*earlier[1 - KEPT_PLACEMENTS :], new)
        records.keep(key, kept, len(kept) * _RECORD_BYTES)

    def is_passed(self, entry: RunEntry, group: str | None, pace: Pace, now: int) -> bool:
        """Return whether later Runs take most placements before a waiting Run, and more keep arriving.

        Runs of another pace count only if the Run's own queue stands still. While it moves, its pace already
        includes their effect.

        now: the time in ticks.
        """
        key = (entry.run.namespace, entry.run.runtime, group)
        stands_still = pace.since_last_placement(now) > 2 * max(pace.gaps, default=0)
        placed = [
            record
            for record in self._placements.get(key) or ()
            if record.at >= entry.pending_since and (stands_still or record.pace_hash == pace.key_hash)
        ]
        passed = [record for record in placed if record.passes(entry)]
        if len(passed) < _FEWEST_PASSING or len(passed) <= _MOST_PASSING * len(placed):
            return False
        coming = [record for record in self._arrivals.get(key) or () if record.passes(entry)]
        return _keep_arriving(sorted(record.pending_since for record in (*passed, *coming)), now)


def _keep_arriving(times: list[int], now: int) -> bool:
    """Return whether the last of these sorted times is more recent than twice their longest interval.

    That is so for a stream and for repeated bursts. A single burst soon stops counting, which is right
    because all its Runs are then counted as ahead.
    """
    return now - times[-1] < 2 * max(later - earlier for earlier, later in pairwise(times))
