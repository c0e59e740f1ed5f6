"""Lines that say with which plugins a workload is simulated."""

from __future__ import annotations

from collections.abc import Iterator, Set

from kruntimes_core.framework.profile import Profiles


def plugin_lines(profiles: Profiles, whose: str) -> Iterator[str]:
    """Yield a line for each profile that lists its plugins.

    whose: where the configuration comes from, such as `config.yaml`.
    """
    for profile in profiles.all:
        part = f", profile {profile.name}" if profiles.all[1:] else ""
        names = ", ".join(plugin.name for plugin in profile.plugins)
        yield f"plugins with {whose}{part}: {names or 'none'}"


def unused_dump_lines(profiles: Profiles, dumped: Set[str]) -> Iterator[str]:
    """Yield a warning that the configuration in a state dump is not used, if the dump has one.

    dumped: the plugins that the dump's configuration enables.
    """
    if not dumped:
        return
    active = {plugin.name for profile in profiles.all for plugin in profile.plugins}
    lacking = ", ".join(sorted(dumped - active))
    enables = f", which enables {lacking}," if lacking else ""
    yield (
        f"warning: the configuration in the state dump{enables} is not used:"
        " to use it, save the dump's key configuration as a file, and give that with --config"
    )
