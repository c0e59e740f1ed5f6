"""An index that finds the Pods with a Run that is expected to stay, without visiting the other Pods.

A Run *stays* from the time at which the scheduler no longer expects it to end (see `stays_from`). A hold must
not count on the capacity of such a Run, so the search for holds has to examine its Pod more closely.

That time depends on an expected duration, which differs from call to call. But among Runs of one kind, the
duration does not change which Run is the first to stay. So the index has one sorted list for each kind, and a
search reads each list only up to the first Run that does not stay yet.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Iterable
from datetime import datetime, timedelta

from kruntimes_core.framework.runtime.pod_set import PodSet, members
from kruntimes_core.model.active_runs import ActiveRun
from kruntimes_core.model.hold import stays, stays_from

_Kind = tuple[bool, bool]
"""Whether a Run is a function, and whether it has no timeout."""
_Entry = tuple[datetime, int, ActiveRun]
"""The time from which a Run stays, the position of its Pod, and the Run.

A Pod has only one entry of each kind, so sorting never has to compare two Runs.
"""
_ANY_DURATION = timedelta(0)
"""The expected duration with which the entries are sorted. Any other would give the same order."""


class StayingRuns:
    """For each kind of Run, the one on each Pod that is the first to stay, sorted by that time."""

    def __init__(self) -> None:
        self._sorted: dict[_Kind, list[_Entry]] = {}
        self._of_pod: dict[int, dict[_Kind, _Entry]] = {}
        self._present = 0
        self._turn = 0

    def follow(self, pods: PodSet) -> None:
        """Update the index for the Pods that were added, changed or removed since the last call."""
        if self._turn == pods.turn:
            return
        for position in members(self._present & ~pods.present):
            self.put(position, ())
        for position in members(pods.changed_after(self._turn)):
            self.put(position, pods.pod(position).runs)
        self._present = pods.present
        self._turn = pods.turn

    def put(self, position: int, runs: Iterable[ActiveRun]) -> None:
        """Replace the Runs of the Pod at this position. Without Runs, the Pod is forgotten."""
        old_entries = self._of_pod.pop(position, {})
        for kind, (moment, _, _) in old_entries.items():
            entries = self._sorted[kind]
            index = bisect_left(entries, (moment, position))
            del entries[index]

        first_to_stay: dict[_Kind, _Entry] = {}
        for run in runs:
            kind = (run.function, run.longest_stay is None)
            moment = stays_from(run, _ANY_DURATION)
            if kind in first_to_stay:
                earliest, _, _ = first_to_stay[kind]
                if earliest <= moment:
                    continue
            first_to_stay[kind] = (moment, position, run)

        for kind, entry in first_to_stay.items():
            entries = self._sorted.setdefault(kind, [])
            insort(entries, entry)
        if first_to_stay:
            self._of_pod[position] = first_to_stay

    def pods(self, expected_duration: timedelta | None, now: datetime) -> int:
        """Return the set of the Pods that have a Run that is expected to stay."""
        found = 0
        for entries in self._sorted.values():
            for _, position, run in entries:
                if not stays(run, expected_duration, now):
                    # The list is sorted, so no later Run in it stays either.
                    break
                pod_bit = 1 << position
                found |= pod_bit
        return found
