"""How long the most recently ended Runs of each Runtime took."""

from bisect import bisect_right
from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import NamedTuple

from kruntimes_core.model.bounded import KIB, MIB, BoundedCache

KEPT_DURATIONS = 200
_RUNTIME_BYTES = 16 * KIB


class _Recent(NamedTuple):
    ends: tuple[float, ...] = ()
    """The end times as ascending timestamps, kept because Runs are not listed in that order."""
    seconds: tuple[float, ...] = ()


_NO_DURATIONS = _Recent()


class RecentDurations:
    """The latest 200 durations of each Runtime. The cache is bounded, because Runtimes come and go."""

    def __init__(self) -> None:
        self._recent: BoundedCache[tuple[str, str], _Recent] = BoundedCache(32 * MIB, _RUNTIME_BYTES)

    def of(self, namespace: str, runtime: str) -> Sequence[float]:
        """Return a Runtime's recent durations in seconds, in the order in which the Runs ended."""
        return (self._recent.get((namespace, runtime)) or _NO_DURATIONS).seconds

    def all(self) -> dict[tuple[str, str], Sequence[float]]:
        """Return the recent durations of every Runtime, by its namespace and name."""
        return {runtime: recent.seconds for runtime, recent in self._recent.items()}

    def add(self, namespace: str, runtime: str, started: datetime, ended: datetime) -> None:
        """Record the duration of a Run that has ended, and keep only those of the 200 Runs that ended last.

        A Run that ended before it started is ignored, because its times come from a wrong clock.
        """
        if ended < started:
            return
        ends, seconds = self._recent.get((namespace, runtime)) or _NO_DURATIONS
        end = ended.timestamp()
        index = bisect_right(ends, end)
        ends = (*ends[:index], end, *ends[index:])
        seconds = (*seconds[:index], (ended - started).total_seconds(), *seconds[index:])
        self._keep(namespace, runtime, ends, seconds)

    def restore(self, namespace: str, runtime: str, seconds: Iterable[float]) -> None:
        """Replace the durations of a Runtime with the last 200 of these, which come from a state dump."""
        restored = tuple(seconds)
        self._keep(namespace, runtime, (0.0,) * len(restored), restored)

    def _keep(
        self, namespace: str, runtime: str, ends: tuple[float, ...], seconds: tuple[float, ...]
    ) -> None:
        recent = _Recent(ends[-KEPT_DURATIONS:], seconds[-KEPT_DURATIONS:])
        self._recent.keep((namespace, runtime), recent, _RUNTIME_BYTES)
