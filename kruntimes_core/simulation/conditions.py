"""Conditions on a figure or on its change, such as `waitSeconds.p99<=2` and `waitSeconds.p99>+10%`."""

import operator
import re
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from math import isfinite

from kruntimes_core.model.fields import is_qualified_name
from kruntimes_core.model.messages import InputError, did_you_mean, quoted
from kruntimes_core.model.times import parse_duration
from kruntimes_core.simulation.figures import (
    BREAKDOWNS,
    BY_LABEL,
    OF_RUNS,
    OF_TENANTS,
    SECONDS,
    UTILIZATION,
    Figure,
    is_time,
)

_CONDITION = re.compile(
    r"(?:(?P<breakdown>\w+)\[(?P<row>[^\]]*)\]\.)?(?P<path>[\w.-]+)\s*"
    r"(?P<relation>[<>]=?)\s*(?P<sign>[-+]?)(?P<limit>[^-+%]*)(?P<percent>%?)"
)
_RELATIONS = {"<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge}
_DIGITS = 9
"""A difference beyond these digits is floating-point error: 1.1 is not more than 10% above 1."""
_LISTED_ROWS = 200


@dataclass(frozen=True, slots=True)
class Condition:
    """A limit on a figure. If it was written with a sign, it applies to the change of the figure."""

    text: str
    figure: Figure
    relation: str
    limit: float
    of_change: bool = False
    relative: bool = False
    """The limit is a share of the earlier value."""

    def threshold(self, before: float) -> float:
        """Return the value with which the figure is compared, given that its earlier value was `before`.

        If the earlier value is zero, any relative limit gives zero too.
        """
        if not self.of_change:
            return self.limit
        return before + (self.limit * before if self.relative else self.limit)

    def is_true(self, value: float, before: float = 0.0) -> bool:
        """Return whether the condition is true of a figure that has changed from `before` to `value`."""
        return bool(_RELATIONS[self.relation](round(value - self.threshold(before), _DIGITS), 0))


def parse_condition(text: str) -> Condition:
    """Parse a condition, or raise `InputError`. `check_rows` checks later whether its row exists."""
    text = text.strip()
    found = _CONDITION.fullmatch(text)
    if found is None:
        raise InputError(
            f"{quoted(text)} is not a condition: write a figure, one of < <= > >=, and a number, all in"
            " quotes, as in 'waitSeconds.p99<=2'"
        )
    figure = Figure(found["path"], found["breakdown"] or "", found["row"] or "")
    _check_name(figure)
    of_change = bool(found["sign"])
    percent = bool(found["percent"])
    in_seconds = not percent and is_time(figure.path)
    limit = _number(found["limit"].strip(), in_seconds=in_seconds)
    if limit is None:
        examples = "2 or 0.5, or a duration such as 500ms or 2m" if in_seconds else "2 or 0.5"
        raise InputError(f"{quoted(text)} does not end in a number: write one such as {examples}")
    if percent and not of_change and figure.breakdown != UTILIZATION:
        raise InputError(f"{quoted(text)}: a percentage is a change, and needs a sign: write +{limit:g}%")
    sign = -1 if found["sign"] == "-" else 1
    divisor = 100 if percent else 1
    limit *= sign / divisor
    return Condition(text, figure, found["relation"], limit, of_change, percent and of_change)


def _check_name(figure: Figure) -> None:
    """Raise `InputError` if no simulation has a figure with this breakdown and path."""
    breakdowns = (*BREAKDOWNS, UTILIZATION)
    if figure.breakdown and figure.breakdown not in breakdowns:
        raise InputError(
            f"unknown figure {quoted(figure.breakdown)}{did_you_mean(figure.breakdown, breakdowns)}"
        )
    if figure.breakdown == BY_LABEL and "=" not in figure.row:
        raise InputError(f"unknown figure {quoted(str(figure))}: write {BY_LABEL}[LABEL=VALUE]")
    paths_by_breakdown = {"": (*OF_RUNS, SECONDS), UTILIZATION: ("mean",), "byTenant": OF_TENANTS}
    known = paths_by_breakdown.get(figure.breakdown, OF_RUNS)
    if figure.path in known:
        return
    first = figure.path.partition(".")[0]
    if first in breakdowns:
        examples = {UTILIZATION: "[RUNTIME/RESOURCE].mean", BY_LABEL: "[LABEL=VALUE].waitSeconds.p99"}
        example = examples.get(first, "[NAME].waitSeconds.p99")
        raise InputError(f"unknown figure {quoted(figure.path)}: write {first}{example}")
    raise InputError(f"unknown figure {quoted(figure.path)}{did_you_mean(figure.path, known)}")


def _number(text: str, *, in_seconds: bool) -> float | None:
    """Parse a finite number, or also a duration if `in_seconds` is set. Return None for other text."""
    try:
        number = float(text)
    except ValueError:
        return parse_duration(text) if in_seconds else None
    return number if isfinite(number) else None


def labels_for(conditions: Iterable[Condition], by: Iterable[str] = ()) -> list[str]:
    """Return the labels whose values need rows: those of `--by`, and those that the conditions mention.

    Raises: `InputError` for a name that no label can have.
    """
    rows = (condition.figure.row for condition in conditions if condition.figure.breakdown == BY_LABEL)
    labels = list(dict.fromkeys([*by, *(row.partition("=")[0] for row in rows)]))
    for label in labels:
        if not is_qualified_name(label):
            raise InputError(f"{quoted(label)} is no name of a label: write one such as priority")
    return labels


def check_rows(conditions: Iterable[Condition], known: Collection[Figure]) -> None:
    """Raise `InputError` for a condition on a figure that is not among `known`."""
    for condition in conditions:
        figure = condition.figure
        if figure not in known:
            rows = {other.row for other in known if other.breakdown == figure.breakdown and other.row}
            hint = did_you_mean(figure.row, rows) if len(rows) <= _LISTED_ROWS else ""
            raise InputError(f"the workload has no figure {quoted(str(figure))}{hint}")
