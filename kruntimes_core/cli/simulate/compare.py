"""`kruntimes compare` compares two configurations on one workload, or two results of `simulate`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

import click

from kruntimes_core.cli.commands import Exit
from kruntimes_core.cli.options import PLUGIN, Count, examples, number_option, output_option
from kruntimes_core.cli.plugin_command import PluginCommand
from kruntimes_core.cli.simulate.live_options import LiveOptions, live_options
from kruntimes_core.cli.simulate.workload_options import WorkloadOptions, workload_options
from kruntimes_core.model.messages import InputError
from kruntimes_core.output.screen import follow, print_lines, print_note, print_notes, standard_output

if TYPE_CHECKING:
    from kruntimes_core.framework.configuration import Configuration
    from kruntimes_core.framework.plugin_registry import PluginFile
    from kruntimes_core.lab.simulation.comparison_format import Comparison
    from kruntimes_core.lab.simulation.conditions import Condition
    from kruntimes_core.lab.simulation.simulation_format import Simulation
    from kruntimes_core.lab.simulation.workloads import Workloads

_DEFAULT_SEEDS = 10
_MOST_SEEDS = 1_000


@click.command(
    cls=PluginCommand,
    epilog=examples(
        "kruntimes compare --live new.yaml",
        "kruntimes compare a.yaml b.yaml --trace runs.csv",
        "kruntimes compare a.yaml b.yaml --fail-if 'waitSeconds.p99>+10%'",
        "kruntimes compare before.json after.json",
    ),
)
@click.argument("arguments", nargs=-1, metavar="(A B [SCENARIO] | --live B)")
@workload_options
@live_options
@click.option(
    "--config", metavar="FILE", help="With --live: the configuration A. Default: ask the scheduler."
)
@number_option(
    "--seeds",
    kind=Count(1, _MOST_SEEDS),
    about=f"With how many seeds, counted from --seed, to simulate a random workload."
    f" Default: {_DEFAULT_SEEDS}.",
)
@click.option(
    "--fail-if",
    metavar="CONDITION",
    multiple=True,
    help="Exit with 1 if this is true of B: 'waitSeconds.p99>+10%' and '...>+0.5' are changes from A,"
    " '...>2' is B's own figure. May be given many times.",
)
@PLUGIN
@output_option(("table", "json", "yaml"), "How to show the comparison.")
def compare(
    *,
    arguments: tuple[str, ...],
    workload: WorkloadOptions,
    live: LiveOptions | None,
    config: str | None,
    seeds: int | None,
    fail_if: tuple[str, ...],
    plugin_files: tuple[PluginFile, ...],
    form: str,
) -> Exit:
    """Show how two configurations differ on one workload.

    A and B are configuration files, which are simulated with the same seeds on a SCENARIO, on --trace, or on
    an example. Or both are results that `simulate -o json` has written, as for two versions of a plugin.

    With --live, A is the configuration of the running scheduler, and the workload is that of the cluster.

    Exit codes: 0 compared, 1 a condition of --fail-if is true, 2 bad input, a broken plugin, or the cluster
    cannot be read.
    """
    # Imported late: help needs neither YAML nor the engine.
    from kruntimes_core.framework.configuration import configuration_from
    from kruntimes_core.lab.simulation.compared_files import read_compared
    from kruntimes_core.lab.simulation.comparison import Side, comparison_document
    from kruntimes_core.lab.simulation.conditions import parse_condition

    conditions = [parse_condition(text) for text in fail_if]
    _check_arguments(arguments, config, live=live is not None)
    workloads = None
    scenario = arguments[2] if arguments[2:] else None
    a: Configuration | Simulation
    b: Configuration | Simulation
    if live is None:
        files = arguments[:2]
        a, b = map(read_compared, files)
    else:
        from kruntimes_core.cli.simulate.live_input import SCHEDULERS, read_live

        workload.check_for_live(None)
        files = (config or SCHEDULERS, arguments[0])
        b = read_compared(arguments[0])
        if isinstance(b, dict):
            raise InputError(f"{arguments[0]} is a result: with --live, give a configuration")
        given = None if config is None else configuration_from(config)
        live_input = read_live(live, workload, given, plugin_files, new=b)
        live_input.say_how_to_repeat(
            workload, {"--seeds": [seeds] if seeds else [], "--fail-if": fail_if}, plugin_files
        )
        a = live_input.configuration
        workloads = live_input.workloads
    used_seeds: Sequence[int] = ()
    if isinstance(a, dict) and isinstance(b, dict):
        if scenario or seeds or plugin_files or workload.any_given:
            raise click.UsageError("two results are not simulated again: leave out the workload and --plugin")
        results = [[a], [b]]
    elif isinstance(a, dict) or isinstance(b, dict):
        result, configuration = files if isinstance(a, dict) else reversed(files)
        raise InputError(f"{result} is a result and {configuration} a configuration: give two of one kind")
    else:
        workloads = workloads or workload.read(scenario)
        if scenario is None:
            workloads = workloads.with_pod_history(print_note)
        if workloads.random:
            used_seeds = range(workloads.seed, workloads.seed + (seeds or _DEFAULT_SEEDS))
        elif seeds:
            print_note("--seeds has no effect: the workload has no randomness")
        results = _simulate_all((a, b), workloads, used_seeds or [workloads.seed], conditions, plugin_files)
    other_pods = workloads is not None and workloads.other_pods
    document = comparison_document(
        Side(files[0], results[0]), Side(files[1], results[1]), conditions, used_seeds, other_pods=other_pods
    )
    _show(document, form, saved=isinstance(a, dict))
    return Exit.NEGATIVE_RESULT if any(check["failed"] for check in document["failIf"]) else Exit.DONE


def _check_arguments(arguments: Sequence[str], config: str | None, *, live: bool) -> None:
    if live and len(arguments) != 1:
        advice = (
            "and A with --config if it is not the scheduler's"
            if arguments
            else "as in compare --live new.yaml"
        )
        raise click.UsageError(f"--live takes one file: give the configuration B, {advice}")
    if not live and config is not None:
        raise click.UsageError("--config is for --live: without that, give the two files A and B")
    if not live and len(arguments) < 2:
        raise click.UsageError("two files are needed: give A and B, or --live and B")
    if arguments[3:]:
        raise click.UsageError(f"unexpected argument {arguments[3]!r}: give A, B and at most one scenario")


def _simulate_all(
    configurations: Sequence[Configuration],
    workloads: Workloads,
    seeds: Sequence[int],
    conditions: Sequence[Condition],
    plugin_files: Sequence[PluginFile],
) -> list[list[Simulation]]:
    """Simulate each configuration with each seed, and return a list of results for each configuration."""
    from kruntimes_core.cli.simulate.running import SimulationRunner
    from kruntimes_core.lab.simulation.cluster_objects import lacking_resources
    from kruntimes_core.lab.simulation.conditions import check_rows
    from kruntimes_core.lab.simulation.figures import figures_to_expect
    from kruntimes_core.lab.simulation.results import result_of, tenant_label_of

    results: list[list[Simulation]] = [[], []]
    runners = [SimulationRunner(configuration, plugin_files) for configuration in configurations]

    def runs_done() -> Iterator[int]:
        """Run the simulations and store their results. Yield the number of Runs done, to show progress."""
        done = 0
        for seed in seeds:
            workload = first_workload if seed == seeds[0] else workloads.of(seed)
            for runner, documents in zip(runners, results, strict=True):
                with runner.started(workload) as (simulator, steps):
                    yield from (done + placed for placed in steps)
                documents.append(result_of(simulator, label))
                done += len(workload.arrivals)
                yield done

    first_workload = workloads.of(seeds[0])
    # Both sides are broken down by the same label, or their rows could not be compared.
    label = tenant_label_of(runner.next_profiles() for runner in runners)
    print_notes(lacking_resources(first_workload))
    # Find a mistyped row name before a long simulation. With more seeds, a later one may have it.
    if len(seeds) == 1 and any(condition.figure.breakdown for condition in conditions):
        check_rows(conditions, figures_to_expect(first_workload, label))
    follow(runs_done(), "comparing", len(configurations) * len(seeds) * len(first_workload.arrivals))
    return results


def _show(document: Comparison, form: str, *, saved: bool) -> None:
    from kruntimes_core.cli.simulate.comparison_output import comparison_lines
    from kruntimes_core.output.documents import write_json, write_yaml

    if form == "table":
        screen = standard_output()
        print_lines(comparison_lines(document, screen, saved=saved), screen)
    else:
        write = write_json if form == "json" else write_yaml
        write(document)
    print_notes(f"warning: {warning}" for warning in document["warnings"])
