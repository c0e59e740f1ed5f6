"""What `kruntimes queue` prints: a summary, a row for each Runtime and reason, and details on request."""

import shlex
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import datetime

from kruntimes_core.cli.competition_output import competition_lines, runtime_text
from kruntimes_core.cli.options import ClusterOptions
from kruntimes_core.cli.plan_setup import defaults_warning, usage_warning
from kruntimes_core.cli.printed_commands import on_cluster, replacement_notes
from kruntimes_core.engine.decisions import HOST, Tier
from kruntimes_core.explanation.competition import tenant_text
from kruntimes_core.explanation.queue_document import (
    RowDocument,
    RowPart,
    by_reason,
    row_document,
    summary_parts,
)
from kruntimes_core.explanation.queue_format import GroupDocument, QueueDocument, QuotaDocument
from kruntimes_core.explanation.waiting_words import FITS, about, counted_ago
from kruntimes_core.model.times import format_duration
from kruntimes_core.output.documents import show_result
from kruntimes_core.output.screen import Screen, print_notes, write_output
from kruntimes_core.output.table import table_of

_Row = dict[str, object]
"""The cells of a row, by heading."""
_KEPT_COLUMNS = ("RUNTIME", "RUNS", "FITS", "REASON", "URGENCY", "AGE", "ALL START IN")
_COLOURS = {"FITS": {FITS[Tier.NOW]: "yellow", FITS[Tier.NEVER]: "red", FITS[Tier.ERROR]: "magenta"}}
_LINES_IN_SIGHT = 20
"""This many lines fit even a small terminal, with the notes and the prompt after them."""
_WITHOUT_TIMER = {"waiting": "on change", "queued": "now", "backoff": "now"}


def show_queue(
    document: QueueDocument, form: str, namespace: str | None, cluster: ClusterOptions, *, watching: bool
) -> None:
    """Print a queue document in the given form, followed by its notes.

    namespace: the only namespace in the document, or None if it may have several.
    watching: whether more documents will follow.
    """
    show(
        document, form, lambda screen: queue_lines(document, screen, namespace, wide=form == "wide"), watching
    )
    if form in ("table", "wide") and not watching:
        print_notes(replacement_notes(document["pausedPods"], document["basis"]["source"], cluster))
        print_notes(_cautions(document))
    if form == "table" and not watching:
        print_notes(_hints(_by_reason(document["groups"]), cluster))


def show(
    document: QueueDocument | QuotaDocument,
    form: str,
    lines: Callable[[Screen], Iterable[str]],
    watching: bool,
) -> None:
    """Print the warnings of a document, then the document or its `lines`, and then its notes."""
    print_notes(defaults_warning(document["basis"].get("configurationProblem")))
    print_notes(usage_warning(document["basis"].get("usageProblem")))
    if watching and form == "yaml":
        write_output("---")
    show_result(
        document, form, lambda screen: [document["now"], *lines(screen), ""] if watching else lines(screen)
    )
    print_notes(document["basis"]["notes"])


def _cautions(document: QueueDocument) -> Iterator[str]:
    if any(missing["pods"] for missing in document["missingPods"]):
        yield "if you add Pods, raise replicas in the Runtime's manifest too, or its next apply removes them"
        yield "without the guard, removing them ends their Runs"


def _hints(rows: Sequence[RowDocument], cluster: ClusterOptions) -> Iterator[str]:
    if any(row["groups"] > 1 for row in rows):
        yield "split the rows by what the Runs need: add -o wide"
    if blocked := next((row for row in rows if row["tier"]), None):
        why = shlex.join(["kruntimes", "why", f"{blocked['namespace']}/{blocked['oldest']}"])
        yield f"see what would help: {on_cluster(why, cluster)}"


def _by_reason(causes: Sequence[GroupDocument]) -> list[RowDocument]:
    """Merge the causes into one row for each Runtime and reason."""
    return [row_document(row[0], [_part(cause) for cause in row]) for row in by_reason(causes)]


def _part(cause: GroupDocument) -> RowPart:
    return RowPart(cause["count"], cause["lastExpectedStartSeconds"], cause["plugin"], cause["message"])


def queue_lines(
    document: QueueDocument, screen: Screen, namespace: str | None, *, wide: bool
) -> Iterator[str]:
    """Yield the summary and the table of a queue.

    An outage is repeated at the end if the first line may have scrolled away.

    wide: whether to show a row and a message for each cause, and then the Runs in order.
    """
    lines = list(_lines(document, screen, namespace, wide=wide))
    yield from lines
    if len(lines) > _LINES_IN_SIGHT and any(cause["outage"] for cause in document["groups"]):
        yield from ("", *screen.wrap(summary_parts(document)[0]))


