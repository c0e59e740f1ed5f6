"""The argument `watched`: it notes which keys a hook reads, so that only their changes void its answer."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from types import MappingProxyType
from typing import Any

from kruntimes_core.framework.profile import ActivePlugin
from kruntimes_core.model.kept_values import NO_VALUES, KeepFailure, KeptValues, Watched, same_value
from kruntimes_core.model.messages import did_you_mean

ReadKey = tuple[str, str, str | None]
"""The names of a plugin and of its watch, and the key of an object; None if the hook went through all."""


class _ByName(dict[str, Mapping[str, Any]]):
    """The values of each watch of a plugin."""

    __slots__ = ()

    def __missing__(self, name: object) -> Mapping[str, Any]:
        raise KeyError(f"the plugin has no watch {name!r}{did_you_mean(str(name), self)}")


NO_WATCHES: Mapping[str, Mapping[str, Any]] = MappingProxyType(_ByName())
"""The argument for a plugin whose `watches` are empty."""


class WatchReads(dict[ReadKey, Any]):
    """What hooks read, also of absent keys: a value, None, or for all keys the `KeptValues` themselves."""

    def hold(self, watched: Watched) -> bool:
        """Whether the same would be read now."""
        for (plugin, watch, key), known in self.items():
            kept = watched.values.get((plugin, watch), NO_VALUES)
            if not (kept is known if key is None else same_value(kept.by_key.get(key), known)):
                return False
        return True


class WatchedArgument:
    """The argument for some calls of one plugin. Close it after them."""

    __slots__ = ("open", "plugin", "reads", "value")

    def __init__(self, plugin: ActivePlugin, watched: Watched, reads: WatchReads | None = None) -> None:
        """reads: where reads are noted; by default in a new table."""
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
        """Refuse later reads, which nobody would note."""
        self.open = False
        self.value = NO_WATCHES  # ends the cycle of references, which would keep old values in memory


@contextmanager
def reading(
    plugin: ActivePlugin, watched: Watched, reads: WatchReads
) -> Iterator[Mapping[str, Mapping[str, Any]]]:
    """The argument for the calls in a block. reads: where their reads are noted."""
    argument = WatchedArgument(plugin, watched, reads)
    try:
        yield argument.value
    finally:
        argument.close()


class _Values(Mapping[str, Any]):
    """The values of one watch."""

    __slots__ = ("_argument", "_kept", "_name")

    def __init__(self, argument: WatchedArgument, name: str, kept: KeptValues) -> None:
        self._argument, self._name, self._kept = argument, name, kept

    def __getitem__(self, key: str) -> Any:
        if not isinstance(key, str):  # as the `node` of a Pod that has none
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
    """For each key, the set of the Pods for which a filter or scorer read it.

    The engine looks keys up here while the worker changes it. That is safe: a key leaves only after its
    change has woken the Runs, and comes back before they sleep again.
    """

    __slots__ = ("_followed",)

    def __init__(self, watched: Watched) -> None:
        super().__init__()
        self._followed = watched

    def take_outdated(self, plugin: ActivePlugin, watched: Watched) -> int:
        """The set of the Pods whose answers depend on something that is different in `watched`."""
        former, self._followed, outdated = self._followed, watched, 0
        for name in plugin.watches if watched is not former else ():
            before, now = (one.values.get((plugin.name, name), NO_VALUES) for one in (former, watched))
            for key in [None, *now.changed_since(before)] if now is not before else ():
                outdated |= self.pop((plugin.name, name, key), 0)
        return outdated
