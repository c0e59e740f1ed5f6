"""The units of times and requests in a trace, and how a column's title gives one.

A unit is always a whole word from one of these tables, so that `mins` is never taken for `m` and `s`.
"""

import re
from collections.abc import Collection, Iterable
from fractions import Fraction

_DAY = 86_400
SECONDS = {
    word: Fraction(seconds)
    for seconds, words in (
        (Fraction(1, 10**9), "ns nsec nsecs nanos nanosecond nanoseconds"),
        (Fraction(1, 10**6), "us \N{MICRO SIGN}s \N{GREEK SMALL LETTER MU}s"),
        (Fraction(1, 10**6), "usec usecs micros microsecond microseconds"),
        (Fraction(1, 10**3), "ms msec msecs millis millisecond milliseconds"),
        (1, "s sec secs second seconds"),
        (60, "m min mins minute minutes"),
        (3600, "h hr hrs hour hours"),
        (_DAY, "d day days"),
        (7 * _DAY, "w week weeks"),
        # These two are as long as in the durations of Grafana.
        (30 * _DAY, "month months"),
        (365 * _DAY, "y year years"),
    )
    for word in words.split()
}
"""The seconds in each unit of time, by its name in lower case."""
AMOUNTS = {
    **dict.fromkeys(("milli", "millicores", "millicpu"), Fraction(1, 1000)),
    **dict.fromkeys(("b", "bytes", "cores"), Fraction(1)),
    **{
        prefix + rest: Fraction(base**power)
        for power, prefix in enumerate("kmgt", 1)
        for rest, base in (("b", 1000), ("i", 1024), ("ib", 1024))
    },
}
"""The amount in each unit of a request, by its name in lower case."""
TIME_EXAMPLES = "ns, us, ms, s, min, h, days or weeks"
AMOUNT_EXAMPLES = "B, kB to TB, KiB to TiB"

USUAL_TIME_UNITS = frozenset(
    {"ns", "us", "ms", "s", "sec", "secs", "min", "mins", "h", "millis"}
    | {"nanoseconds", "microseconds", "milliseconds", "seconds", "minutes", "hours"}
)
"""A title with one of these is preferred to a title with another unit.

Earlier releases knew only these, so a stored trace may have both `duration_s` and `duration_days`.
"""
_ONLY_IN_BRACKETS = frozenset({"m", "d", "w", "y", "minute", "hour", "day", "week", "month", "year", "cores"})
"""At the end of a title these may mean something else, as in `second_of_day` or the resource `gpu_cores`."""
_OPENING = r"(\[\N{FULLWIDTH LEFT PARENTHESIS}"
_CLOSING = r")\]\N{FULLWIDTH RIGHT PARENTHESIS}"
_IN_BRACKETS = re.compile(rf"[{_OPENING}] ?(?:in )?([^{_OPENING}{_CLOSING}]{{1,40}}?) ?[{_CLOSING}]")


def _ending_in(units: Iterable[str]) -> re.Pattern[str]:
    """Return a pattern for a title that ends in a unit. Its groups are the rest of the title and the unit."""
    gap = r"(?:[ _(\[]{1,3}|(?<=[a-z])(?=[A-Z]))"
    return re.compile(rf"(.{{1,200}}?){gap}(?i:({'|'.join(units)}))[)\]]?", re.ASCII)


_WITH_TIME_UNIT = _ending_in(word for word in SECONDS if word not in _ONLY_IN_BRACKETS)
WITH_AMOUNT_UNIT = _ending_in(word for word in AMOUNTS if word not in _ONLY_IN_BRACKETS)


def time_unit_in(title: str) -> str | None:
    """Return the key of `SECONDS` that a title gives, or None."""
    return _unit_in(title, _WITH_TIME_UNIT, SECONDS)


def amount_unit_in(title: str) -> str | None:
    """Return the key of `AMOUNTS` that a title gives, or None."""
    return _unit_in(title, WITH_AMOUNT_UNIT, AMOUNTS)


def _unit_in(title: str, ending: re.Pattern[str], units: Collection[str]) -> str | None:
    match = ending.fullmatch(title)
    if match:
        return match[2].lower()
    words = (word.lower() for word in _IN_BRACKETS.findall(title))
    return next((word for word in words if word in units), None)


def without_time_unit(title: str) -> str:
    """Return a title without the unit of time at its end, if it has one."""
    parts = split_brackets(title)
    if parts and parts[1].lower() in SECONDS:
        return parts[0]
    match = _WITH_TIME_UNIT.fullmatch(title)
    return match[1] if match else title


def without_amount_unit(title: str) -> str:
    """Return a title without the unit of a request, if that follows in brackets or after a space."""
    parts = split_brackets(title)
    if parts and parts[1].lower() in AMOUNTS:
        return parts[0]
    match = WITH_AMOUNT_UNIT.fullmatch(title)
    return match[1] if match and title[match.end(1)] in " ([" else title


def split_brackets(title: str) -> tuple[str, str] | None:
    """Split a title such as `duration (ms)` into `duration` and `ms`. Return None for another shape."""
    match = _IN_BRACKETS.search(title)
    if match is None or match.end() < len(title):
        return None
    return title[: match.start()].rstrip(" _"), match[1]
