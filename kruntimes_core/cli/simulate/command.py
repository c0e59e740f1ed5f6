"""`kruntimes simulate`: what a configuration would do with a workload."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import click

from kruntimes_core.cli.commands import Exit
from kruntimes_core.cli.options import CONFIG, PLUGIN, examples, output_option
from kruntimes_core.cli.plugin_command import PluginCommand
from kruntimes_core.cli.simulate.output_files import checked_outputs
from kruntimes_core.cli.simulate.workload_options import WorkloadOptions, workload_options
from kruntimes_core.output.screen import print_lines, standard_output

if TYPE_CHECKING:
    from kruntimes_core.framework.plugin_registry import PluginFile
    from kruntimes_core.lab.simulation.results import Document


def _print_schema(ctx: click.Context, _: click.Parameter, asked: bool) -> None:
    if asked and not ctx.resilient_parsing:
        from kruntimes_core.framework.configuration.schema import section_schema
        from kruntimes_core.lab.simulation.scenario import Scenario
        from kruntimes_core.output.documents import write_json

        write_json(section_schema(Scenario))
        ctx.exit()


@click.command(
    cls=PluginCommand,
    epilog=examples(
        "kruntimes simulate",
        "kruntimes simulate scenario.yaml --config config.yaml",
        "kruntimes simulate --trace runs.csv --pods 8 --capacity runs=4,cpu=8",
        "kruntimes simulate --trace runs.csv --pods-for 'waitSeconds.p99<=2'",
    ),
)
@click.argument("scenario", required=False, metavar="[SCENARIO]")
@workload_options
@click.option(
    "--pods-for",
    metavar="CONDITION",
    multiple=True,
    help="Find how many Pods each Runtime needs for this, as in 'waitSeconds.p99<=2', and simulate with them."
    " May be given many times.",
)
@CONFIG
@PLUGIN
@click.option(
    "--runs-out", metavar="FILE.csv", help="Also write each Run with its arrival, start, end and Pod."
)
@click.option("--html", metavar="FILE", help="Also write the result with charts, as one self-contained file.")
@click.option(
    "--schema",
    is_flag=True,
    is_eager=True,
    expose_value=False,
    callback=_print_schema,
    help="Print the JSON Schema of scenario files, and exit.",
)
@output_option(("table", "json", "yaml"), "How to show the result.")
def simulate(
    *,
    scenario: str | None,
    workload: WorkloadOptions,
    pods_for: tuple[str, ...],
    config: str | None,
    plugin_files: tuple[PluginFile, ...],
    runs_out: str | None,
    html: str | None,
    form: str,
) -> Exit:
    """Show how long the Runs of a workload would wait.

    The scheduler's engine and the installed plugins place the Runs of a SCENARIO file or of --trace in
    virtual time. Without either, the command simulates an example.

    Exit codes: 0 every Run was placed, 1 a Run was never placed or --pods-for is not met,
    2 bad input or a broken plugin.
    """
    # Imported late: help needs neither YAML nor the engine.
    from kruntimes_core.cli.simulate.running import simulate_once
    from kruntimes_core.framework.configuration import configuration_from
    from kruntimes_core.lab.simulation.fingerprint import fingerprint
    from kruntimes_core.lab.simulation.results import simulation_document
    from kruntimes_core.lab.simulation.sizing import parse_target, size_runtimes
    from kruntimes_core.lab.simulation.traces import write_runs

    targets = [parse_target(text) for text in pods_for]
    configuration = configuration_from(config)
    if targets and workload.trace is not None and not (workload.pods or workload.filenames):
        # Only a Pod to copy is needed; the note about a default number would mislead.
        workload = workload._replace(pods=1)
    workloads = workload.read(scenario)
    rules = [file for file in (config, *(one.file for one in plugin_files)) if file]
    outputs = checked_outputs({"--runs-out": runs_out, "--html": html}, [*workloads.files, *rules])
    drawn = workloads.of(workloads.seed)
    if targets:
        drawn, simulator, answers = size_runtimes(
            drawn,
            targets,
            lambda one, description: simulate_once(one, configuration, plugin_files, description),
        )
        workloads = replace(workloads, fleet=replace(workloads.fleet, pods=drawn.pods))
    else:
        simulator, answers = simulate_once(drawn, configuration, plugin_files, "simulating"), []
    document = simulation_document(simulator.runs, simulator.capacity_changes)
    document |= {"workload": fingerprint(drawn), "podsFor": answers}
    # The files first: the reader of the output may go away.
    if runs_out is not None:
        write_runs(str(outputs["--runs-out"]), simulator.runs)
    if html is not None:
        from kruntimes_core.cli.simulate.html_report import write_page

        write_page(outputs["--html"], document, simulator, workloads, rules)
    _show(document, form)
    met = all(answer["met"] for answer in answers)
    return Exit.DONE if met and not document["runs"]["unplaced"] else Exit.ANSWER_IS_NO


def _show(document: Document, form: str) -> None:
    from kruntimes_core.cli.simulate.result_table import result_lines
    from kruntimes_core.cli.simulate.sizing_output import sizing_lines
    from kruntimes_core.output.documents import write_json, write_yaml

    if form == "table":
        screen = standard_output()
        print_lines(result_lines(document, screen), screen)
        print_lines(sizing_lines(document["podsFor"], screen), screen)
    else:
        {"json": write_json, "yaml": write_yaml}[form](document)
