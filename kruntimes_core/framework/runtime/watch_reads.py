"""The `watched` argument of hooks. It records which keys a hook reads, so that only a change of those keys
invalidates the hook's result.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from types import MappingProxyType
from typing import Any

from kruntimes_core.framework.profile import ActivePlugin
from kruntimes_core.model.kept_values import NO_VALUES, KeepFailure, KeptValues, Watched, same_value
from kruntimes_core.model.messages import did_you_mean

ReadKey = tuple[str, str, str | None]
"""(plugin name, watch name, object key). The key is None if the hook iterated over or counted all objects."""


class _ByName(dict[str, Mapping[str, Any]]):
    """The values of each watch of a plugin, by the watch's name. An unknown name gets a helpful error."""

    __slots__ = ()

    def __missing__(self, name: object) -> Mapping[str, Any]:
        raise KeyError(f"the plugin has no watch {name!r}{did_you_mean(str(name), self)}")


NO_WATCHES: Mapping[str, Mapping[str, Any]] = MappingProxyType(_ByName())
"""The argument for a plugin whose `watches` are empty."""


class WatchReads(dict[ReadKey, Any]):
    """The value that hooks saw for each key that they read.

    It is None for an absent object, and the whole `KeptValues` if a hook read all objects of a watch.
    """

    def is_valid_for(self, watched: Watched) -> bool:
        """Return whether every recorded read would give the same value in `watched`."""
        for (plugin, watch, key), known in self.items():
            kept = watched.values.get((plugin, watch), NO_VALUES)
            if not (kept is known if key is None else same_value(kept.by_key.get(key), known)):
                return False
        return True


class WatchedArgument:
    """Provides the `watched` argument, in `value`, for calls of one plugin. Close it after the calls."""

    __slots__ = ("open", "plugin", "reads", "value")

    def __init__(self, plugin: ActivePlugin, watched: Watched, reads: WatchReads | None = None) -> None:
        """Reads are recorded in `reads`, or in a new table if that is None."""
        self.plugin = plugin
        self.reads = reads if reads is not None else WatchReads()
        self.open = True
        self.value: Mapping[str, Mapping[str, Any]] = MappingProxyType(
            _ByName(
                (name, _Values(self, name, watched.values.get((plugin.name, name), NO_VALUES)))
                for name in plugin.watches
            )
        )

    def close(self) -> None:
        """Make later reads raise an error, because nobody would record them."""
        self.open = False
        self.value = NO_WATCHES  # ends the cycle of references, which would keep old values in memory


@contextmanager
def reading(
    plugin: ActivePlugin, watched: Watched, reads: WatchReads
) -> Iterator[Mapping[str, Mapping[str, Any]]]:
    """Provide the `watched` argument for the calls in a block, and record their reads in `reads`."""
    argument = WatchedArgument(plugin, watched, reads)
    try:
        yield argument.value
    finally:
        argument.close()


class _Values(Mapping[str, Any]):
    """The values of one watch by object key. Each read is recorded.

    Reading an object for which the plugin's `keep` failed raises `PluginError`.
    """

    __slots__ = ("_argument", "_kept", "_name")

    def __init__(self, argument: WatchedArgument, name: str, kept: KeptValues) -> None:
        self._argument, self._name, self._kept = argument, name, kept

    def __getitem__(self, key: str) -> Any:
        if not isinstance(key, str):  # for example None, from a Pod that has no `node`
            raise KeyError(key)
        key = str.__str__(key)
        value = self._kept.by_key.get(key)
        self._note(key, value)
        if value is None:
            raise KeyError(key)
        if type(value) is KeepFailure:
            problem = f"for {key} of the watch {self._name}: {value.problem}"
            raise self._argument.plugin.error("keep", problem, place=value.place)
        return value

    def __iter__(self) -> Iterator[str]:
        self._note(None, self._kept)
        return iter(sorted(self._kept.by_key))  # the map's own order differs between processes

    def __len__(self) -> int:
        self._note(None, self._kept)
        return len(self._kept.by_key)

    def _note(self, key: str | None, value: Any) -> None:
        argument = self._argument
        if not argument.open:
            raise RuntimeError("`watched` was read after its call: take it as an argument of this hook")
        argument.reads[argument.plugin.name, self._name, key] = value


class PodReads(dict[ReadKey, int]):
    """For each key of `watched`, the set of the Pods for which a filter or scorer read it.

    The engine looks keys up here while the worker changes the table. That is safe, because a key is removed
    only after its change has woken the Runs, and is added again before they go back to waiting.
    """

    __slots__ = ("_followed",)

    def __init__(self, watched: Watched) -> None:
        super().__init__()
        self._followed = watched

    def take_outdated(self, plugin: ActivePlugin, watched: Watched) -> int:
        """Return the set of the Pods for which a key was read that has changed since the previous call.

        The changed keys are removed, and `watched` is remembered for the next call.
        """
        former, self._followed, outdated = self._followed, watched, 0
        for name in plugin.watches if watched is not former else ():
            before, now = (one.values.get((plugin.name, name), NO_VALUES) for one in (former, watched))
            for key in [None, *now.changed_since(before)] if now is not before else ():
                outdated |= self.pop((plugin.name, name, key), 0)
        return outdated
