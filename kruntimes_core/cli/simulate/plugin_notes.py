"""Lines that say with which plugins a workload is simulated."""

from collections.abc import Iterator

from kruntimes_core.framework.profile import Profiles


def plugin_lines(profiles: Profiles, whose: str) -> Iterator[str]:
    """Yield a line for each profile that lists its plugins.

    whose: where the configuration comes from, such as `config.yaml`.
    """
    for profile in profiles.all:
        part = f", profile {profile.name}" if profiles.all[1:] else ""
        names = ", ".join(plugin.name for plugin in profile.plugins)
        yield f"plugins with {whose}{part}: {names or 'none'}"
