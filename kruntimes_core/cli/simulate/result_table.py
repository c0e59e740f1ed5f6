"""Formats the result of a simulation as tables."""

from collections.abc import Collection, Iterator
from itertools import groupby

from kruntimes_core.cli.simulate.limit_table import limit_lines
from kruntimes_core.model.messages import counted
from kruntimes_core.output.screen import Screen
from kruntimes_core.output.table import NONE, table
from kruntimes_core.output.text import printable
from kruntimes_core.simulation.figures import BREAKDOWNS, BY_LABEL, ambiguous_runtimes, rows_of, runtime_name
from kruntimes_core.simulation.results import real_waits_by_tenant
from kruntimes_core.simulation.simulation_format import (
    WAIT_FIGURES,
    RealWaits,
    Row,
    RunFigures,
    Simulation,
    UnplacedRuns,
    Waits,
)
from kruntimes_core.simulation.workload import TENANT_LABEL

_SHOWN_ROWS = 20
_EXACT_SECONDS = 120
_HOUR = 3600


def result_lines(document: Simulation, screen: Screen) -> Iterator[str]:
    """Yield lines that show the waits, the use of each resource and limit, and why Runs were never placed."""
    runs = document["runs"]
    ambiguous = ambiguous_runtimes(document)
    placed = f"{runs['placed']} of {counted(runs['total'], 'Run')} placed"
    yield f"{placed} in {seconds_text(document['seconds'])} of simulated time, from {document['startTime']}."
    if runs["placed"]:
        yield _wait_sentence(document["waitSeconds"])
    yield ""
    yield from _wait_table(document, ambiguous, screen)
    if real := document["realWaits"]:
        yield ""
        yield from _real_wait_table(real, document, screen)
    if used := document["utilization"]:
        yield ""
        rows = [(runtime_name(entry, ambiguous), entry["resource"], _share(entry["mean"])) for entry in used]
        yield from table(("RUNTIME", "RESOURCE", "MEAN USE"), rows, screen)
    yield from limit_lines("LIMIT FOR", document["limitUse"], screen)
    if unplaced := document["unplaced"]:
        yield ""
        headings = ("NEVER PLACED", "RUNTIME", "FIRST", "PLUGIN", "REASON", "MESSAGE")
        yield from table(
            headings, (_unplaced_row(entry, ambiguous) for entry in unplaced[:_SHOWN_ROWS]), screen
        )
        if len(unplaced) > _SHOWN_ROWS:
            yield f"and {counted(len(unplaced) - _SHOWN_ROWS, 'more reason')}: see -o yaml"


def _unplaced_row(entry: UnplacedRuns, ambiguous: Collection[str]) -> tuple[object, ...]:
    runtime = runtime_name(entry, ambiguous)
    return entry["runs"], runtime, entry["first"], entry["plugin"], entry["reason"], entry["message"]


def _wait_sentence(waits: Waits[float | None]) -> str:
    if not waits["max"]:
        return "Every placed Run started at once."
    mean, p95, longest = map(seconds_text, (waits["mean"], waits["p95"], waits["max"]))
    return f"They waited {mean} on average. 95% started within {p95}, and the longest wait was {longest}."


def _row_groups(
    document: Simulation, ambiguous: Collection[str]
) -> Iterator[tuple[str, str, list[tuple[str | None, Row]]]]:
    """Yield the groups of rows to show, each with the word for one of its rows and for several."""
    for breakdown, entries in rows_of(document, ambiguous).items():
        key = BREAKDOWNS[breakdown]
        if breakdown == BY_LABEL:
            for label, values in groupby(entries, lambda entry: entry[1].get("label")):
                yield key, f"values of {label}", list(values)
        # A single entry would only repeat the row of all Runs.
        elif len(entries) > 1:
            yield key, f"{key}s", entries


def _wait_table(document: Simulation, ambiguous: Collection[str], screen: Screen) -> Iterator[str]:
    rows = [_row("all", document)]
    notes = []
    for key, plural, entries in _row_groups(document, ambiguous):
        if len(entries) > _SHOWN_ROWS:
            notes.append(
                f"of {len(entries)} {plural}, the {_SHOWN_ROWS} with the most Runs are shown: see -o yaml"
            )
            entries = sorted(entries, key=lambda item: -item[1]["runs"]["total"])[:_SHOWN_ROWS]
        rows += [_row(f"{key} {name or NONE}", figures) for name, figures in entries]
    yield from table(("WAITS OF", "RUNS", "PLACED", *(key.upper() for key in WAIT_FIGURES)), rows, screen)
    yield from notes
    if document["tenantLabel"] != TENANT_LABEL and len(document["byTenant"]) > 1:
        yield printable(f"the tenants are the values of the label {document['tenantLabel']}")


def _real_wait_table(overall: RealWaits, document: Simulation, screen: Screen) -> Iterator[str]:
    """Yield a table that compares the real waits with the simulated ones, overall and by tenant."""
    latency = seconds_text(document["startLatencySeconds"])
    yield f"The Runs that also started in the cluster, simulated with a start latency of {latency}:"
    entries = [("all", overall)]
    if len(document["byTenant"]) > 1:
        tenants = list(real_waits_by_tenant(document).items())
        if len(tenants) > _SHOWN_ROWS:
            tenants = sorted(tenants, key=lambda item: -item[1]["runs"])[:_SHOWN_ROWS]
        entries += [(f"tenant {tenant or NONE}", waits) for tenant, waits in tenants]
    headings = ("WAITS OF", "RUNS", "REAL MEAN", "SIMULATED MEAN", "REAL P95", "SIMULATED P95")
    yield from table(headings, [_real_row(title, waits) for title, waits in entries], screen)


def _real_row(title: str, waits: RealWaits) -> tuple[object, ...]:
    real = waits["real"]
    simulated = waits["simulated"]
    figures = real["mean"], simulated["mean"], real["p95"], simulated["p95"]
    return title, waits["runs"], *map(seconds_text, figures)


def _row(title: str, entry: RunFigures) -> tuple[object, ...]:
    waits = (seconds_text(entry["waitSeconds"][key]) for key in WAIT_FIGURES)
    return title, entry["runs"]["total"], entry["runs"]["placed"], *waits


def seconds_text(seconds: float | None) -> str | None:
    """Format a short duration with three digits, and round a long one to two units, as in `19d23h`."""
    if seconds is None:
        return None
    if seconds < _EXACT_SECONDS:
        return f"{round(seconds, 3):.3g}s"
    # kubectl's format for ages would not do, because it rounds down, and often to one unit.
    whole_seconds = round(seconds)
    if whole_seconds < _HOUR:
        return _two_units(*divmod(whole_seconds, 60), "m", "s")
    minutes = round(seconds / 60)
    if minutes < 48 * 60:
        return _two_units(*divmod(minutes, 60), "h", "m")
    return _two_units(*divmod(round(seconds / _HOUR), 24), "d", "h")


def _two_units(large: int, small: int, large_unit: str, small_unit: str) -> str:
    return f"{large}{large_unit}" + (f"{small}{small_unit}" if small else "")


def _share(share: float | None) -> str | None:
    return None if share is None else f"{share:.1%}"
