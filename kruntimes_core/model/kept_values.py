"""Stores kept values, which are what plugins keep of the objects that they watch. All are immutable."""

from __future__ import annotations

import json
from collections.abc import Container, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from kruntimes_core.model.bounded import KIB
from kruntimes_core.model.change_log import ChangeMark
from kruntimes_core.model.frozen import FrozenMap, interned
from kruntimes_core.model.persistent_map import PersistentMap

LARGEST_VALUE = 64 * KIB
"""The largest size of a kept value, in characters of JSON."""


class KeepFailure(NamedTuple):
    """Stands for the value of an object for which `keep` failed."""

    problem: str
    place: str = ""
    raised: str = ""
    """The class of the exception, if `keep` raised one."""


class KeptDict(FrozenMap[str, Any]):
    """A JSON object that cannot be changed. It equals the dict that `keep` returned."""

    __slots__ = ()
    __hash__ = FrozenMap.__hash__

    def __eq__(self, other: object) -> bool:
        return self._items == dict(other) if isinstance(other, Mapping) else NotImplemented


class KeptList(tuple[Any, ...]):
    """A JSON array that cannot be changed. It equals the list that `keep` returned."""

    __slots__ = ()
    __hash__ = tuple.__hash__

    def __eq__(self, other: object) -> bool:
        return tuple.__eq__(self, tuple(other) if isinstance(other, list) else other)

    def __ne__(self, other: object) -> bool:
        return not self == other


def frozen_value(value: object) -> Any:
    """Return an immutable, hashable copy of a JSON value, which can be a part of a plugin's state.

    Raises `TypeError` and `ValueError`.
    """
    encoded = json.dumps(value, sort_keys=True, allow_nan=False, default=_as_dict)
    if len(encoded) > LARGEST_VALUE:
        raise ValueError(f"it has more than {LARGEST_VALUE:,} characters")
    return _freeze(json.loads(encoded))


def plain_value(value: object) -> Any:
    """Return a copy of a frozen value that consists of dicts and lists again."""
    return json.loads(json.dumps(value, default=_as_dict))


def same_value(one: object, other: object) -> bool:
    """Return whether no hook could tell two frozen values apart. `1` and `True` are equal, but differ."""
    return one is other or (one == other and repr(one) == repr(other))


def _as_dict(value: object) -> dict[Any, Any]:
    if not isinstance(value, Mapping):
        raise TypeError(f"JSON has no {type(value).__name__}")
    return dict(value)


def _freeze(value: Any) -> Any:
    if isinstance(value, dict):
        return KeptDict({interned(key): _freeze(member) for key, member in value.items()})
    if isinstance(value, list):
        return KeptList(map(_freeze, value))
    return interned(value) if isinstance(value, str) else value


@dataclass(frozen=True, slots=True, eq=False)
class KeptValues:
    """The values of one watch of one plugin by key, and a log of the keys that changed lately."""

    by_key: PersistentMap[str, Any] = field(default_factory=PersistentMap)
    mark: ChangeMark = field(default_factory=lambda: ChangeMark([], 0))

    def replacing(self, key: str, value: Any) -> KeptValues:
        """Return a copy in which `key` has this frozen value or `KeepFailure`, or is absent if it is None.

        If that changes nothing, the result is this object itself.
        """
        if same_value(self.by_key.get(key), value):
            return self
        by_key = self.by_key.delete(key) if value is None else self.by_key.set(key, value)
        return KeptValues(by_key, self.mark.after(key, len(by_key)))

    def changed_since(self, former: KeptValues) -> list[str]:
        """Return the keys whose values may differ from those of `former`."""
        logged = self.mark.since(former.mark)
        if logged is not None:
            return logged
        keys = {*self.by_key, *former.by_key}
        return sorted(key for key in keys if not same_value(self.by_key.get(key), former.by_key.get(key)))


NO_VALUES = KeptValues()


class MissingObjects(NamedTuple):
    """Why the values of a watch are not known."""

    plugin: str
    reason: str
    completion: str
    """The words that follow "waiting for" in the message."""


@dataclass(frozen=True, slots=True, eq=False)
class Watched:
    """The values that the plugins of one profile keep, and the watches whose values are not known."""

    values: Mapping[tuple[str, str], KeptValues] = field(default_factory=dict)
    """The kept values, by the names of the plugin and of its watch."""
    missing: MissingObjects | None = None
    """If set, the profile decides nothing."""
    also_missing: tuple[MissingObjects, ...] = ()
    """The other watches whose values are not known. Runs wait for them after `missing`."""

    @property
    def all_missing(self) -> tuple[MissingObjects, ...]:
        """Return one entry for each watch whose values are not known."""
        return () if self.missing is None else (self.missing, *self.also_missing)

    def without(self, plugins: Container[str]) -> Watched:
        """Return a copy that does not wait for the objects of these plugins, as if they were disabled."""
        left = tuple(one for one in self.all_missing if one.plugin not in plugins)
        if left == self.all_missing:
            return self
        return Watched(self.values, left[0] if left else None, left[1:])


NOTHING_WATCHED = Watched()
