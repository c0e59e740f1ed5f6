"""Formats a comparison as tables of the overall figures, the rows that differ, and the checks."""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from kruntimes_core.cli.simulate.limit_table import limit_lines
from kruntimes_core.cli.simulate.result_table import seconds_text
from kruntimes_core.model.messages import counted
from kruntimes_core.output.screen import Screen
from kruntimes_core.output.table import table
from kruntimes_core.output.text import printable
from kruntimes_core.simulation.comparison_format import ComparedFigure, Comparison
from kruntimes_core.simulation.figures import (
    BREAKDOWNS,
    BY_LABEL,
    OF_PLACED_RUNS,
    SECONDS,
    SLOT_SHARE,
    UNPLACED,
    UTILIZATION,
    is_time,
)
from kruntimes_core.simulation.simulation_format import RealWaits

_ROW_WAITS = ("waitSeconds.mean", "waitSeconds.p99")
_ROW_FIGURES = (UNPLACED, *_ROW_WAITS, SLOT_SHARE)
_MOST_ROWS = 12
_MOST_LABEL_ROWS = 40
_HOUR = 3600
_MEANINGS = {
    "waitSeconds.p": "p50, p95, p99: 50%, 95% or 99% of the placed Runs started within this time.",
    "boundedSlowdown.": (
        "boundedSlowdown: how many times as long a Run takes because it waits, if it counts as at least 10 s;"
        " 1 is best."
    ),
    SECONDS: "seconds: how long the whole workload takes.",
    f"{UTILIZATION}[": "utilization: the share of the Pods' capacity that is in use, from 0 to 1.",
    SLOT_SHARE: f"{SLOT_SHARE}: the tenant's share of the slots while several tenants wait, from 0 to 1.",
}
"""Explanations of the less obvious figures. A key is the start of a figure's name without its row."""
_COLOURS = {"RESULT": {"Failed": "red", "Passed": "green"}}


def comparison_lines(document: Comparison, screen: Screen, *, saved: bool) -> Iterator[str]:
    """Yield the lines of a comparison. Each figure has the name that `--fail-if` accepts for it.

    saved: whether the two sides are results that were read from files.
    """
    figures = document["figures"]
    yield printable(f"A: {document['a']['file']}")
    yield printable(f"B: {document['b']['file']}")
    yield from _mean_waits(figures["waitSeconds.mean"])
    yield _method_sentence(document["seeds"], saved=saved)
    if waits := document["realWaits"]:
        yield _real_waits_sentence(waits)
    utilizations = [name for name in figures if name.startswith(f"{UTILIZATION}[")]
    overall = [name for name in ("runs.total", UNPLACED, *OF_PLACED_RUNS, SECONDS) if name in figures]
    listed = [*overall, *utilizations]
    yield from _table("FIGURE", listed, document, screen)
    for breakdown, key in BREAKDOWNS.items():
        if breakdown == BY_LABEL:
            title, names, most = "BY LABEL", _of_labels(figures), _MOST_LABEL_ROWS
        else:
            title, names, most = f"DIFFERENT BY {key.upper()}", _differing(figures, breakdown), _MOST_ROWS
        largest = set(sorted(names, key=lambda name: _rank(name, figures[name]))[:most])
        shown = [name for name in names if name in largest]
        listed += shown
        if shown:
            yield from _table(title, shown, document, screen)
        omitted = len(names) - len(shown)
        if omitted:
            yield f"... and {counted(omitted, 'smaller difference')}: see -o json"
    yield ""
    yield from meanings(listed)
    yield "--fail-if takes the names in the first column, as in --fail-if 'waitSeconds.p99>+10%'."
    yield from _limits(document, screen)
    if checks := document["failIf"]:
        rows = [
            (check["condition"], "Failed" if check["failed"] else "Passed", check["message"])
            for check in checks
        ]
        yield ""
        yield from table(("FAIL IF", "RESULT", "MESSAGE"), rows, screen, colours=_COLOURS)


def _limits(document: Comparison, screen: Screen) -> Iterator[str]:
    """Yield a table of the limits of each side that has some."""
    of_a = document["a"]["limitUse"]
    of_b = document["b"]["limitUse"]
    yield from limit_lines("LIMIT OF A FOR", of_a, screen)
    yield from limit_lines("LIMIT OF B FOR", of_b, screen)
    if (of_a or of_b) and len(document["seeds"]) > 1:
        yield "A peak use is the highest of any seed, and not a mean."


def meanings(names: Iterable[str]) -> Iterator[str]:
    """Explain each kind of figure among `names` whose meaning is not obvious, in one line each."""
    paths = [name if name.startswith(UTILIZATION) else _without_row(name) for name in names]
    return (line for start, line in _MEANINGS.items() if any(path.startswith(start) for path in paths))


