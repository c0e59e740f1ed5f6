"""One simulation in a command: with plugins of its own, under their time limit, with a progress bar."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, contextmanager

import click

from kruntimes_core.cli.commands import with_time_limit
from kruntimes_core.framework.configuration import Configuration, Profiles, build_profiles, effective_document
from kruntimes_core.framework.plugin_registry import PluginFile, PluginRegistry
from kruntimes_core.lab.offline_plan.watched_input import declared_watches
from kruntimes_core.lab.simulation.own_objects import supplies
from kruntimes_core.lab.simulation.results import tenant_label_of
from kruntimes_core.lab.simulation.simulator import Simulator
from kruntimes_core.lab.simulation.workload import Workload
from kruntimes_core.output.screen import follow, print_notes


def simulate_once(
    workload: Workload, configuration: Configuration, plugin_files: Sequence[PluginFile], description: str
) -> Simulator:
    """The simulator that has ended. description: of the progress bar, one or two words."""
    with started(workload, configuration, plugin_files) as (simulator, steps):
        follow(steps, description, len(workload.arrivals))
    return simulator


@contextmanager
def started(
    workload: Workload, configuration: Configuration, plugin_files: Sequence[PluginFile]
) -> Iterator[tuple[Simulator, Iterator[int]]]:
    """A simulator and its steps, for a command that has one bar for many simulations."""
    registry = PluginRegistry(files=plugin_files)
    with closing(with_time_limit(registry.current)) as calls:
        profiles = calls.call(lambda: build_profiles(configuration, registry))
        _say_once(_lacking(workload, profiles))
        _say_once(workload.watched.doubtful(profiles, lambda: effective_document(configuration, registry)))
        simulator = calls.call(lambda: Simulator(workload, profiles, configuration, registry.current))
        yield simulator, calls.values(simulator.steps())


def tenant_label(configurations: Sequence[Configuration], plugin_files: Sequence[PluginFile]) -> str:
    """The label by which the results of these configurations are broken down. It needs no simulation."""
    registry = PluginRegistry(files=plugin_files)
    with closing(with_time_limit(registry.current)) as calls:
        return calls.call(lambda: tenant_label_of(build_profiles(one, registry) for one in configurations))


def _lacking(workload: Workload, profiles: Profiles) -> Iterator[str]:
    """A line for what a plugin watches, and the workload does not have."""
    yield from workload.watched.absent(profiles, lambda watch: supplies(workload, watch))
    yield from workload.watched.guessed_keys(profiles)
    plugins = [one.plugin for one in declared_watches(profiles) if one.watch.resource == "nodes"]
    if plugins and not any(one.pod.node for one in workload.pods):
        remedy = "set nodes under fleet in the scenario, or give Pods with -f"
        yield f"the plugin {plugins[0]} watches nodes, but no Pod is on a Node: {remedy}"


def _say_once(lines: Iterable[str]) -> None:
    """A command may simulate many times."""
    said: set[str] = click.get_current_context().meta.setdefault(__name__, set())
    new = [line for line in lines if line not in said]
    said.update(new)
    print_notes(new)
