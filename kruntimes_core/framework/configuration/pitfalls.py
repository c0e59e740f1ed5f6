"""Finds settings that are valid, but defeat their own purpose. They cause a warning, and no error.

To add a warning, write a function that yields a `Pitfall` for a profile, and list it in `_CHECKS`. A check
recognises plugins by their hooks and attributes, so that it also covers plugins that are not supplied.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from kruntimes_core.framework.configuration.models import ConfiguredProfile, dotted
from kruntimes_core.framework.hookspecs import GROUP_HOOKS
from kruntimes_core.framework.plugin_registry import LoadedPlugin
from kruntimes_core.framework.profile import Profile, Profiles


class Pitfall(NamedTuple):
    """What goes wrong, and what to change. `plugin` is the name of the plugin whose purpose is defeated."""

    plugin: str
    problem: str
    advice: str


@dataclass(frozen=True, slots=True)
class CheckedProfile:
    """What a check may look at."""

    configured: ConfiguredProfile
    built: Profile
    profiles: Profiles
    """All profiles, because one plugin orders the queue for all of them."""
    loaded: Mapping[str, LoadedPlugin]
    """The working plugins that the profile does not disable, including those that are off by default."""


def pitfalls(profile: CheckedProfile) -> Iterator[Pitfall]:
    """Yield what all checks find in one profile."""
    for check in _CHECKS:
        yield from check(profile)


def _flows_pass_holds(profile: CheckedProfile) -> Iterator[Pitfall]:
    """Without groups, the keys of all tenants are compared, so one tenant's turn passes another's hold."""
    built, ordering = profile.built, profile.profiles.queue_plugin
    if ordering is None or not ordering.flow_labels or any(map(built.implementing, GROUP_HOOKS)):
        return
    grouping = [
        name for name, plugin in profile.loaded.items() if any(h in plugin.hooks for h in GROUP_HOOKS)
    ]
    remedy = " or ".join(grouping) or "a plugin with the hook group_cost"
    for holding in built.implementing("postfilter"):
        yield Pitfall(
            holding.name,
            f"in profile {built.name}, {ordering.name} lets the Runs of other tenants pass a hold,"
            " so a large Run can still starve",
            f"add {remedy} to {dotted(profile.configured.path)}.enabled",
        )


_CHECKS: tuple[Callable[[CheckedProfile], Iterator[Pitfall]], ...] = (_flows_pass_holds,)
