"""Timestamps in cells. The whole column decides whether 01/02/2026 begins with the day or the month."""

import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import cache

from kruntimes_core.model.messages import quoted
from kruntimes_core.simulation.start_time import DEFAULT_START_TIME, UNIX_EPOCH
from kruntimes_core.simulation.traces.numbers import CLOCK
from kruntimes_core.simulation.traces.trace import FirstArrival
from kruntimes_core.simulation.workload import LONGEST_SECONDS

_ISO = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}[T ][0-9]{2}:[0-9]{2}:[0-9]{2}(?:[.,][0-9]+)?(?:Z|[-+]..:..)?")
_DATED = re.compile(r"[0-9]{1,4}([-/.])[0-9]{1,2}\1[0-9]{1,4}|[A-Za-z]{3}.{0,20}[0-9]{2}|[0-9]{8}T")
_TIMESTAMP = re.compile(
    r"(?P<date>.{6,40}?)(?:(?:T|,?\s{1,3})(?P<hour>[0-9]{1,2}):(?P<minute>[0-5][0-9])"
    r"(?::(?P<second>[0-5][0-9])(?:[.,](?P<fraction>[0-9]+))?)?\s?(?:(?P<half>[AP])\.?M\.?)?"
    r"\s?(?P<utc>Z|UTC|GMT)?"
    r"(?:(?P<sign>[-+])(?P<hours>[01]?[0-9]):?(?P<minutes>[0-5][0-9])?(?: [A-Z]{3,5})?)?)?",
    re.IGNORECASE,
)
_WEEKDAY = re.compile(r"^(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*", re.IGNORECASE)
_SHORT_DATE = re.compile(r"[0-9]{2}-[0-9]{2}-[0-9]{2}")
"""A date that cannot be read, because it may also begin with the year."""
_BETWEEN_FIELDS = re.compile(r"[-/.,\s]+")
_UNAMBIGUOUS = ("%Y %m %d", "%d %b %Y", "%d %B %Y", "%b %d %Y", "%B %d %Y", "%d %b %y", "%Y %b %d")
_ORDERS = (("%d %m %Y", "%d %m %y"), ("%m %d %Y", "%m %d %y"))
_MICROS = 10**6
_EXAMPLE = "2026-01-31T14:05:09Z"
_NO_ZONE = "the timestamps have no time zone, so they are read as UTC"
_NO_ORDER = "the date may begin with the day or the month, and is read with the day first"
_NO_DATE = "the times have no date, so they are read as times of day in UTC"
_UNIX_TIME_FROM = 20 * 365 * 86_400
"""A first arrival with a larger number is Unix time, because no trace begins with a pause of 20 years."""


class CellError(ValueError):
    """A cell of a column cannot be used. `row` is the index of that cell."""

    def __init__(self, row: int, problem: str) -> None:
        super().__init__(problem)
        self.row = row


def has_date(cell: str) -> bool:
    """Return whether a cell is meant as a timestamp, and not as a number of seconds."""
    return _DATED.search(cell) is not None


def read_times(
    cells: Sequence[str], as_seconds: Callable[[], list[float]]
) -> tuple[FirstArrival | None, list[float]]:
    """Return the earliest moment, if the cells give one, and each time in seconds. Raises `CellError`.

    as_seconds: reads the cells as numbers. It is called if they have no dates.
    """
    if has_date(cells[0]):
        return read_timestamps(cells)
    times = as_seconds()
    first = min(times)
    if not CLOCK.fullmatch(cells[0]):
        is_unix_time = _UNIX_TIME_FROM <= first <= LONGEST_SECONDS
        return FirstArrival(timedelta(seconds=first)) if is_unix_time else None, times
    if first >= 86_400:
        return None, times
    return FirstArrival(DEFAULT_START_TIME - UNIX_EPOCH + timedelta(seconds=first), (_NO_DATE,)), times


