"""Formats the peak use of limits, for the tables of `simulate` and `compare` and for the HTML report."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from kruntimes_core.framework.limits import limited_runs
from kruntimes_core.model.messages import counted
from kruntimes_core.model.quantity import format_amount
from kruntimes_core.output.screen import Screen
from kruntimes_core.output.table import table
from kruntimes_core.simulation.simulation_format import LimitUse

_SHOWN_ROWS = 20


class LimitRow(NamedTuple):
    """The cells of one limit."""

    runs: str
    namespace: str
    plugin: str
    resource: str
    peak: str
    limit: str


def limit_rows(entries: Sequence[LimitUse]) -> list[LimitRow]:
    """Return a row for each entry. The fullest limits are first, because only some rows are shown."""
    fullest_first = sorted(entries, key=lambda entry: -entry["peak"] / (entry["limit"] or 1))
    return [_row(entry) for entry in fullest_first]


def limit_lines(title: str, entries: Sequence[LimitUse], screen: Screen) -> Iterator[str]:
    """Yield an empty line and a table of the limits, or nothing if there are none."""
    rows = limit_rows(entries)
    if not rows:
        return
    yield ""
    headings = (title, "NAMESPACE", "PLUGIN", "RESOURCE", "PEAK USE", "LIMIT")
    yield from table(headings, rows[:_SHOWN_ROWS], screen)
    if len(rows) > _SHOWN_ROWS:
        yield f"and {counted(len(rows) - _SHOWN_ROWS, 'more limit')}, no fuller than these: see -o yaml"


def _row(entry: LimitUse) -> LimitRow:
    plugin = entry["plugin"]
    if entry["notInProfiles"]:
        plugin += f" (not in profile {', '.join(entry['notInProfiles'])})"
    return LimitRow(
        runs=limited_runs(entry["label"], entry["value"]),
        namespace=entry["namespace"] or "(all)",
        plugin=plugin,
        resource=entry["resource"],
        peak=format_amount(entry["peak"]),
        limit=format_amount(entry["limit"]),
    )
