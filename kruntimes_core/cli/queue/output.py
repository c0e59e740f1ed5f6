"""What `kruntimes queue` prints: a summary, a row for each Runtime and reason, and details on request."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from operator import itemgetter
from typing import Any

from kruntimes_core.cli.competition_output import competition_lines
from kruntimes_core.explanation.competition import tenant_text
from kruntimes_core.explanation.queue_document import TIER_LABELS, QueueDocument, by_reason, row_document
from kruntimes_core.model.times import format_duration
from kruntimes_core.output.documents import write_json, write_yaml
from kruntimes_core.output.screen import Screen, print_lines, print_notes, standard_output, write_output
from kruntimes_core.output.table import table
from kruntimes_core.output.text import printable, wrapped

_Group = Mapping[str, Any]
_HEADINGS = ("RUNTIME", "RUNS", "TIER", "REASON", "AGE", "NEXT TRY", "OLDEST", "NEEDS")
_RUN_HEADINGS = ("PLACE", "RUN", "RUNTIME", "TENANT", "REASON", "NEXT TRY", "NEEDS")
_COLOURS = {
    "TIER": {TIER_LABELS["now"]: "yellow", TIER_LABELS["never"]: "red", TIER_LABELS["error"]: "magenta"}
}
_LINES_IN_SIGHT = 20
"""So many lines fit even a small terminal, with the notes and the prompt after them."""
_WITHOUT_TIMER = {"waiting": "on change", "queued": "now", "backoff": "now"}


def show_queue(document: QueueDocument, form: str, namespace: str | None, *, watching: bool) -> None:
    """Write a queue document. namespace: the only one in it, or None. watching: more documents follow."""
    if form == "json":
        write_json(document)
    elif form == "yaml":
        if watching:
            write_output("---")
        write_yaml(document)
    else:
        screen = standard_output()
        lines = queue_lines(document, screen, namespace, wide=form == "wide")
        print_lines([document["now"], *lines, ""] if watching else lines, screen)
    print_notes(document["basis"]["notes"])
    if form == "table" and not watching:
        print_notes(_hints(_by_reason(document["groups"])))


def _hints(rows: Sequence[_Group]) -> Iterator[str]:
    if any(row["groups"] > 1 for row in rows):
        yield "see each group: add -o wide"
    if held_back := next((row for row in rows if row["tier"]), None):
        yield f"see what would help: kruntimes why {held_back['namespace']}/{held_back['oldest']}"


def _by_reason(groups: Sequence[_Group]) -> list[_Group]:
    return [row_document(row[0], [one["count"] for one in row]) for row in by_reason(groups, itemgetter)]


def queue_lines(
    document: QueueDocument, screen: Screen, namespace: str | None, *, wide: bool
) -> Iterator[str]:
    """The summary and the table. wide: a row and the text for each group, and then the Runs in order.

    An outage is said again at the end if the first line may have scrolled away.
    """
    lines = list(_lines(document, screen, namespace, wide=wide))
    yield from lines
    if len(lines) > _LINES_IN_SIGHT and any(group["outage"] for group in document["groups"]):
        yield from ("", *_fitted(document["summary"].partition("; ")[0], screen))


def _lines(document: QueueDocument, screen: Screen, namespace: str | None, *, wide: bool) -> Iterator[str]:
    groups, now = document["groups"], datetime.fromisoformat(document["now"])
    where = f" in the namespace {namespace}: -A shows all" if namespace and not groups else ""
    for part in (document["summary"] + where).split("; "):
        yield from _fitted(part, screen)
    if groups:
        yield from table(
            _HEADINGS,
            [_row(group, namespace, now) for group in (groups if wide else _by_reason(groups))],
            screen,
            colours=_COLOURS,
            keep=_HEADINGS[:-2],
        )
    for missing in document.get("missingPods", ()):  # an older scheduler does not count them
        yield from _fitted(f"Runtime {_runtime(missing, namespace)}: {missing['text']}", screen)
    yield from competition_lines(document, screen, namespace, wide=wide)
    if wide:
        yield from _messages(groups, screen, namespace)
        yield from _runs(document, screen, namespace, now)


def _row(group: _Group, namespace: str | None, now: datetime) -> tuple[object, ...]:
    cause = TIER_LABELS.get(group["tier"]), _reason(group)
    times = format_duration(group["ageSeconds"]), _next_try(group, now)
    return _runtime(group, namespace), group["count"], *cause, *times, group["oldest"], group["needs"]


def _runtime(group: _Group, namespace: str | None) -> str:
    return str(group["runtime"]) if namespace else f"{group['namespace']}/{group['runtime']}"


def _reason(group: _Group) -> str:
    return str(group["reason"] or group["state"].capitalize())


def _next_try(group: _Group, now: datetime) -> str | None:
    if group["nextTry"] is None:
        return _WITHOUT_TIMER.get(group["state"])
    timer = f"in {format_duration((datetime.fromisoformat(group['nextTry']) - now).total_seconds())}"
    return f"on change or {timer}" if group["state"] == "waiting" else timer


def _messages(groups: Sequence[_Group], screen: Screen, namespace: str | None) -> Iterator[str]:
    messages = dict.fromkeys(
        f"{_runtime(group, namespace)}: {_reason(group)} ({group['plugin']}): {group['message']}"
        for group in groups
        if group["plugin"]
    )
    for message in messages:
        yield ""
        yield from _fitted(message, screen)


def _runs(document: QueueDocument, screen: Screen, namespace: str | None, now: datetime) -> Iterator[str]:
    runs = [document["groups"][run["group"]] | run for run in document["runs"]]
    tenants = any(run.get("tenant") is not None for run in runs)
    places: Counter[object] = Counter()
    rows = []
    for run in runs:
        tenant, runtime = run.get("tenant"), _runtime(run, namespace)
        line = None if tenant is None else (runtime, tenant)
        places[line] += 1
        whose = (runtime, tenant_text(tenant)) if tenants else (runtime,)
        rows.append((places[line], run["name"], *whose, _reason(run), _next_try(run, now), run["needs"]))
    if rows:
        headings = [heading for heading in _RUN_HEADINGS if tenants or heading != "TENANT"]
        yield ""
        if tenants:
            yield from _fitted(
                "Each tenant has its own places: freed room goes to tenants by their use.", screen
            )
        yield from table(headings, rows, screen, keep=_RUN_HEADINGS[:2])
        if more := sum(document["states"].values()) - len(rows):
            yield f"and {more} more: raise --max-runs"


def _fitted(text: str, screen: Screen) -> list[str]:
    return wrapped(printable(text), screen.columns) if screen.columns else [printable(text)]
