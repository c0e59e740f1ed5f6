"""Selects the plugins of a profile, in their order and with what the profile inherits, without building them.

The order is that of `SUPPLIED`, of the `enabled` list, of the inherited plugins, and then of the alphabet.
With `disabled: ["*"]`, the `enabled` list comes first. The order of installation never matters.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from kruntimes_core.framework.competing_hookspecs import GROUP_HOOKS
from kruntimes_core.framework.configuration.arguments import merged
from kruntimes_core.framework.configuration.models import EVERY, ConfiguredProfile, Path
from kruntimes_core.framework.plugin_registry import LoadedPlugin, LoadError, PluginRegistry
from kruntimes_core.framework.supplied_plugins import CONSTRAINTS, SUPPLIED

_INHERITED_JOBS = (("postfilter",), GROUP_HOOKS)
"""The hooks that hold Pods, and those that order groups. In a profile without them, Runs could starve."""


@dataclass(frozen=True, slots=True)
class ConfiguredPlugin:
    """A plugin that a profile does not disable. `path` is its entry in `enabled`, or None without one."""

    name: str
    weight: int | None = None
    """None if the configuration gives none."""
    arguments: Mapping[str, Any] | None = field(default=None, repr=False)
    """The arguments of its entry, together with those that it inherits."""
    path: Path | None = None
    inherits: ConfiguredPlugin | None = None
    """The same plugin at the top level, if the profile inherits it."""
    score_is_off: bool = False
    """Whether it has a score that the profile does not use, because the profile only inherits it."""

    @property
    def paths(self) -> tuple[Path, ...]:
        """The entries that configure it: the profile's own, and then the inherited one."""
        own = () if self.path is None else (self.path,)
        return own if self.inherits is None else (*own, *self.inherits.paths)


def configured_plugins(profile: ConfiguredProfile, registry: PluginRegistry) -> tuple[ConfiguredPlugin, ...]:
    """Return the installed plugins that `profile` does not disable, in order.

    The result includes plugins that are off by default. Use `is_active` to leave those out. For the default
    profile, this imports nothing. For another, it imports the plugins of the top level, to find what
    it inherits.
    """
    entries = {
        entry.name: ConfiguredPlugin(
            entry.name, entry.configured_weight, entry.arguments, (*profile.path, "enabled", index)
        )
        for index, entry in enumerate(profile.plugins.enabled)
        if registry.discovered(entry.name)
    }
    inherited = {plugin.name: plugin for plugin in _inherited_plugins(profile, entries.values(), registry)}
    disabled = profile.plugins.disabled
    if EVERY in disabled:
        names = [*entries, *registry.file_names, *inherited, *filter(registry.discovered, CONSTRAINTS)]
    else:
        names = [*filter(registry.discovered, SUPPLIED), *entries, *inherited, *registry.names]
    plugins = []
    for name in dict.fromkeys(names):
        if name in disabled:
            continue
        plugin = entries.get(name, ConfiguredPlugin(name))
        if name in inherited:
            plugin = _inheriting(plugin, inherited[name], profile, registry.load(name))
        plugins.append(plugin)
    # An entry would turn the score on, so a pinned configuration has none for such a plugin. It has the same
    # order only if these plugins come last.
    return tuple(sorted(plugins, key=lambda plugin: plugin.score_is_off))


def is_active(plugin: ConfiguredPlugin, registry: PluginRegistry) -> bool:
    """Load the plugin, and return whether it is enabled, inherited, from a file, or on by default.

    Raises `LoadError` if it cannot be loaded, unless it is known to be off by default and is not in
    `enabled`.
    """
    try:
        loaded = registry.load(plugin.name)
    except LoadError as error:
        if plugin.path is None and error.off_by_default:
            return False
        raise
    return bool(plugin.paths) or loaded.file is not None or loaded.declaration.on_by_default


def is_rule(loaded: LoadedPlugin) -> bool:
    """Return whether a plugin is there to keep Runs off Pods, to make them wait, or to fail them."""
    hooks = loaded.hooks.keys()
    if hooks & {"filter", "admit"}:
        return True
    # These two hooks can refuse a Run too. Beside a score, they are taken to serve the score.
    return bool(hooks & {"prefilter", "reserve"}) and "score" not in hooks


def counts_for_its_profile(loaded: LoadedPlugin) -> bool:
    """Return whether a plugin is a rule whose instance in a second profile would raise what it allows.

    A rule that takes `pod` is taken to count for each Pod, and no Pod belongs to two profiles.
    """
    counts = loaded.declaration.stateful or "reserve" in loaded.hooks
    takes_pod = any("pod" in hook.names for hook in loaded.hooks.values())
    return is_rule(loaded) and counts and not takes_pod


def _inherited_plugins(
    profile: ConfiguredProfile, enabled: Iterable[ConfiguredPlugin], registry: PluginRegistry
) -> Iterator[ConfiguredPlugin]:
    """Yield the active rules of the top level, and its plugins for the jobs that `enabled` leaves undone.

    A broken plugin is skipped: the profile that has it reports it.
    """
    if profile.top_level is None:
        return
    own_hooks = {hook for _, loaded in _working(enabled, registry) for hook in loaded.hooks}
    lacking_hooks = {hook for job in _INHERITED_JOBS if own_hooks.isdisjoint(job) for hook in job}
    for plugin, loaded in _working(configured_plugins(profile.top_level, registry), registry):
        if is_rule(loaded) or loaded.hooks.keys() & lacking_hooks:
            yield plugin


def _working(
    plugins: Iterable[ConfiguredPlugin], registry: PluginRegistry
) -> Iterator[tuple[ConfiguredPlugin, LoadedPlugin]]:
    """Yield the plugins that can be loaded and are active, each with its loaded form."""
    for plugin in plugins:
        if registry.error(plugin.name) is None and is_active(plugin, registry):
            yield plugin, registry.load(plugin.name)


def _inheriting(
    plugin: ConfiguredPlugin, original: ConfiguredPlugin, profile: ConfiguredProfile, loaded: LoadedPlugin
) -> ConfiguredPlugin:
    """Return a profile's plugin with what it inherits from the top level's `original`, which is no weight."""
    is_on_by_default = loaded.declaration.on_by_default and EVERY not in profile.plugins.disabled
    is_active_anyway = plugin.path is not None or loaded.file is not None or is_on_by_default
    return replace(
        plugin,
        arguments=merged(loaded.declaration.arguments, original.arguments, plugin.arguments),
        inherits=original,
        score_is_off="score" in loaded.hooks and not is_active_anyway,
    )
