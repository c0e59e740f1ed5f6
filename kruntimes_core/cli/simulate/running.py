"""Runs simulations for a command, each with new plugin instances, time limits and a progress bar."""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, contextmanager

import click

from kruntimes_core.cli.plan_setup import BuiltPlugins, build_plugins
from kruntimes_core.framework.configuration import Configuration, Profiles, effective_document
from kruntimes_core.framework.plugin_registry import PluginFile
from kruntimes_core.output.screen import follow, print_notes
from kruntimes_core.planner.watched_input import declared_watches
from kruntimes_core.simulation.own_objects import supplies
from kruntimes_core.simulation.simulator import Simulator
from kruntimes_core.simulation.start_time import exact_time
from kruntimes_core.simulation.workload import Workload

_HOOKS_THAT_REJECT = frozenset({"admit", "reserve"})
"""The other hooks use `now` to measure waits and durations, for which the start time does not matter."""


class SimulationRunner:
    """Runs the simulations of one configuration. No two simulations share an instance of a plugin."""

    def __init__(self, configuration: Configuration, plugin_files: Sequence[PluginFile]) -> None:
        self._configuration = configuration
        self._plugin_files = plugin_files
        self._unused_plugins: BuiltPlugins | None = None

    def next_profiles(self) -> Profiles:
        """Return the profiles that the next simulation will use. Raise `InputError` for a bad plugin."""
        return self._next_plugins().profiles

    def simulate(self, workload: Workload, description: str) -> Simulator:
        """Run a simulation to its end, and return the simulator.

        description: one or two words that label the progress bar.
        """
        with self.started(workload) as (simulator, steps):
            follow(steps, description, len(workload.arrivals))
        return simulator

    @contextmanager
    def started(self, workload: Workload) -> Iterator[tuple[Simulator, Iterator[int]]]:
        """Yield a simulator and its steps, for a command that has one bar for many simulations."""
        configuration = self._configuration
        registry, calls, profiles = self._next_plugins()
        self._unused_plugins = None
        with closing(calls):
            _print_once(_missing_object_notes(workload, profiles))
            _print_once(_start_time_note(workload, profiles))
            _print_once(_pod_age_note(workload, profiles))
            _print_once(
                workload.watched.doubtful(profiles, lambda: effective_document(configuration, registry))
            )
            simulator = calls.call(lambda: Simulator(workload, profiles, configuration, registry.current))
            yield simulator, calls.values(simulator.steps())

    def _next_plugins(self) -> BuiltPlugins:
        """Return the plugins for the next simulation, and build them if that has not happened yet."""
        if self._unused_plugins is None:
            self._unused_plugins = build_plugins(self._configuration, self._plugin_files)
        return self._unused_plugins


def _missing_object_notes(workload: Workload, profiles: Profiles) -> Iterator[str]:
    """Yield notes about the objects that plugins watch and the workload lacks."""
    yield from workload.watched.absent(profiles, lambda watch: supplies(workload, watch))
    yield from workload.watched.guessed_keys(profiles)
    watches = [declared for declared in declared_watches(profiles) if declared.watch.resource == "nodes"]
    needs = [f"{declared.plugin} watches nodes" for declared in watches]
    plugins = (plugin for profile in profiles.all for plugin in profile.plugins)
    needs += [f"{plugin.name} counts the Runs of a Node" for plugin in plugins if plugin.takes_node]
    if needs and not any(observation.pod.node for observation in workload.pods):
        remedy = "set nodes under fleet in the scenario, or give Pods with -f"
        yield f"the plugin {needs[0]}, but no Pod is on a Node: {remedy}"


def _start_time_note(workload: Workload, profiles: Profiles) -> Iterator[str]:
    """Yield a line if a plugin may decide by the time of day, and nobody has chosen the start time."""
    readers = [
        plugin.name
        for profile in profiles.all
        for plugin in profile.plugins
        for name, hook in plugin.hooks.items()
        if name in _HOOKS_THAT_REJECT and "now" in hook.names
    ]
    if readers and workload.start_time is None:
        yield (
            f"the plugin {readers[0]} reads the time, and the simulation starts at"
            f" {exact_time(workload.began)}: choose another time with --start-time"
        )


def _pod_age_note(workload: Workload, profiles: Profiles) -> Iterator[str]:
    """Yield a line if Pods lose their age, because nobody has chosen a start time after their creation."""
    plugins = [plugin for profile in profiles.all for plugin in profile.plugins]
    # No supplied plugin reads the age of a Pod.
    if workload.start_time is not None or all(plugin.supplied for plugin in plugins):
        return
    created = [workload_pod.pod.created for workload_pod in workload.pods]
    if any(moment is not None and moment > workload.began for moment in created):
        yield (
            f"the simulation starts at {exact_time(workload.began)}, so plugins see Pods that were created"
            " later as new: to keep their age, give the present time with --start-time"
        )


def _print_once(lines: Iterable[str]) -> None:
    """Print the notes that this command has not printed yet, since it may simulate many times."""
    printed: set[str] = click.get_current_context().meta.setdefault(__name__, set())
    new = [line for line in lines if line not in printed]
    printed.update(new)
    print_notes(new)
