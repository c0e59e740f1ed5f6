"""A queue from which the items of some profiles can be left out, at no cost for each item left out."""

from collections import OrderedDict
from collections.abc import Iterator, Set

NO_PROFILES: frozenset[str] = frozenset()


class ProfileQueue[T]:
    """A first-in, first-out queue that contains each object at most once. Profiles are given by name."""

    def __init__(self) -> None:
        self._rows: dict[str, OrderedDict[int, tuple[int, T]]] = {}
        """For each profile with items: (serial number, item) by the identity of the item."""
        self._number = 0
        self.size = 0

    def __contains__(self, item: T) -> bool:
        return any(id(item) in row for row in self._rows.values())

    def __iter__(self) -> Iterator[T]:
        return (item for row in self._rows.values() for _, item in row.values())

    def add(self, profile: str, item: T) -> None:
        """Append an item for a profile.

        If it is already queued for this profile, it keeps its position. If it is queued for another, it is
        moved.
        """
        if id(item) in self._rows.get(profile, ()):
            return
        self.discard(item)
        self._number += 1
        self.size += 1
        self._rows.setdefault(profile, OrderedDict())[id(item)] = (self._number, item)

    def discard(self, item: T) -> None:
        """Remove an item, if it is queued."""
        for profile, row in self._rows.items():
            if row.pop(id(item), None) is not None:
                self.size -= 1
                if not row:
                    del self._rows[profile]
                return

    def first(self, profile: str) -> T | None:
        """Return the oldest item of a profile, or None."""
        row = self._rows.get(profile)
        return next(iter(row.values()))[1] if row is not None else None

    def pop(self, without: Set[str] = NO_PROFILES) -> T | None:
        """Remove and return the oldest item whose profile is not in `without`, or None if there is none."""
        firsts = [next(iter(row.values())) for profile, row in self._rows.items() if profile not in without]
        if not firsts:
            return None
        _, item = min(firsts)
        self.discard(item)
        return item
