"""Finds the rows of a CI system's export that are not Runs: jobs that never ran, wait, or still run."""

import re
from collections.abc import Sequence

from kruntimes_core.simulation.traces.header import ARRIVAL, DURATION, END, START, Header, letters_of
from kruntimes_core.simulation.traces.remarks import Remark

_OUTCOMES = ("conclusion", "status", "state")
"""The columns in which GitHub Actions, GitLab and Buildkite say what became of a job."""
_NO_MOMENT = re.compile(
    r"|null|none|unknown|nan|nat|#?n/?a|\\n|-|-1|0001\D.*|0?1\D0?1\D0001\b.*|1970-01-01[t ]00:00:00.*",
    re.IGNORECASE,
)
"""What exports write for a time that has not come. GitHub's `gh` writes the first day of the year 1."""
_NEGATIVE = ("-", "\N{MINUS SIGN}")
_RUNNERS = ("runnername", "runnerid")
_NO_RUNNER = re.compile(r"|0([.,]0*)?|null|none|nan|#?n/?a|\\n|-", re.IGNORECASE)
"""GitHub gives a job without a runner null, an empty name or the ID 0, which exports spell in many ways."""
_CLOCK_ERROR_SECONDS = 1
"""By how much GitHub's start of a job that really ran may precede its creation."""


class CiRows:
    """Judges the rows of one file by their outcome, and by their start and end if those are read."""

    def __init__(self, header: Header) -> None:
        self._outcomes = [index for index, title in enumerate(header.titles) if title.lower() in _OUTCOMES]
        self._start = header.indexes.get(START)
        self._end = header.indexes.get(END)
        self._duration = header.indexes.get(DURATION)
        self.recognized = self._start is not None or (self._duration is not None and bool(self._outcomes))
        """Whether the header has the columns that `remark` needs. If not, the rows need no judging."""
        indexes = {letters_of(title): index for index, title in enumerate(header.titles)}
        # Only GitHub has a conclusion. Other systems give no start to a job that never left the queue.
        self._conclusion = indexes.get("conclusion")
        self._runner = next((indexes[title] for title in _RUNNERS if title in indexes), None)
        self._arrival = header.indexes[ARRIVAL]
        self.may_repeat_jobs = self._conclusion is not None or indexes.get("createdat") == self._arrival
        """Whether the file may be GitHub's, in which a re-run lists the jobs that it did not run again."""
        self.guessed = False
        """Whether a cancelled job was left out only because its start equals its creation."""

    @property
    def indexes(self) -> list[int]:
        """The indexes of GitHub's columns that are read without being mapped."""
        if not self.recognized or self._conclusion is None:
            return []
        return [index for index in (self._conclusion, self._runner) if index is not None]

    def remark(self, row: Sequence[str]) -> Remark | None:
        """Return why a row is not a Run, or None if it is one."""
        if self._never_ran(row):
            return Remark.NEVER_RAN
        for index, remark in ((self._start, Remark.NO_START), (self._end, Remark.NO_END)):
            if index is not None and _NO_MOMENT.fullmatch(row[index].strip()):
                return remark
        return Remark.NEVER_RAN if self._ended_in_queue(row) else None

    def _ended_in_queue(self, row: Sequence[str]) -> bool:
        """Return whether no runner took a job of GitHub, whose start is then only a copy of its creation."""
        if self._conclusion is None:
            return False
        conclusion = row[self._conclusion].strip().lower()
        if self._runner is not None:
            # A job also fails without a runner, for example when the account has no minutes left.
            no_runner = _NO_RUNNER.fullmatch(row[self._runner].strip()) is not None
            return no_runner and conclusion in ("cancelled", "failure")
        if conclusion != "cancelled" or self._start is None or self._start == self._arrival:
            return False
        in_queue = row[self._start].strip() == row[self._arrival].strip()
        self.guessed |= in_queue
        return in_queue

    def _never_ran(self, row: Sequence[str]) -> bool:
        """Return whether a job's outcome and duration show that it was skipped, or cancelled early."""
        outcomes = {row[index].strip().lower() for index in self._outcomes}
        duration = "" if self._duration is None else row[self._duration].strip()
        # GitHub gives a job that never ran a start and an end, and the end is often the earlier one.
        if duration.startswith(_NEGATIVE):
            return not outcomes.isdisjoint(("skipped", "cancelled", "canceled"))
        return "skipped" in outcomes and not any(digit in duration for digit in "123456789")


def is_repeated(wait_seconds: float, duration_seconds: float) -> bool:
    """Return whether a job was over when it was created, because a re-run copied it with its old times."""
    return wait_seconds < -_CLOCK_ERROR_SECONDS and wait_seconds + duration_seconds <= 0
