"""Measures the engine, and prints tables of the figures, the cost of the hooks, and how both grow."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import asdict

from kruntimes_core.bench.engine.driver import EngineSetup, fine_clock, processor_clock
from kruntimes_core.bench.engine.measurement import Document, EngineBench
from kruntimes_core.bench.engine.shape import Shape
from kruntimes_core.bench.engine.workloads import WHOLE, WORKLOADS, Timed
from kruntimes_core.bench.figures import MICROSECONDS
from kruntimes_core.cli.commands import Exit
from kruntimes_core.cli.plan_setup import build_plugins
from kruntimes_core.engine.engine import Settings
from kruntimes_core.framework.configuration import configuration_or_values_from
from kruntimes_core.framework.plugin_registry import PluginFile
from kruntimes_core.model.messages import counted
from kruntimes_core.model.watch import source_of
from kruntimes_core.output.documents import show_result
from kruntimes_core.output.screen import Screen, follow, print_notes
from kruntimes_core.output.table import table
from kruntimes_core.planner.watched_input import declared_watches

_MICROSECONDS_PER_SECOND = 1_000_000
# A rate per second means little for anything that takes fewer microseconds than this.
_MIN_MICROSECONDS_FOR_RATE = 0.5
FIGURES = ("WORKLOAD", "FIGURE", "MEDIAN", "LOWEST", "HIGHEST", "UNIT", "PER SECOND")
HOOKS = ("WORKLOAD", "PLUGIN", "HOOK", "CALLS", "MICROSECONDS", "NANOSECONDS PER CALL")
_STEPS = (
    "The steps of a placement are seeing the Run (arrive), choosing its Pod (decide), binding it (send),",
    "seeing the bind (echo), seeing the Run end (end), and retrying the Runs that wait (offer).",
)
GROWTH = ("WORKLOAD", "GROWS WITH", "FROM", "TO", "FIGURE", "FIRST", "LAST", "UNIT", "EXPONENT", "OF CALLS")
# Show a hook only if its time or number of calls grows, and its cost is not negligible.
_MIN_SHOWN_EXPONENT = 0.2
_MIN_SHOWN_MICROSECONDS = 1.0
# Figures vary by this much even on a quiet machine.
_NOISE_SHARE = 0.1
_PLACING_WORKLOADS = frozenset(
    workload.name for workload in WORKLOADS if isinstance(workload, Timed) and workload.places
)


def measure_and_show(
    shape: Shape,
    workloads: Collection[str],
    config: str | None,
    plugin_files: Sequence[PluginFile],
    *,
    repeat: int,
    growth: bool,
    form: str,
) -> Exit:
    """Measure the engine, and print the results as tables or as JSON.

    workloads: the names of the workloads to measure. If it is empty, all are measured.
    Raises: `InputError` for a bad configuration or a broken plugin.
    """
    configuration = configuration_or_values_from(config, plugin_files)
    registry, calls, profiles = build_plugins(configuration, plugin_files)
    setup = EngineSetup(
        profiles, Settings.of(configuration), processor_clock, fine_clock, config, registry.current
    )
    print_notes(
        dict.fromkeys(
            f"the plugin {declared.plugin} sees no {source_of(declared.watch).title} here,"
            " and no Pod is on a Node"
            for declared in declared_watches(profiles)
        )
    )
    chosen = [workload for workload in WORKLOADS if not workloads or workload.name in workloads]
    bench = EngineBench(chosen, shape, setup, repeat, growth)
    follow(calls.values(bench.run()), "measuring", bench.steps)
    show_result(bench.document(), form, lambda screen: tables(bench, screen))
    print_notes(notes(bench))
    return Exit.DONE


def tables(bench: EngineBench, screen: Screen) -> Iterator[str]:
    """Yield the lines of the report: the cluster's size, the figures, the hooks and the growth."""
    yield ", ".join(f"{name} {size:,}" for name, size in asdict(bench.shape).items())
    yield ""
    yield from table(FIGURES, [row for result in bench.measured for row in _figure_rows(result)], screen)
    if any(result["name"] in _PLACING_WORKLOADS for result in bench.measured):
        yield from _STEPS
    hooks = [row for result in bench.measured for row in _hook_rows(result)]
    if hooks:
        yield ""
        yield from table(HOOKS, hooks, screen)
        yield from (line for result in bench.measured for line in _cpu_contention_warning(result))
    if bench.growth:
        yield ""
        yield from table(GROWTH, [row for growth in bench.growth for row in _growth_rows(growth)], screen)