def read_timestamps(cells: Sequence[str]) -> tuple[FirstArrival, list[float]]:
    """Return the earliest timestamp, and the seconds from it to each. Raises `CellError`."""
    if all(map(_ISO.fullmatch, cells)):
        # Try the fast way first. If it fails, the slow way reports which cell is wrong.
        with suppress(ValueError, TypeError):
            moments = list(map(datetime.fromisoformat, cells))
            first = min(moments)
            since_epoch = first.replace(tzinfo=first.tzinfo or UTC) - UNIX_EPOCH
            arrival = FirstArrival(since_epoch, () if first.tzinfo else (_NO_ZONE,))
            return arrival, [(moment - first).total_seconds() for moment in moments]
    dates, clocks, zoned = _dates_and_clocks(cells)
    days, certain = _days(dates, cells)
    micros = [days[day] * 86_400 * _MICROS + clock for day, clock in zip(dates, clocks, strict=True)]
    earliest = min(micros)
    since_epoch = timedelta(days=-UNIX_EPOCH.toordinal(), microseconds=earliest)
    assumptions = tuple(text for text, known in ((_NO_ZONE, zoned), (_NO_ORDER, certain)) if not known)
    return FirstArrival(since_epoch, assumptions), [(time - earliest) / _MICROS for time in micros]


def _dates_and_clocks(cells: Sequence[str]) -> tuple[list[str], list[int], bool]:
    """Return each date's text, the microseconds from its midnight in UTC, and whether there are zones."""
    dates: list[str] = []
    clocks: list[int] = []
    zoned: bool | None = None
    readings = cache(_readings)
    for row, cell in enumerate(cells):
        match = _TIMESTAMP.fullmatch(cell)
        clock = _clock(match) if match is not None and any(readings(match["date"])) else None
        if match is None or clock is None:
            raise CellError(row, f"{quoted(cell)} is not a timestamp: write it as {_EXAMPLE}")
        has_zone = bool(match["utc"] or match["sign"])
        if zoned not in (None, has_zone):
            raise CellError(
                row,
                f"{quoted(cell)} has {'a' if has_zone else 'no'} time zone, unlike {quoted(cells[0])}:"
                " give every timestamp one, or none",
            )
        zoned = has_zone
        dates.append(match["date"])
        clocks.append(clock)
    return dates, clocks, bool(zoned)


def _clock(match: re.Match[str]) -> int | None:
    """Return a timestamp's microseconds since its date's midnight in UTC, or None for an invalid hour."""
    _, hour, minute, second, fraction, half, _, sign, hours, minutes = match.groups("0")
    # ISO 8601 allows 24:00 for the end of a day, and the fast way reads it too.
    last_hour = 23 if (minute + second + fraction[:6]).strip("0") else 24
    if int(hour) > (12 if match["half"] else last_hour):
        return None
    since_midnight = int(hour) % 12 + 12 * (half in "Pp") if match["half"] else int(hour)
    offset = (int(hours) * 60 + int(minutes)) * (-1 if sign == "-" else 1)
    seconds = (since_midnight * 60 + int(minute) - offset) * 60 + int(second)
    return seconds * _MICROS + int(fraction[:6].ljust(6, "0"))


def _days(dates: Sequence[str], cells: Sequence[str]) -> tuple[dict[str, int], bool]:
    """Return the number of each date's day, and whether no other reading is possible.

    The order of day and month is the one that fits all dates.
    """
    readings = {text: _readings(text) for text in dict.fromkeys(dates)}
    fitting = [
        {text: days[order] for text, days in readings.items()}
        for order in range(len(_ORDERS))
        if all(days[order] for days in readings.values())
    ]
    # Both orders give the same intervals for a trace of one day.
    if fitting and len({fitting[0][text] - fitting[-1][text] for text in readings}) == 1:
        return fitting[0], fitting[0] == fitting[-1]
    row = next(row for row, text in enumerate(dates) if len(set(readings[text])) > 1)
    problem = (
        "may begin with the day or the month" if fitting else "has day and month in another order than others"
    )
    raise CellError(row, f"{quoted(cells[row])} {problem}: write the dates as {_EXAMPLE[:10]}")


def _readings(text: str) -> tuple[int, ...]:
    """Read a date with the day first and with the month first, and return both ordinals.

    A reading that gives no valid date is 0.
    """
    fields = _BETWEEN_FIELDS.sub(" ", _WEEKDAY.sub("", text)).strip()
    day = _day(fields, _UNAMBIGUOUS)
    if day:
        return day, day
    if _SHORT_DATE.fullmatch(text):
        return 0, 0
    day_first, month_first = (_day(fields, formats) for formats in _ORDERS)
    # No country writes the month first with dots.
    return day_first, day_first if "." in text else month_first


def _day(fields: str, formats: Sequence[str]) -> int:
    """Return the ordinal of a date in the first format that fits, or 0 if none does."""
    for date_format in formats:
        with suppress(ValueError):
            return datetime.strptime(fields, date_format).toordinal()
    return 0
