"""The result of a simulation as tables."""

from __future__ import annotations

from collections.abc import Iterator

from kruntimes_core.lab.simulation.results import Document
from kruntimes_core.model.messages import counted
from kruntimes_core.output.screen import Screen
from kruntimes_core.output.table import NONE, table

_WAITS = ("mean", "p50", "p95", "p99", "max")
_GROUPS = (("byRuntime", "runtime"), ("byTenant", "tenant"), ("bySize", "request"))
_SHOWN_ROWS = 20
_EXACT_SECONDS = 120
_HOUR = 3600


def result_lines(document: Document, screen: Screen) -> Iterator[str]:
    """The waits, the use of each resource, and why Runs were never placed."""
    runs, slowdown = document["runs"], document["boundedSlowdown"]["mean"]
    placed = f"{runs['placed']} of {counted(runs['total'], 'Run')} placed"
    end = "" if slowdown is None else f"; mean bounded slowdown {slowdown:.2f}"
    yield f"{placed} in {seconds_text(document['seconds'])} of virtual time{end}"
    yield ""
    yield from _waits(document, screen)
    if used := document["utilization"]:
        yield ""
        rows = [(one["runtime"], one["resource"], _share(one["mean"])) for one in used]
        yield from table(("RUNTIME", "RESOURCE", "MEAN USE"), rows, screen)
    if unplaced := document["unplaced"]:
        yield ""
        keys = ("runs", "runtime", "first", "plugin", "reason", "message")
        headings = ("NEVER PLACED", *(key.upper() for key in keys[1:]))
        yield from table(headings, ([one[key] for key in keys] for one in unplaced[:_SHOWN_ROWS]), screen)
        if len(unplaced) > _SHOWN_ROWS:
            yield f"and {counted(len(unplaced) - _SHOWN_ROWS, 'more reason')}: see -o yaml"


def _waits(document: Document, screen: Screen) -> Iterator[str]:
    rows, notes = [_row("all", document)], []
    for field, key in _GROUPS:
        groups = document[field]
        if len(groups) > _SHOWN_ROWS:
            notes.append(
                f"of {len(groups)} {key}s, the {_SHOWN_ROWS} with the most Runs are shown: see -o yaml"
            )
            groups = sorted(groups, key=lambda one: -one["runs"]["total"])[:_SHOWN_ROWS]
        # A single group would repeat the first row.
        if len(groups) > 1:
            rows += [_row(f"{key} {one[key] or NONE}", one) for one in groups]
    yield from table(("WAITS OF", "RUNS", "PLACED", *(key.upper() for key in _WAITS)), rows, screen)
    yield from notes


def _row(title: str, group: Document) -> tuple[object, ...]:
    waits = (seconds_text(group["waitSeconds"][key]) for key in _WAITS)
    return title, group["runs"]["total"], group["runs"]["placed"], *waits


def seconds_text(seconds: float | None) -> str | None:
    """Three digits of a short span; a long one rounded to two units, as in `19d23h`."""
    if seconds is None:
        return None
    if seconds < _EXACT_SECONDS:
        return f"{round(seconds, 3):.3g}s"
    # Not as kubectl shows an age: that rounds down, and often to one unit.
    if (whole := round(seconds)) < _HOUR:
        return _two_units(*divmod(whole, 60), "m", "s")
    if (minutes := round(seconds / 60)) < 48 * 60:
        return _two_units(*divmod(minutes, 60), "h", "m")
    return _two_units(*divmod(round(seconds / _HOUR), 24), "d", "h")


def _two_units(large: int, small: int, large_unit: str, small_unit: str) -> str:
    return f"{large}{large_unit}" + (f"{small}{small_unit}" if small else "")


def _share(share: float | None) -> str | None:
    return None if share is None else f"{share:.1%}"
