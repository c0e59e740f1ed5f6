"""The options that say what to simulate: a trace or a scenario, and its Pods."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import wraps
from typing import TYPE_CHECKING, Any, NamedTuple

import click

from kruntimes_core.cli.options import CapacityType, Count, DurationRange, DurationType, number_option
from kruntimes_core.output.screen import note_waiting, print_note

if TYPE_CHECKING:
    from kruntimes_core.lab.simulation.workloads import Workloads


class WorkloadOptions(NamedTuple):
    """What the options were given; None or empty where one was left out."""

    trace: str | None = None
    columns: Mapping[str, str] | None = None
    pods: int | None = None
    capacity: Mapping[str, str] | None = None
    filenames: tuple[str, ...] = ()
    duration: DurationRange | None = None
    seed: int | None = None

    def read(self, scenario: str | None) -> Workloads:
        """Read all input, and print the notes about it. scenario: its file; None for the trace or example."""
        self._check(scenario)
        # Imported late: help needs neither YAML nor the engine.
        from kruntimes_core.lab.simulation import fleet, streams
        from kruntimes_core.lab.simulation.scenario_reader import EXAMPLE, read_scenario
        from kruntimes_core.lab.simulation.workloads import Workloads

        if "-" in self.filenames:
            note_waiting("manifests")
        dump = fleet.read_dump(self.filenames, print_note) if self.filenames else None
        if self.trace is not None:
            if self.trace == "-":
                note_waiting("rows")
            pods = dump or fleet.Fleet()
            durations = self.duration and streams.Between(*self.duration)
            stream = streams.TraceStream.read(
                self.trace, self.columns or {}, pods.pool, durations, print_note
            )
            workloads = Workloads(fleet=pods, streams=[stream], source_files=(self.trace,))
        else:
            if scenario is None:
                print_note("simulating the example scenario: name a scenario file, or give --trace FILE")
            workloads = read_scenario(str(EXAMPLE) if scenario is None else scenario, print_note, dump)
        if self.pods or self.capacity or not workloads.fleet.pods:
            equal = workloads.fleet.of_equal_pods(workloads.pools, self.pods, self.capacity, print_note)
            workloads = replace(workloads, fleet=equal)
        workloads.fleet.note_missing(workloads.pools, print_note)
        return workloads if self.seed is None else replace(workloads, seed=self.seed)

    def _check(self, scenario: str | None) -> None:
        if scenario is not None and self.trace is not None:
            raise click.UsageError("a scenario and --trace exclude each other: choose one")
        if scenario is not None and scenario.lower().removesuffix(".gz").endswith((".csv", ".tsv", ".swf")):
            raise click.UsageError(f"{scenario} is no scenario: give a trace with --trace")
        for option, value in (("--column", self.columns), ("--duration", self.duration)):
            if value and self.trace is None:
                raise click.UsageError(f"{option} is for --trace: a scenario says this in its streams")
        if self.filenames and (self.pods or self.capacity):
            raise click.UsageError("-f gives the Pods: leave out --pods and --capacity")


def _columns(ctx: click.Context, param: click.Parameter, given: Sequence[str]) -> dict[str, str]:
    columns: dict[str, str] = {}
    for one in given:
        name, _, header = (side.strip() for side in one.partition("="))
        if not name or not header:
            raise click.BadParameter(f"{one!r} is not NAME=HEADER: write it as arrival=TIMESTAMP")
        if name in columns:
            raise click.BadParameter(f"{name} is given twice: keep one")
        columns[name] = header
    return columns


def workload_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """These options, as the argument `workload: WorkloadOptions` of a command."""

    @click.option("--trace", metavar="FILE", help="The Runs: a CSV, TSV or SWF file, also gzipped.")
    @click.option(
        "--column",
        "columns",
        metavar="NAME=HEADER",
        multiple=True,
        callback=_columns,
        help="Read the trace's column HEADER as NAME, as in arrival=TIMESTAMP. May be given many times.",
    )
    @number_option(
        "--pods",
        kind=Count(1, most=100_000),  # as `workload.MOST_PODS`, which help must not import
        about="Pods for each namespace and Runtime of the Runs. Default: the scenario's, or 3.",
    )
    @click.option(
        "--capacity",
        type=CapacityType(),
        metavar="CAPACITY",
        help="What each Pod offers. Default: the scenario's, or runs=4,cpu=8.",
    )
    @click.option(
        "-f",
        "--filename",
        "filenames",
        metavar="DUMP",
        multiple=True,
        help="Take the Pods, idle, from manifests as kruntimes plan reads them. May be given many times.",
    )
    @click.option(
        "--duration",
        type=DurationType(),
        help="How long a Run takes if the trace does not say: 2s, or a range such as 1s-5s. Default: 2s.",
    )
    @number_option(
        "--seed",
        kind=click.INT,
        about="The seed of random arrivals and durations. Default: the scenario's, or 0.",
    )
    @wraps(command)
    def with_workload(**options: Any) -> Any:
        workload = WorkloadOptions(*(options.pop(name) for name in WorkloadOptions._fields))
        return command(workload=workload, **options)

    return with_workload
