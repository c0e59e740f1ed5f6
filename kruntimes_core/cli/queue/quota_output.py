"""What `kruntimes quota` prints: a row for each limit, and on request the Runs that use it or wait for it."""

from collections.abc import Iterator
from datetime import datetime

from kruntimes_core.cli.queue.output import show
from kruntimes_core.explanation.competition import tenant_text
from kruntimes_core.explanation.queue_format import QuotaDocument, QuotaRowDocument, SeatRunsDocument
from kruntimes_core.framework.limits import limited_runs
from kruntimes_core.model.messages import counted
from kruntimes_core.model.quantity import format_amount
from kruntimes_core.model.times import format_duration
from kruntimes_core.output.screen import Screen
from kruntimes_core.output.table import table, table_of
from kruntimes_core.output.text import printable

_HEADINGS = ("FOR", "NAMESPACE", "PLUGIN", "RESOURCE", "USED", "LIMIT", "WAITING")


def show_quota(document: QuotaDocument, form: str, namespace: str | None, *, watching: bool) -> None:
    """Print the quota document of a namespace, or of all for None, followed by its notes."""
    show(document, form, lambda screen: _lines(document, screen, namespace), watching)


def _lines(document: QuotaDocument, screen: Screen, namespace: str | None) -> Iterator[str]:
    rows = document["limits"]
    if rows:
        yield from table(
            _HEADINGS, map(_cells, rows), screen, keep=("FOR", "RESOURCE", "USED", "LIMIT", "WAITING")
        )
    # A mistyped namespace has rows too. Only those for all namespaces do not depend on it.
    own = [row for row in rows if row["namespace"]]
    if namespace and (own or not rows) and not any(row["used"] or row["waiting"] for row in own):
        yield f"no limit of the namespace {namespace} is in use: -A shows all"
    elif not rows:
        yield "no limit is in use"
    now = datetime.fromisoformat(document["now"])
    for row in rows:
        if "active" in row and "claimants" in row:
            where = f" in {row['namespace']}" if row["namespace"] else ""
            limit = f"{row['resource']} for {limited_runs(row['label'], row['value'])}{where}"
            yield from _run_lines(f"Using {limit}", row["active"], now, screen, in_order=False)
            yield from _run_lines(f"Waiting for {limit}", row["claimants"], now, screen, in_order=True)


def _cells(row: QuotaRowDocument) -> tuple[object, ...]:
    used = "unknown" if row["used"] is None else format_amount(row["used"])
    scope = (limited_runs(row["label"], row["value"]), row["namespace"] or "(all)")
    return *scope, row["plugin"], row["resource"], used, format_amount(row["limit"]), row["waiting"]


def _run_lines(
    title: str, listed: SeatRunsDocument, now: datetime, screen: Screen, *, in_order: bool
) -> Iterator[str]:
    """Yield a title with the number of the Runs, and a table of those that are listed."""
    if not listed["count"]:
        return
    elsewhere = (
        f", {listed['elsewhere']} of them in other namespaces (-A names them)" if listed["elsewhere"] else ""
    )
    yield ""
    yield printable(f"{title}: {counted(listed['count'], 'Run')}{elsewhere}")
    runs = listed["runs"]
    rows: list[dict[str, object]] = [
        {
            "PLACE": run["place"],
            "RUN": run["name"],
            "NAMESPACE": run["namespace"],
            "TENANT": tenant_text(run["tenant"]),
            "URGENCY": run["urgency"] or None,
            "REQUEST": format_amount(run["amount"]),
            "AGE": format_duration(max((now - datetime.fromisoformat(run["since"])).total_seconds(), 0)),
        }
        for run in runs
    ]
    if rows:
        optional = {"PLACE": in_order, "URGENCY": any(run["urgency"] for run in runs)}
        yield from table_of(rows, optional, screen, keep=("PLACE", "RUN"))
    if omitted := listed["count"] - listed["elsewhere"] - len(runs):
        yield f"and {omitted} more: raise --max-runs"
