"""The start time of a simulation, which is what the plugins' clock shows when it begins."""

from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from kruntimes_core.model.times import format_time, micro_time

DEFAULT_START_TIME = datetime(2026, 1, 1, tzinfo=UTC)
UNIX_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
START_TIME_ADVICE = "write a date and time from the years 1970 to 2999, as in 2026-03-02T09:00:00+01:00"
# Exports write the years 1 and 9999 for an unknown time, and a clock that starts there would overflow.
_TOO_LATE = datetime(3000, 1, 1, tzinfo=UTC)


@dataclass(frozen=True, slots=True)
class StartTime:
    """A start time that the user gave."""

    moment: datetime
    assumptions: tuple[str, ...]
    """What its spelling leaves open, in words for the user."""

    def noted(self, source: str, note: Callable[[str], None]) -> datetime:
        """Return the moment, and tell the user what was assumed.

        source: the option or key that gave the time.
        """
        if self.assumptions:
            note(f"{source} is read as {exact_time(self.moment)}: {', and '.join(self.assumptions)}")
        return self.moment


def start_time_at(since_epoch: timedelta) -> datetime | None:
    """Return the moment that is so long after 1970 began, or None if a simulation cannot start then."""
    return UNIX_EPOCH + since_epoch if timedelta(0) <= since_epoch < _TOO_LATE - UNIX_EPOCH else None


def exact_time(moment: datetime) -> str:
    """Write a time in RFC 3339 and in UTC, with a fraction of a second only if it has one."""
    return micro_time(moment) if moment.microsecond else format_time(moment)
