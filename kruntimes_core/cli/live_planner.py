"""Plans on the live objects of a cluster, with the plugins and the configuration of this machine."""

from __future__ import annotations

from collections.abc import Sequence

from kruntimes_core.cli.cluster_access import ClusterAccess
from kruntimes_core.cli.commands import with_time_limit
from kruntimes_core.engine.engine import Settings
from kruntimes_core.framework.configuration import build_profiles, configuration_from
from kruntimes_core.framework.plugin_registry import PluginFile, PluginRegistry
from kruntimes_core.lab.offline_plan.planner import PlanInput, Planner


class LivePlanner:
    """Imports no plugin before the first plan: plugins may change the working directory and more."""

    def __init__(self, config: str | None, files: Sequence[PluginFile]) -> None:
        """config: the path of the configuration. Raises `InputError` if it cannot be used."""
        self.configuration = configuration_from(config)
        self.registry = PluginRegistry(files=files)
        self.calls = with_time_limit(self.registry.current)

    def planned(self, access: ClusterAccess, world: PlanInput, namespace: str | None) -> Planner:
        """A planner that has decided, with new instances of the plugins. Raises `InputError`."""
        profiles = self.calls.call(lambda: build_profiles(self.configuration, self.registry))
        world = access.with_watched(world, profiles)
        now = world.time.at(Settings.of(self.configuration).heartbeat_staleness)
        planner = Planner(
            world, profiles, self.configuration, now, namespace, self.registry.current, live=True
        )
        self.calls.call(lambda: list(planner.decisions()))
        return planner
