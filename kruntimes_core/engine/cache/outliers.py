"""Finds the Pods of a Runtime that fail far more Runs than its other Pods.

The reason of a failure does not say whether the Pod or the Run is at fault, so the Pods are compared. A Pod's
*streak* is the number of Runs in a row that have failed on it at once. The half of the Pods with the shortest
streaks is the *better half*. A Pod is an *outlier* if its streak is so much longer than theirs that chance is
no explanation, given how often Runs fail there. So at most half of the Pods are outliers, and Runs that fail
on every Pod make none.

The Pods are kept in groups of equal streaks, so a change costs a step for each group and not for each Pod.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from math import ceil, log
from typing import Generic, NamedTuple, TypeVar

P = TypeVar("P")

_CHANCE = 1 / 100_000
"""A streak is suspect if it is less likely than this. At 1 in 10,000, sound Pods were paused too often."""
_MOST_RUNS = 200


class Tally(NamedTuple):
    """How the latest Runs of one Pod have fared."""

    runs: int = 0
    """The Runs that it got, including those that still run."""
    failures: int = 0
    """Those of them that failed at once."""
    streak: int = 0

    def with_run(self) -> Tally:
        """Return the tally with one more Run. Old Runs fade out, because a full tally is halved."""
        if self.runs >= _MOST_RUNS:
            return Tally(self.runs // 2 + 1, self.failures // 2, self.streak)
        return Tally(self.runs + 1, self.failures, self.streak)

    def with_failure(self) -> Tally:
        """Return the tally after one of its Runs has failed at once."""
        failures = self.failures + 1
        return Tally(max(self.runs, failures), failures, self.streak + 1)


@dataclass(slots=True)
class _Group(Generic[P]):
    """The Pods with one length of streak, and the sums of their tallies."""

    pods: dict[P, None] = field(default_factory=dict)
    runs: int = 0
    failures: int = 0


class Outliers(Generic[P]):
    """The tallies of the Pods of one Runtime that take Runs."""

    def __init__(self) -> None:
        self._tallies: dict[P, Tally] = {}
        self._groups: dict[int, _Group[P]] = {}
        self._threshold = 1
        """The shortest streak of an outlier."""

    def __len__(self) -> int:
        return len(self._tallies)

    def __contains__(self, pod: P) -> bool:
        tally = self._tallies.get(pod)
        return tally is not None and tally.streak >= self._threshold

    def put(self, pod: P, tally: Tally | None) -> list[P]:
        """Set the tally of a Pod, or remove the Pod if `tally` is None.

        Return the Pods that have become outliers, or ceased to be, because the threshold has moved.
        """
        former = self._tallies.pop(pod, None)
        if former is not None:
            group = self._groups[former.streak]
            del group.pods[pod]
            group.runs -= former.runs
            group.failures -= former.failures
            if not group.pods:
                del self._groups[former.streak]
        if tally is not None:
            self._tallies[pod] = tally
            if tally.streak not in self._groups:
                self._groups[tally.streak] = _Group()
            group = self._groups[tally.streak]
            group.pods[pod] = None
            group.runs += tally.runs
            group.failures += tally.failures
        if not any(self._groups):
            # No Pod has a streak, which is the usual case.
            return []
        return self._move_threshold()

    def _move_threshold(self) -> list[P]:
        """Compute the threshold again, and return the Pods whose streaks it has crossed."""
        former = self._threshold
        self._threshold = self._shortest_suspect_streak()
        crossed = range(min(former, self._threshold), max(former, self._threshold))
        return [pod for streak, group in self._groups.items() if streak in crossed for pod in group.pods]

    def _shortest_suspect_streak(self) -> int:
        """Return the longest streak of the better half, plus the failures in a row that chance explains."""
        pods = 0
        # Without any evidence, one of four Runs is assumed to fail. Otherwise a quiet Runtime, whose Runs
        # all go to its first Pod, could never be judged.
        runs = 4
        failures = 1
        for streak, group in sorted(self._groups.items()):  # noqa: B007 - the last streak is used below
            pods += len(group.pods)
            runs += group.runs
            failures += group.failures
            if 2 * pods >= len(self._tallies):
                break
        return streak + ceil(log(_CHANCE) / log(failures / runs))
