"""A trace that has been read, whatever its format."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from datetime import timedelta
from math import isnan, nan
from operator import itemgetter
from typing import NamedTuple

from kruntimes_core.engine.clock import SECOND
from kruntimes_core.model.messages import InputError
from kruntimes_core.simulation.workload import Arrival, Pool

NO_DURATION = nan
"""The duration of a row that gives none."""


class FirstArrival(NamedTuple):
    """When the first Run of a trace really arrived."""

    since_epoch: timedelta
    """The time since 1970 began in UTC. Unlike a `datetime`, this can express whatever a file says."""
    assumptions: tuple[str, ...] = ()
    """What the file leaves open about this time, in words for the user."""


class Trace:
    """The Runs of one file."""

    def __init__(
        self,
        rows: Iterable[Arrival],
        notes: Sequence[str],
        missing: str | None = None,
        first_arrival: FirstArrival | None = None,
        doubtful_arrivals: str | None = None,
    ) -> None:
        """Create a trace, and sort its Runs by arrival.

        rows: the Runs in the order of the file.
        missing: the error message about the rows with `NO_DURATION`, if there are any.
        """
        self.first_arrival = first_arrival
        """When its first Run arrived, or None if the file has only relative times."""
        self.doubtful_arrivals = doubtful_arrivals
        """Why its arrivals may be misread, and what to do about it. None if there is no such doubt."""
        self._rows = sorted(rows, key=itemgetter(0))
        self._missing = missing
        self.notes = notes
        """What was ignored or assumed, for standard error."""
        self.pools: Sequence[Pool] = sorted({(r.template.namespace, r.template.runtime) for r in self._rows})

    @property
    def has_durations(self) -> bool:
        """Whether every row has a duration."""
        return self._missing is None

    def arrivals(self, duration: Callable[[], float] | None) -> list[Arrival]:
        """Return the Runs in order of time, starting at 0. Equal times keep the order of the file.

        duration: called for each row that has no duration.
        Raises: `InputError` if there is such a row and `duration` is None.
        """
        if self._missing is None:
            return list(self._rows)
        if duration is None:
            raise InputError(self._missing)
        return [Arrival(row.at, duration(), *row[2:]) if isnan(row.duration) else row for row in self._rows]


def from_zero(times: Sequence[float]) -> Sequence[float]:
    """Shift the times so that the earliest is 0. Rounding to ticks removes the noise of the subtraction."""
    first = min(times)
    if first == 0:
        return times
    return [round((time - first) * SECOND) / SECOND for time in times]
