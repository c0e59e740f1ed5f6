"""The configuration with every default filled in, and the file and line that set each value.

`effective_document` returns an equivalent configuration file. A scheduler that starts with it makes the same
decisions even after defaults change or more plugins are installed.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from kruntimes_core.framework.configuration.active_plugins import weights_of
from kruntimes_core.framework.configuration.arguments import masked, merged, with_defaults
from kruntimes_core.framework.configuration.models import (
    EVERY,
    Configuration,
    ConfiguredProfile,
    Origin,
    Path,
    Section,
    configured_profiles,
)
from kruntimes_core.framework.configuration.selection import ConfiguredPlugin, configured_plugins, is_active
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.framework.supplied_plugins import SUPPLIED
from kruntimes_core.model.messages import dotted

DEFAULT = "default"
"""The origin of a value that no file sets."""


@dataclass(frozen=True, slots=True)
class Setting:
    """One setting outside of the profiles.

    `field` is a path such as `backoff.maxSeconds`, and `origin` is `FILE:LINE` or `default`.
    """

    field: str
    value: Any
    origin: str


@dataclass(frozen=True, slots=True, kw_only=True)
class ActiveEntry:
    """One active plugin of one profile.

    runtimes: the profile's Runtimes, or None for the default profile.
    weight: None for a plugin that does not score.
    arguments: the arguments with secrets masked, or None if there are none to show.
    origin: `FILE:LINE` of its entry in `enabled` and of the entry that it inherits, or `default`.
    """

    profile: str
    runtimes: tuple[str, ...] | None
    name: str
    distribution: str
    version: str
    weight: int | None
    arguments: Mapping[str, Any] | None
    origin: str
    masked: bool = False
    """Whether `MASK` replaces a secret in the arguments. The scheduler refuses to load a masked value."""
    score_is_off: bool = False
    """See `ConfiguredPlugin.score_is_off`."""


def effective_settings(configuration: Configuration) -> Iterator[Setting]:
    """Yield every setting except the plugins and profiles, in the order in which the models declare them."""
    yield from _settings(configuration, (), configuration.origin)


def active_entries(
    configuration: Configuration, registry: PluginRegistry, *, defaults: bool = False
) -> Iterator[ActiveEntry]:
    """Yield the active plugins of each profile, in the order in which they are called.

    With `defaults`, the defaults of their arguments are filled in. That runs plugin code, which the
    scheduler's event loop must not do. Raises `LoadError` for a plugin that cannot be loaded.
    """
    selected = [
        (profile, [plugin for plugin in configured_plugins(profile, registry) if is_active(plugin, registry)])
        for profile in configured_profiles(configuration)
    ]
    everywhere = [plugin for _, active in selected for plugin in active]
    for profile, active in selected:
        weights = weights_of(active, registry)
        for plugin in active:
            given = _pinned_arguments(plugin, everywhere, registry) if defaults else plugin.arguments
            yield _entry(
                profile, plugin, weights.get(plugin.name), given or None, registry, configuration.origin
            )


def effective_document(
    configuration: Configuration, registry: PluginRegistry, *, defaults: bool = False
) -> dict[str, Any]:
    """Return a configuration document that lists every setting and active plugin, with secrets masked.

    See `active_entries` for `defaults` and for the errors. The names in `disabled` stay beside `"*"`, which
    disables no plugin file, inherited plugin or constraint. Without `defaults`, only those of supplied or
    active plugins stay, because a scheduler's document is loaded on other machines, where the name of a
    plugin that is not installed would be refused.

    An inherited plugin whose score is off gets no entry in its profile, because an entry turns the score on.
    """
    entries = list(active_entries(configuration, registry, defaults=defaults))
    document = _plain(configuration.model_dump(mode="json", by_alias=True))
    sections = {section["name"]: section for section in document["profiles"]}
    portable = {*SUPPLIED, *(entry.name for entry in entries)}
    for profile in configured_profiles(configuration):
        own = [entry for entry in entries if entry.profile == profile.name]
        enabled = [_enabled_entry(entry) for entry in own if not entry.score_is_off]
        kept = [name for name in profile.plugins.disabled if defaults or name in portable]
        disabled = list(dict.fromkeys([EVERY, *kept]))
        sections.get(profile.name, document)["plugins"] = {"disabled": disabled, "enabled": enabled}
    return dict(document)


def _settings(section: Section, path: Path, origin: Origin) -> Iterator[Setting]:
    """Yield the settings of a section and of its subsections, except the plugins and profiles."""
    for name, field in type(section).model_fields.items():
        value = getattr(section, name)
        below = (*path, str(field.alias))
        if name in ("plugins", "profiles"):
            continue
        if isinstance(value, Section):
            yield from _settings(value, below, origin)
            continue
        given = name in section.model_fields_set
        yield Setting(dotted(below), _plain(value), origin.location(below) if given else DEFAULT)


def _pinned_arguments(
    plugin: ConfiguredPlugin, everywhere: Iterable[ConfiguredPlugin], registry: PluginRegistry
) -> Mapping[str, Any] | None:
    """Return a plugin's arguments with their defaults, unless these would change what a profile inherits.

    everywhere: the active plugins of all profiles.
    """
    loaded = registry.load(plugin.name)
    model = loaded.declaration.arguments
    if model is None:
        return plugin.arguments
    heirs = [other for other in everywhere if other.inherits == plugin]
    with registry.current.load(plugin.name, f"{loaded.distribution} {loaded.version}", "constructor"):
        pinned = with_defaults(model, plugin.arguments or {}, loaded.supplied)
        for heir in heirs:
            own = with_defaults(model, heir.arguments or {}, loaded.supplied)
            if merged(model, pinned, own) != own:
                return plugin.arguments
    return pinned


def _entry(
    profile: ConfiguredProfile,
    plugin: ConfiguredPlugin,
    weight: int | None,
    given: Mapping[str, Any] | None,
    registry: PluginRegistry,
    origin: Origin,
) -> ActiveEntry:
    """Describe one active plugin, with the secrets in its arguments masked."""
    loaded = registry.load(plugin.name)
    model = loaded.declaration.arguments
    arguments = masked(model, given, loaded.secrets) if model and given else given
    return ActiveEntry(
        profile=profile.name,
        runtimes=None if profile.runtimes is None else tuple(sorted(profile.runtimes)),
        name=plugin.name,
        distribution=loaded.distribution,
        version=loaded.version,
        weight=weight,
        arguments=arguments,
        masked=arguments != given,
        origin=", ".join(dict.fromkeys(map(origin.location, plugin.paths))) if plugin.paths else DEFAULT,
        score_is_off=plugin.score_is_off,
    )


def _enabled_entry(entry: ActiveEntry) -> dict[str, Any]:
    """Return an entry of `enabled` that spells out every setting of the plugin."""
    settings = {"name": entry.name, "weight": entry.weight, "arguments": entry.arguments}
    return {key: value for key, value in settings.items() if value is not None}


def _plain(value: Any) -> Any:
    """Return the value with each whole float turned into an int, so that it prints as 15 and not 15.0."""
    if isinstance(value, dict):
        return {key: _plain(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_plain(item) for item in value]
    return int(value) if isinstance(value, float) and value.is_integer() else value
