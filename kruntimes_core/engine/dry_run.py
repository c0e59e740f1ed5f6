"""Whether an engine's binds are real, and what follows from that for `reserve` and `unreserve`."""

from enum import Enum, auto

from kruntimes_core.framework.profile import ActivePlugin, Profile, Profiles

SKIPPED = "reserve and unreserve are skipped, because they do not both take dry_run"


class DryRun(Enum):
    """The kind of dry run, if any. The hooks get `dry_run=True` unless this is `OFF`."""

    OFF = auto()
    """The binds are sent."""
    OFFLINE = auto()
    """The Runs come from files or are made up. Every `reserve` is called, because results depend on it."""
    LIVE = auto()
    """The Runs are those of a real cluster. A plugin that does not take `dry_run` could have real effects."""

    def reserving(self, profile: Profile) -> tuple[ActivePlugin, ...]:
        """Return the plugins whose `reserve` is called, in order. Those that record a start come last.

        A `LIVE` dry run leaves out each plugin whose `reserve` or `unreserve` does not take `dry_run`.
        """
        called = [plugin for plugin in profile.implementing("reserve") if not self._skips(plugin)]
        return tuple(sorted(called, key=lambda plugin: plugin.reserves_last))

    def skipped(self, profiles: Profiles) -> list[str]:
        """Return the names of the plugins whose `reserve` this dry run skips, without duplicates."""
        plugins = (plugin for profile in profiles.all for plugin in profile.implementing("reserve"))
        return list(dict.fromkeys(plugin.name for plugin in plugins if self._skips(plugin)))

    def _skips(self, plugin: ActivePlugin) -> bool:
        # An `unreserve` that does not know of the dry run could release what the real scheduler reserved for
        # the same Run.
        hooks = (plugin.hooks[name] for name in ("reserve", "unreserve") if name in plugin.hooks)
        return self is DryRun.LIVE and any("dry_run" not in hook.names for hook in hooks)
