"""The words about waiting Runs that `queue`, `plan` and the live page have in common."""

from collections.abc import Iterable, Mapping
from datetime import datetime

from kruntimes_core.model.messages import first_names
from kruntimes_core.model.times import format_duration

FITS: Mapping[str, str] = {"now": "not now", "never": "never", "error": "error"}
"""The column FITS, by the `tier` of a document."""
HAS_HAD: Mapping[str, str] = {
    "ahead": "more than its share",
    "even": "its share",
    "behind": "less than its share",
}
"""What a tenant has had, by its `standing`. A bare "ahead" would read as "goes first", the opposite."""
# Documents have whole seconds, so a count that was made just now can seem one second old.
_OLD_SECONDS = 2
_MOST_NAMES = 3


def some_names(names: Iterable[str]) -> str:
    """Return the first different names and the number of the others, as in `a, b, c and 2 more`."""
    return first_names(list(dict.fromkeys(names)), _MOST_NAMES)


def about(seconds: float) -> str:
    """Return an estimated wait, as in `about 50s`. A longer wait is rounded more coarsely."""
    if seconds < 20:
        step = 1
    elif seconds < 90:
        step = 5
    elif seconds < 7200:
        step = 60
    else:
        step = 3600
    return f"about {format_duration(max(round(seconds / step), 1) * step)}"


def counted_ago(at: str, now: datetime) -> str:
    """Return the words that say how old a count from the time `at` is, or "" if it is new."""
    age = (now - datetime.fromisoformat(at)).total_seconds()
    return f" (counted {format_duration(age)} ago)" if age >= _OLD_SECONDS else ""
