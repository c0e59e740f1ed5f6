"""The mapping from which snapshots are built. A change gives a new map, and leaves the old one as it was.

No library is suitable: `immutables` needs a C compiler, and in `rpds-py` the exception that
interrupts a slow plugin can become a panic.
"""

from collections.abc import Iterable, Iterator, Mapping
from itertools import chain
from math import isqrt
from typing import Any, overload

_SMALL = 64
"""Up to this size, one dict is copied as quickly as a list of parts and one of them."""


class PersistentMap[K, V](Mapping[K, V]):
    """An immutable mapping whose changed copies share most of their memory.

    Its n items are spread by their hashes over about √n dicts, the parts. A change copies one part and the
    list of parts. No part is changed once its map has been returned, so any thread may read a map.

    Equal maps iterate in the same order, that of the keys' hashes, however they were built. A plugin that
    loops over equal arguments therefore gets equal results. The order differs between processes.
    """

    __slots__ = ("_hash", "_order", "_parts", "_size")

    def __init__(self, items: Mapping[K, V] | Iterable[tuple[K, V]] = ()) -> None:
        whole = dict(items)
        self._size = len(whole)
        self._parts = [whole]
        self._hash: int | None = None
        self._order: list[K] | None = None
        if self._size > _SMALL:
            # The number of parts is odd, so that keys whose hashes are all even still use every part.
            self._parts = [{} for _ in range(isqrt(self._size) | 1)]
            for key, value in whole.items():
                self._parts[hash(key) % len(self._parts)][key] = value

    def set(self, key: K, value: V) -> PersistentMap[K, V]:
        """Return a copy in which `key` has this value."""
        changed, part = self._copy_with_own_part(key)
        before = len(part)
        part[key] = value
        if len(part) == before:
            # Each placement replaces a Pod, and sorting them again would cost more than a loop over them.
            changed._order = self._order
            return changed
        changed._size += 1
        has_outgrown_parts = changed._size > _SMALL + 4 * len(self._parts) ** 2
        return PersistentMap(changed.unordered_items()) if has_outgrown_parts else changed

    def delete(self, key: K) -> PersistentMap[K, V]:
        """Return a copy without `key`. Raises `KeyError` if it is absent."""
        changed, part = self._copy_with_own_part(key)
        del part[key]
        changed._size -= 1
        has_too_many_parts = changed._size < len(self._parts) ** 2 // 4
        return PersistentMap(changed.unordered_items()) if has_too_many_parts else changed

    def _copy_with_own_part(self, key: K) -> tuple[PersistentMap[K, V], dict[K, V]]:
        """Return a copy, and its part for `key`, which no other map shares."""
        copy: PersistentMap[K, V] = object.__new__(PersistentMap)
        parts = copy._parts = self._parts[:]
        copy._size = self._size
        copy._hash = None
        copy._order = None
        index = hash(key) % len(parts) if len(parts) > 1 else 0
        part = parts[index] = parts[index].copy()
        return copy, part

    def unordered_items(self) -> Iterable[tuple[K, V]]:
        """Return the items for one loop. This is faster than `items`, but equal maps may differ in order."""
        parts = self._parts
        return parts[0].items() if len(parts) == 1 else chain.from_iterable(map(dict.items, parts))

    @overload
    def get(self, key: K, /) -> V | None: ...
    @overload
    def get[D](self, key: K, default: V | D, /) -> V | D: ...
    def get(self, key: K, default: object = None, /) -> object:
        """Return the value of `key`, or `default`."""
        parts = self._parts
        return parts[hash(key) % len(parts) if len(parts) > 1 else 0].get(key, default)

    def __getitem__(self, key: K) -> V:
        return self._parts[hash(key) % len(self._parts)][key]

    def __contains__(self, key: object) -> bool:
        return key in self._parts[hash(key) % len(self._parts)]

    def __iter__(self) -> Iterator[K]:
        if self._order is None:
            self._order = sorted(chain.from_iterable(self._parts), key=hash)
        return iter(self._order)

    def __len__(self) -> int:
        return self._size

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, PersistentMap):
            return super().__eq__(other)
        if len(self._parts) == len(other._parts):
            return self._parts == other._parts  # shared parts are equal without a look at their items
        return self._size == other._size and dict(self.unordered_items()) == dict(other.unordered_items())

    def __hash__(self) -> int:
        if self._hash is None:
            self._hash = hash(frozenset(self.unordered_items()))
        return self._hash

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle the items alone, because another process has other hashes."""
        return PersistentMap, (dict(self.unordered_items()),)

    def __repr__(self) -> str:
        return f"PersistentMap({dict(self)!r})"
