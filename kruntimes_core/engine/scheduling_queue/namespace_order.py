"""A heap of namespaces for each profile, ordered by positions that change with the namespaces' work."""

from __future__ import annotations

import heapq
from collections.abc import Callable, Container, Set
from typing import Any

from kruntimes_core.engine.current_profiles import CurrentProfiles

Position = tuple[float, Any]
"""The key of a group, which counts only within a profile, and a value that counts between profiles too."""
_Entry = tuple[Position, str]


class NamespaceOrder:
    """Finds the namespace with the smallest position, without visiting those that have not changed.

    A position is computed again after its namespace was entered in `changed`, and when it reaches the top. So
    a position may grow unnoticed, but whoever makes it smaller must enter the namespace.
    """

    def __init__(self, profiles: CurrentProfiles, position_of: Callable[[str, str], Position | None]) -> None:
        """position_of: gets a profile's name and a namespace, and returns None if they have no work."""
        self._profiles = profiles
        self._position_of = position_of
        self.changed: dict[str, None] = {}
        self._heaps: dict[str, list[_Entry]] = {}
        self._valid: dict[tuple[str, str], _Entry] = {}
        """The only valid entry in `_heaps`, by profile and namespace."""

    def first(self, without: Set[str], skip: Container[str]) -> _Entry | None:
        """Return the smallest position with its namespace, or None if no namespace has work.

        without: the names of the profiles to leave out.
        skip: the namespaces to leave out.
        """
        changed = self.changed
        self.changed = {}
        for namespace in changed:
            for profile in self._profiles.current.all:
                self._update(profile.name, namespace)
        best = None
        for name in self._heaps:
            entry = self._first_of(name, skip) if name not in without else None
            if entry is not None and (best is None or entry[0][1] < best[0][1]):
                best = entry
        return best

    def _first_of(self, profile: str, skip: Container[str]) -> _Entry | None:
        heap = self._heaps[profile]
        while heap:
            entry = heap[0]
            _, namespace = entry
            if self._valid.get((profile, namespace)) is not entry:
                heapq.heappop(heap)
            elif namespace in skip:
                del self._valid[profile, namespace]
                self.changed[namespace] = None
            elif self._update(profile, namespace) is entry:
                return entry
        return None

    def _update(self, profile: str, namespace: str) -> _Entry | None:
        """Bring the position of a namespace in a profile's heap up to date, and return its entry."""
        position = self._position_of(profile, namespace)
        entry = self._valid.pop((profile, namespace), None)
        if position is None:
            return None
        if entry is None or entry[0] != position:
            entry = (position, namespace)
            heapq.heappush(self._heaps.setdefault(profile, []), entry)
        self._valid[profile, namespace] = entry
        return entry