def _lines(document: QueueDocument, screen: Screen, namespace: str | None, *, wide: bool) -> Iterator[str]:
    causes = document["groups"]
    now = datetime.fromisoformat(document["now"])
    where = f" in the namespace {namespace}: -A shows all" if namespace and not causes else ""
    *outage, counts = summary_parts(document)
    for part in (*outage, counts + where):
        yield from screen.wrap(part)
    if causes:
        shown = causes if wide else _by_reason(causes)
        estimates = any(cause["lastExpectedStartSeconds"] is not None for cause in shown)
        timers = any(cause["nextTry"] for cause in shown)
        rows = [_row(cause, namespace, now) for cause in shown]
        optional = {"ALL START IN": estimates, "NEXT TRY": wide or timers, "URGENCY": _has_urgent(rows)}
        yield from table_of(rows, optional, screen, _COLOURS, _KEPT_COLUMNS)
        if estimates:
            yield from screen.wrap("Start times are estimates, from the recent pace of similar Runs.")
    for missing in document["missingPods"]:
        text = missing["text"] + counted_ago(missing["at"], now)
        yield from screen.wrap(f"Runtime {runtime_text(missing, namespace)}: {text}")
    yield from competition_lines(document, screen, namespace, wide=wide)
    if wide:
        yield from _messages(causes, screen, namespace)
        yield from _run_lines(document, screen, namespace, now)


def _has_urgent(rows: Sequence[_Row]) -> bool:
    return any(row["URGENCY"] for row in rows)


def _row(cause: GroupDocument, namespace: str | None, now: datetime) -> _Row:
    return {
        "RUNTIME": runtime_text(cause, namespace),
        "RUNS": cause["count"],
        "FITS": FITS.get(cause["tier"] or ""),
        "REASON": _reason(cause),
        "URGENCY": cause.get("urgency") or None,
        "AGE": format_duration(cause["ageSeconds"]),
        "ALL START IN": _expected_start_text(cause, cause["lastExpectedStartSeconds"]),
        "NEXT TRY": _next_try(cause, cause["nextTry"], now),
        "OLDEST": cause["oldest"],
        "NEEDS": cause["needs"],
    }


def _expected_start_text(cause: GroupDocument, seconds: float | None) -> str | None:
    if seconds is not None:
        return about(seconds)
    return "unknown" if cause["tier"] == Tier.NOW else None


def _reason(cause: GroupDocument) -> str:
    return cause["reason"] or cause["state"].capitalize()


def _next_try(cause: GroupDocument, at: str | None, now: datetime) -> str | None:
    if at is None:
        return _WITHOUT_TIMER.get(cause["state"])
    timer = f"in {format_duration((datetime.fromisoformat(at) - now).total_seconds())}"
    return f"on change or {timer}" if cause["state"] == "waiting" else timer


def _messages(causes: Sequence[GroupDocument], screen: Screen, namespace: str | None) -> Iterator[str]:
    messages = dict.fromkeys(
        f"{runtime_text(cause, namespace)}: {_reason(cause)} ({_source(cause)}): {cause['message']}"
        for cause in causes
        if cause["reason"]
    )
    for message in messages:
        yield ""
        yield from screen.wrap(message)


def _source(cause: GroupDocument) -> str:
    return "the scheduler" if cause["plugin"] in (HOST, None) else str(cause["plugin"])


def _run_lines(
    document: QueueDocument, screen: Screen, namespace: str | None, now: datetime
) -> Iterator[str]:
    """Yield a table of the Runs in order. Each tenant of a Runtime, and its urgent Runs, count from 1."""
    runs = document["runs"]
    has_tenants = any(run["tenant"] is not None for run in runs)
    positions: Counter[object] = Counter()
    rows: list[_Row] = []
    for run in runs:
        cause = document["groups"][run["group"]]
        tenant = run["tenant"]
        runtime = runtime_text(cause, namespace)
        urgency = run.get("urgency") or None
        tenant_queue = None if tenant is None else (runtime, None if urgency else tenant)
        positions[tenant_queue] += 1
        rows.append(
            {
                "PLACE": positions[tenant_queue],
                "RUN": run["name"],
                "RUNTIME": runtime,
                "TENANT": tenant_text(tenant),
                "URGENCY": urgency,
                "REASON": _reason(cause),
                "STARTS IN": _expected_start_text(cause, run["expectedStartSeconds"]),
                "NEXT TRY": _next_try(cause, run["nextTry"], now),
                "NEEDS": cause["needs"],
            }
        )
    if rows:
        has_estimates = any(run["expectedStartSeconds"] is not None for run in runs)
        yield ""
        if has_tenants:
            rule = "Each tenant has its own queue. The tenant that has had the least goes first"
            yield from screen.wrap(f"{rule}, after the urgent Runs." if _has_urgent(rows) else f"{rule}.")
        optional = {"TENANT": has_tenants, "URGENCY": _has_urgent(rows), "STARTS IN": has_estimates}
        yield from table_of(rows, optional, screen, keep=("PLACE", "RUN"))
        omitted = sum(document["states"].values()) - len(rows)
        if omitted:
            yield f"and {omitted} more: raise --max-runs"