def notes(bench: EngineBench) -> Iterator[str]:
    """Yield a note for each workload that is meant to place its Runs, but left some of them waiting."""
    for result in bench.measured:
        if result["name"] in _PLACING_WORKLOADS and result["placed"] < result["units"]:
            others = "other waits" if result["units"] - result["placed"] == 1 else "others wait"
            runs = f"{result['placed']} of {counted(result['units'], 'Run')}"
            yield f"{result['name']}: {runs} found a Pod, and the {others}"


def _figure_rows(measured: Document) -> Iterator[tuple[object, ...]]:
    each = f" a {measured['each']}" if measured["units"] is not None else ""
    for figure in measured["figures"]:
        values = (_amount(figure[key]) for key in ("median", "lowest", "highest"))
        yield measured["name"], figure["name"], *values, figure["unit"] + each, _rate_text(figure)


def _rate_text(figure: Document) -> str | None:
    """Format a time as a rate per second. Return None if the figure is not a time, or is too short."""
    if figure["unit"] != MICROSECONDS or figure["median"] < _MIN_MICROSECONDS_FOR_RATE:
        return None
    return f"{_MICROSECONDS_PER_SECOND / figure['median']:,.0f}"


def _hook_rows(measured: Document) -> Iterator[tuple[object, ...]]:
    for cost in measured["hooks"]:
        if cost["calls"]:
            numbers = (_amount(cost[key]) for key in ("calls", "microseconds", "nanosecondsACall"))
            yield measured["name"], cost["plugin"], cost["hook"], *numbers


def _cpu_contention_warning(measured: Document) -> Iterator[str]:
    """Yield a warning if other processes took enough CPU time to distort the cost of the hooks."""
    share = measured["waited"] or 0.0
    if share >= _NOISE_SHARE:
        meanwhile = f"other processes had the CPU for {share:.0%} of the measured time"
        yield f"{measured['name']}: hooks look slower than they are: {meanwhile}"


def _growth_rows(growth: Document) -> Iterator[tuple[object, ...]]:
    common_cells = (growth["workload"], growth["with"], *_first_and_last(growth["sizes"], ",.0f"))
    for figure in growth["figures"]:
        if figure["name"] == WHOLE or len(growth["figures"]) == 1:
            ends = _first_and_last(figure["medians"])
            yield *common_cells, figure["name"], *ends, figure["unit"], f"{figure['exponent']:.2f}", None
    for hook in filter(_is_shown, growth["hooks"]):
        ends = _first_and_last(hook["microseconds"])
        name = f"{hook['plugin']} {hook['hook']}"
        exponents = (f"{hook['exponent']:.2f}", f"{hook['callsExponent']:.2f}")
        yield *common_cells, name, *ends, MICROSECONDS, *exponents


def _is_shown(hook: Document) -> bool:
    grows = max(hook["exponent"], hook["callsExponent"]) >= _MIN_SHOWN_EXPONENT
    return bool(grows and hook["microseconds"][-1] >= _MIN_SHOWN_MICROSECONDS)


def _first_and_last(values: Sequence[float], form: str = ",.1f") -> tuple[str, str]:
    return format(values[0], form), format(values[-1], form)


def _amount(value: float) -> str:
    return f"{value:,.1f}"
