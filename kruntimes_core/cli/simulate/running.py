"""One simulation in a command: with plugins of its own, under their time limit, with a progress bar."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager

from kruntimes_core.cli.commands import with_time_limit
from kruntimes_core.framework.configuration import Configuration, build_profiles
from kruntimes_core.framework.plugin_registry import PluginFile, PluginRegistry
from kruntimes_core.lab.simulation.simulator import Simulator
from kruntimes_core.lab.simulation.workload import Workload
from kruntimes_core.output.screen import follow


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
        simulator = calls.call(lambda: Simulator(workload, profiles, configuration, registry.current))
        yield simulator, calls.values(simulator.steps())
