"""Stores kept values, which are what plugins keep of the objects that they watch. All are immutable."""

import json
from collections.abc import Container, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from typing import Any, NamedTuple

from kruntimes_core.model.bounded import KIB
from kruntimes_core.model.change_log import ChangeMark
from kruntimes_core.model.frozen_json import FrozenDict, frozen
from kruntimes_core.model.sorted_map import SortedMap

LARGEST_VALUE = 64 * KIB
"""The largest size of a kept value, in characters of JSON."""
_LONGEST_SHOWN = 60


class KeepFailure(NamedTuple):
    """Stands for the value of an object for which `keep` failed."""

    problem: str
    place: str = ""
    raised: str = ""
    """The class of the exception, if `keep` raised one."""
    row: str | None = None
    """The string under the index, if `keep` returned one in a value that cannot be stored."""


def frozen_value(value: object) -> Any:
    """Return an immutable, hashable copy of a JSON value, which can be a part of a plugin's state.

    Raises `TypeError` and `ValueError`.
    """
    encoded = json.dumps(value, sort_keys=True, allow_nan=False, default=_as_dict)
    if len(encoded) > LARGEST_VALUE:
        raise ValueError(f"it has more than {LARGEST_VALUE:,} characters")
    return frozen(json.loads(encoded))


def same_value(value: object, other: object) -> bool:
    """Return whether no hook could tell two frozen values apart. `1` and `True` are equal, but differ."""
    return value is other or (value == other and repr(value) == repr(other))


def _as_dict(value: object) -> dict[Any, Any]:
    """Convert a mapping to a dict for `json.dumps`, and raise `TypeError` for anything else."""
    if not isinstance(value, Mapping):
        raise TypeError(f"JSON has no {type(value).__name__}")
    return dict(value)


def checked_for_index(value: Any, index: str | None) -> Any:
    """Return a frozen value as it is, or a `KeepFailure` if a watch with this index cannot store it."""
    if index is None or value is None or type(value) is KeepFailure:
        return value
    if type(value) is FrozenDict and isinstance(value.get(index), str):
        return value
    text = repr(value)
    shown = text if len(text) <= _LONGEST_SHOWN else f"{text[:_LONGEST_SHOWN]}..."
    return KeepFailure(f"returned {shown}; return None, or a dict with a string under the index {index!r}")


class WholeWatch(Enum):
    """What a hook can depend on in a watch, other than the value of one key."""

    FAILURES = auto()
    """The failures of `keep` whose row is unknown. Each read of an index needs this."""


class Seen(NamedTuple):
    """The key by which a result depends on whether a watch of all Nodes has seen this Node."""

    node: str


Key = str | WholeWatch | Seen
"""What `KeptValues.read` can look up."""


