"""Finds the rows of a CI system's export that are no Runs: jobs that were skipped, wait, or still run."""

from __future__ import annotations

import re
from collections.abc import Sequence

from kruntimes_core.lab.simulation.traces.header import DURATION, END, START, Header
from kruntimes_core.lab.simulation.traces.remarks import Remark

_OUTCOMES = ("conclusion", "status", "state")
"""The columns in which GitHub Actions, GitLab and Buildkite say what became of a job."""
_NO_MOMENT = re.compile(
    r"|null|none|unknown|nan|nat|#?n/?a|\\n|-|-1|0001\D.*|0?1\D0?1\D0001\b.*|1970-01-01[t ]00:00:00.*",
    re.IGNORECASE,
)
"""What exports write for a time that has not come. GitHub's `gh` writes the first day of the year 1."""
_NEGATIVE = ("-", "\N{MINUS SIGN}")


class CiRows:
    """Judges the rows of one file by their outcome, and by their start and end if those are read."""

    def __init__(self, header: Header) -> None:
        self._outcomes = [place for place, title in enumerate(header.titles) if title.lower() in _OUTCOMES]
        self._start, self._end, self._duration = map(header.places.get, (START, END, DURATION))
        self.recognized = self._start is not None or (self._duration is not None and bool(self._outcomes))
        """Whether the header has the columns for that. If not, the rows need no judging."""

    def remark(self, row: Sequence[str]) -> Remark | None:
        """Return why a row is no Run, or None if it is one."""
        if self._never_ran(row):
            return Remark.NEVER_RAN
        for place, remark in ((self._start, Remark.NO_START), (self._end, Remark.NO_END)):
            if place is not None and _NO_MOMENT.fullmatch(row[place].strip()):
                return remark
        return None

    def _never_ran(self, row: Sequence[str]) -> bool:
        outcomes = {row[place].strip().lower() for place in self._outcomes}
        duration = "" if self._duration is None else row[self._duration].strip()
        # GitHub gives a job that never ran a start and an end, and the end is often the earlier one.
        if duration.startswith(_NEGATIVE):
            return not outcomes.isdisjoint(("skipped", "cancelled", "canceled"))
        return "skipped" in outcomes and not any(digit in duration for digit in "123456789")
