"""An immutable mapping in the order of its keys, which hooks can loop over almost as fast as over a dict."""

from bisect import bisect_right
from collections.abc import Iterator, Mapping
from itertools import chain
from typing import Any

_LARGEST_PART = 128


class SortedMap[V](Mapping[str, V]):
    """An immutable mapping that is sorted by its keys. A changed copy shares most of its memory.

    The items lie in parts, which are small dicts for consecutive ranges of keys. A change copies one part and
    the list of parts. No part is changed once its map has been returned, so any thread may read a map.
    """

    __slots__ = ("__weakref__", "_limits", "_parts", "_size")

    def __init__(self) -> None:
        self._parts: list[dict[str, V]] = [{}]
        self._limits: list[str] = []
        """The smallest key that belongs into each part but the first."""
        self._size = 0

    def replacing(self, key: str, value: V | None) -> SortedMap[V]:
        """Return a copy in which `key` has this value, or is absent if the value is None."""
        index = bisect_right(self._limits, key)
        former = self._parts[index]
        limits = self._limits
        part = _replaced(former, key, value)
        parts = [part]
        if len(part) > _LARGEST_PART:
            items = list(part.items())
            half = len(part) // 2
            parts = [dict(items[:half]), dict(items[half:])]
            limits = [*limits[:index], items[half][0], *limits[index:]]
        elif not part and limits:
            # The part before it takes over its range. For the first part, the next one does.
            parts = []
            limits = limits[:]
            del limits[max(index - 1, 0)]
        changed: SortedMap[V] = object.__new__(SortedMap)
        changed._parts = self._parts[:]
        changed._limits = limits
        changed._parts[index : index + 1] = parts
        changed._size = self._size + len(part) - len(former)
        return changed

    def each_value(self) -> Iterator[V]:
        """Return an iterator over the values. Unlike that of `values`, it looks no key up."""
        return chain.from_iterable(map(dict.values, self._parts))

    def each_item(self) -> Iterator[tuple[str, V]]:
        """Return an iterator over the items. Unlike that of `items`, it looks no key up."""
        return chain.from_iterable(map(dict.items, self._parts))

    def get(self, key: str, default: Any = None, /) -> Any:
        """Return the value of `key`, or `default`."""
        return self._parts[bisect_right(self._limits, key)].get(key, default)

    def __getitem__(self, key: str) -> V:
        return self._parts[bisect_right(self._limits, key)][key]

    def __iter__(self) -> Iterator[str]:
        return chain.from_iterable(self._parts)

    def __len__(self) -> int:
        return self._size

    def __repr__(self) -> str:
        return f"SortedMap({dict(self.each_item())!r})"


def _replaced[V](part: dict[str, V], key: str, value: V | None) -> dict[str, V]:
    """Return a sorted copy of a part in which `key` has this value, or is absent if the value is None."""
    changed = part.copy()
    if value is None:
        changed.pop(key, None)
        return changed
    changed[key] = value
    if key in part or key > next(reversed(part), ""):
        return changed
    return {sorted_key: changed[sorted_key] for sorted_key in sorted(changed)}