@dataclass(frozen=True, slots=True, eq=False, weakref_slot=True)
class KeptValues:
    """The values of one watch of one plugin, and a log of the keys that changed lately.

    Without an index, hooks look a value up by its object's key. With one, they look up a row, which has all
    values with the same string under the index. The log has the keys by which hooks look up.
    """

    index: str | None = None
    """See `Watch.index`."""
    by_key: SortedMap[Any] = field(default_factory=SortedMap)
    """The frozen value or the `KeepFailure` of each object, by the object's key."""
    failures: SortedMap[KeepFailure] = field(default_factory=SortedMap)
    """Those `KeepFailure`s of `by_key` that are in no row."""
    rows: SortedMap[SortedMap[Any]] = field(default_factory=SortedMap)
    """With an index, the other values, by their string under the index and then by their object's key."""
    mark: ChangeMark = field(default_factory=lambda: ChangeMark([], 0))
    failures_in_rows: int = 0
    """How many `KeepFailure`s the rows have. Without any, a lookup need not search its row for one."""
    seen: SortedMap[bool] | None = None
    """In a watch of all Nodes, the name of each, even if nothing is kept of it.

    It is None in any other watch, and if a tool's input does not tell. Then each Node counts as seen.
    """

    @property
    def for_hooks(self) -> SortedMap[Any]:
        """The map in which hooks look up their keys."""
        return self.by_key if self.index is None else self.rows

    def read(self, key: Key) -> Any:
        """Return the value, `KeepFailure` or row of `key`, or None if it has none.

        For `WholeWatch.FAILURES`, return the failures that are in no row. For `Seen`, return a bool.
        """
        if isinstance(key, Seen):
            return self.seen is None or self.seen.get(key.node) is not None
        return self.failures if key is WholeWatch.FAILURES else self.for_hooks.get(key)

    def replacing(self, key: str, value: Any) -> KeptValues:
        """Return a copy in which an object has this frozen value or `KeepFailure`, or none if it is None.

        If that changes nothing, the result is this object itself.
        """
        index = self.index
        former = self.by_key.get(key)
        # A state dump may have values that an earlier version of the plugin kept, without an index.
        value = checked_for_index(value, index)
        if same_value(former, value):
            return self
        by_key = self.by_key.replacing(key, value)
        failures = self.failures
        rows = self.rows
        mark = self.mark
        old_row = self._row_of(former)
        new_row = self._row_of(value)
        in_rows = self.failures_in_rows
        failed_before = type(former) is KeepFailure
        fails = type(value) is KeepFailure
        if (failed_before and old_row is None) or (fails and new_row is None):
            failures = failures.replacing(key, value if fails and new_row is None else None)
        if index is None:
            return KeptValues(index, by_key, failures, rows, mark.after(key, len(by_key)), seen=self.seen)
        # If the object stays in its row, the second entry replaces the first.
        changes = {row: new for row, new in ((old_row, None), (new_row, value)) if row is not None}
        for row, new in changes.items():
            row_values = rows.get(row, SortedMap()).replacing(key, new)
            # A row that has become empty is removed.
            rows = rows.replacing(row, row_values or None)
            mark = mark.after(row, len(by_key))
        if failed_before and old_row is not None:
            in_rows -= 1
        if fails and new_row is not None:
            in_rows += 1
        return KeptValues(index, by_key, failures, rows, mark, in_rows, self.seen)

    def seeing(self, key: str, exists: bool) -> KeptValues:
        """Return these values, with `seen` changed if necessary to tell whether an object exists."""
        if self.seen is None or (self.seen.get(key) is not None) == exists:
            return self
        seen = self.seen.replacing(key, exists or None)
        return replace(self, seen=seen, mark=self.mark.after(key, len(seen)))

    def _row_of(self, value: Any) -> str | None:
        """Return the key of the row to which a value or `KeepFailure` belongs, or None if it has no row."""
        if self.index is None or value is None:
            return None
        row: str | None = value.row if type(value) is KeepFailure else value[self.index]
        return row

    def changed_since(self, former: KeptValues) -> list[Key]:
        """Return the keys for which `read` may return something else than it does for `former`."""
        changed = self.mark.since(former.mark)
        if changed is None:
            now = self.for_hooks
            before = former.for_hooks
            changed = sorted(key for key in {*now, *before} if not same_value(now.get(key), before.get(key)))
            changed += sorted({*(self.seen or ())} ^ {*(former.seen or ())})
        keys: list[Key] = [*changed]
        if self.seen is not former.seen:
            keys += [key for key in map(Seen, changed) if self.read(key) != former.read(key)]
        if self.failures is not former.failures:
            keys.append(WholeWatch.FAILURES)
        return keys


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
        """One entry for each watch whose values are not known."""
        return () if self.missing is None else (self.missing, *self.also_missing)

    def without(self, plugins: Container[str]) -> Watched:
        """Return a copy that does not wait for the objects of these plugins, as if they were disabled."""
        remaining = tuple(missing for missing in self.all_missing if missing.plugin not in plugins)
        if remaining == self.all_missing:
            return self
        return Watched(self.values, remaining[0] if remaining else None, remaining[1:])


NOTHING_WATCHED = Watched()