def _without_row(name: str) -> str:
    """Remove the row, such as `byTenant[a].`, from the start of a figure's name."""
    return name.rpartition("].")[2]


def _mean_waits(figure: ComparedFigure) -> Iterator[str]:
    if figure["a"] is not None and figure["b"] is not None:
        a = shown_figure(SECONDS, figure["a"])
        b = shown_figure(SECONDS, figure["b"])
        yield f"Placed Runs wait {a} on average with A, and {b} with B."


def _method_sentence(seeds: Sequence[int], *, saved: bool) -> str:
    """Say how many simulations the figures come from, and whether a difference may be chance."""
    if saved:
        return "One saved simulation on each side, so there is no interval."
    if not seeds:
        return (
            "The workload has no randomness, so each ran once: the differences are exact for this workload."
        )
    if len(seeds) == 1:
        return f"One seed ({seeds[0]}), so there is no interval: a difference may be chance."
    simulations = f"{len(seeds)} simulations (seeds {seeds[0]} to {seeds[-1]})"
    return f"The figures are means of {simulations}. A difference whose interval includes 0 may be chance."


def _real_waits_sentence(waits: RealWaits) -> str:
    """Compare the real waits in the cluster with the simulated waits of A, in one sentence."""
    real, simulated = (
        f"{seconds_text(figures['mean'])} (p95 {seconds_text(figures['p95'])})"
        for figures in (waits["real"], waits["simulated"])
    )
    runs = counted(waits["runs"], "Run")
    return f"The mean wait of {runs} was {real} in the cluster, and is {simulated} in A."


def _of_labels(figures: Mapping[str, ComparedFigure]) -> list[str]:
    """Return the names of the figures to show for `--by`. The user asked for them, so equal ones count."""
    return [
        name
        for name, figure in figures.items()
        if name.startswith(f"{BY_LABEL}[")
        and (name.endswith(_ROW_WAITS) or (name.endswith(UNPLACED) and (figure["a"] or figure["b"])))
    ]


def _differing(figures: Mapping[str, ComparedFigure], breakdown: str) -> list[str]:
    """Return the names of a breakdown's figures that differ by more than chance.

    Any difference in unplaced Runs counts. A breakdown with one row is skipped, because it repeats the total.
    """
    names = [name for name in figures if name.startswith(f"{breakdown}[") and name.endswith(_ROW_FIGURES)]
    if sum(name.endswith(UNPLACED) for name in names) == 1:
        return []
    return [
        name
        for name in names
        if figures[name]["a"] != figures[name]["b"]
        and (name.endswith(UNPLACED) or not _includes_zero(figures[name]["interval"]))
    ]


def _includes_zero(interval: Sequence[float] | None) -> bool:
    return interval is not None and interval[0] <= 0 <= interval[1]


def _rank(name: str, figure: ComparedFigure) -> tuple[bool, float]:
    """Return a sort key that puts unplaced Runs first, and then the largest differences."""
    return not name.endswith(UNPLACED), -abs(figure["difference"] or 0)


def _table(title: str, names: Sequence[str], document: Comparison, screen: Screen) -> Iterator[str]:
    headings = [title, "A", "B", "B - A", "CHANGE"]
    if len(document["seeds"]) > 1:
        headings.append(f"{document['confidence']:.0%} INTERVAL")
    yield ""
    yield from table(
        headings, (_row(name, document["figures"][name])[: len(headings)] for name in names), screen
    )


def _row(name: str, figure: ComparedFigure) -> list[str | None]:
    difference = figure["difference"]
    relative = figure["relative"]
    interval = figure["interval"]
    if difference is None:
        change = None
    elif not difference:
        change = "0%"
    else:
        change = "from 0" if relative is None else f"{relative:+.1%}"
    ends = " to ".join(str(shown_figure(name, end, "+")) for end in interval) if interval else None
    return [
        name,
        shown_figure(name, figure["a"]),
        shown_figure(name, figure["b"]),
        shown_figure(name, difference, "+"),
        change,
        ends,
    ]


def shown_figure(name: str, value: float | None, sign: str = "-") -> str | None:
    """Format a figure with four significant digits, or with all digits before the point.

    A time gets its unit, and is rounded to two units if it is an hour or longer.

    sign: "+" to show the sign of a positive value too.
    """
    if value is None:
        return None
    unit = "s" if is_time(_without_row(name)) else ""
    if not value:
        return f"0{unit}"
    if unit and abs(value) >= _HOUR:
        return ("-" if value < 0 else sign.strip("-")) + str(seconds_text(abs(value)))
    return (f"{value:{sign}.0f}" if abs(value) >= 10**3 else f"{value:{sign}.4g}") + unit
