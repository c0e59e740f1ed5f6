"""Tells the user of a tool that has read one namespace that a limit covers the others too."""

from __future__ import annotations

from collections.abc import Iterable

from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.framework.runtime.admission import counts_all_namespaces


def cluster_usage_takers(configurations: Iterable[Profiles]) -> list[str]:
    """Return the sorted names of the active plugins that take `cluster_usage` or `node`."""
    profiles = (profile for configuration in configurations for profile in configuration.all)
    plugins = (plugin for profile in profiles for plugin in profile.plugins)
    return sorted({plugin.name for plugin in plugins if counts_all_namespaces(plugin)})


def partial_usage_notes(configurations: Iterable[Profiles], namespace: str | None) -> list[str]:
    """Return a note for each plugin that takes `cluster_usage` or `node`.

    namespace: the only one that was read. If it is None, all were read, and there are no notes.
    """
    if namespace is None:
        return []
    return [
        f"plugin {name} counts the Runs of all namespaces, but only {namespace} was read, so it may admit a"
        " Run here that the scheduler does not"
        for name in cluster_usage_takers(configurations)
    ]
