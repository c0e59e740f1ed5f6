"""A cache with a budget in bytes: users decide how large a Run is, so counting entries is not enough."""

from collections import OrderedDict
from collections.abc import Callable, Hashable

KIB = 1_024
MIB = 1_024 * KIB

LARGE = KIB
"""A selector size in bytes. Matches of a larger selector are computed each time instead of cached."""


class BoundedCache[K: Hashable, V]:
    """Caches values derived from user input. When it is over budget, it drops the older half.

    Several threads may use it. A race can miscount the size, but only until the next eviction.
    """

    def __init__(self, budget: int, largest: int) -> None:
        """Create an empty cache.

        budget: the most bytes that all entries may take together.
        largest: the most bytes that one entry may take. A larger entry is not cached.
        """
        self.budget = budget
        self.largest = largest
        self.size = 0
        """The bytes that the entries take, as the callers of `keep` estimate them."""
        self._entries: OrderedDict[K, tuple[V, int]] = OrderedDict()

    def __len__(self) -> int:
        return len(self._entries)

    def get(self, key: K) -> V | None:
        """Return the cached value of a key, or None."""
        found = self._entries.get(key)
        return found[0] if found is not None else None

    def items(self) -> list[tuple[K, V]]:
        """Return all keys and values, the oldest first."""
        return [(key, value) for key, (value, _) in list(self._entries.items())]

    def keep_only(self, wanted: Callable[[V], bool]) -> None:
        """Drop the values that are not wanted."""
        self._entries = OrderedDict(
            (key, (value, size)) for key, (value, size) in self._entries.items() if wanted(value)
        )
        self.size = sum([size for _, size in self._entries.values()])

    def keep(self, key: K, value: V, size: int) -> None:
        """Cache a value, unless it is too large. `size` is how many bytes the value and its key take."""
        if size > self.largest:
            return
        _, former_size = self._entries.pop(key, (None, 0))
        self._entries[key] = (value, size)
        self.size += size - former_size
        while self.size > self.budget:
            for oldest in list(self._entries)[: (len(self._entries) + 1) // 2]:
                self._entries.pop(oldest, None)
            self.size = sum([size for _, size in list(self._entries.values())])
