"""Queues from which the items of some profiles can be left out, at no cost for each item left out."""

from __future__ import annotations

from collections import OrderedDict, defaultdict
from collections.abc import Callable, Iterable, Iterator, Set
from itertools import chain
from operator import is_not
from typing import Any, Generic, TypeVar

from kruntimes_core.engine.runs import RunEntry
from kruntimes_core.framework.profile import Profiles

T = TypeVar("T")

NO_PROFILES: frozenset[str] = frozenset()


class ProfileQueue(Generic[T]):
    """A first-in, first-out queue that contains each object at most once. Profiles are given by name."""

    def __init__(self) -> None:
        self._rows: dict[str, OrderedDict[int, tuple[int, T]]] = {}
        """For each profile with items: (serial number, item) by the identity of the item."""
        self._number = 0

    def __bool__(self) -> bool:
        return bool(self._rows)

    def __len__(self) -> int:
        return sum(map(len, self._rows.values()))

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
        self._rows.setdefault(profile, OrderedDict())[id(item)] = (self._number, item)

    def discard(self, item: T) -> None:
        """Remove an item, if it is queued."""
        for profile, row in self._rows.items():
            if row.pop(id(item), None) is not None:
                if not row:
                    del self._rows[profile]
                return

    def items(self) -> list[T]:
        """Return all items, the oldest first."""
        return [item for _, item in sorted(chain.from_iterable(row.values() for row in self._rows.values()))]

    def extend(self, profile: str, items: list[tuple[int, T]]) -> None:
        """Append items that are not queued. Each comes after a serial number, which gives its position."""
        row = self._rows.setdefault(profile, OrderedDict())
        for numbered in items:
            row[id(numbered[1])] = numbered
        self._number = max(self._number, items[-1][0])

    def first(self, profile: str | None = None) -> T | None:
        """Return the oldest item of a profile, or of all profiles. Return None if there is none."""
        firsts = [next(iter(row.values())) for name, row in self._rows.items() if profile in (None, name)]
        return min(firsts)[1] if firsts else None

    def pop(self, without: Set[str] = NO_PROFILES) -> T | None:
        """Remove and return the oldest item whose profile is not in `without`, or None if there is none."""
        if not self._rows:
            return None
        firsts = [next(iter(row.values())) for profile, row in self._rows.items() if profile not in without]
        if not firsts:
            return None
        _, item = min(firsts)
        self.discard(item)
        return item


class RunLine:
    """A `ProfileQueue` of Runs, from which the next Run of one namespace can be taken too."""

    def __init__(self) -> None:
        self._all: ProfileQueue[RunEntry] = ProfileQueue()
        self.lines: dict[str, ProfileQueue[RunEntry]] = {}
        """The same Runs by namespace. No line is empty."""

    def __len__(self) -> int:
        return len(self._all)

    def __contains__(self, entry: RunEntry) -> bool:
        return entry in self._all

    def __iter__(self) -> Iterator[RunEntry]:
        return iter(self._all)

    def add(self, profile: str, entry: RunEntry) -> None:
        """Append a Run, as `ProfileQueue.add` does."""
        namespace = entry.run.namespace
        if namespace not in self.lines:
            self.lines[namespace] = ProfileQueue()
        self.lines[namespace].add(profile, entry)
        self._all.add(profile, entry)

    def discard(self, entry: RunEntry) -> None:
        """Remove a Run, if it is queued."""
        line = self.lines.get(entry.run.namespace)
        if line is None:
            return
        self._all.discard(entry)
        line.discard(entry)
        if not line:
            del self.lines[entry.run.namespace]

    def replace(self, entries: Iterable[RunEntry], profiles: Profiles) -> None:
        """Make these Runs the whole line, in this order."""
        rows: defaultdict[str, list[tuple[int, RunEntry]]] = defaultdict(list)
        namespace_rows: defaultdict[tuple[str, str], list[tuple[int, RunEntry]]] = defaultdict(list)
        for numbered in enumerate(entries):
            run = numbered[1].run
            profile = profiles.of(run.runtime).name
            rows[profile].append(numbered)
            namespace_rows[run.namespace, profile].append(numbered)
        self._all = ProfileQueue()
        self.lines = {}
        for profile, row in rows.items():
            self._all.extend(profile, row)
        for (namespace, profile), row in namespace_rows.items():
            self.lines.setdefault(namespace, ProfileQueue()).extend(profile, row)

    def sort(self, key: Callable[[RunEntry], Any], profiles: Profiles) -> None:
        """Put the Runs in the order of their keys. Equal ones keep their order."""
        entries = self._all.items()
        in_order = sorted(entries, key=key)
        if any(map(is_not, entries, in_order)):
            self.replace(in_order, profiles)

    def first(self, namespace: str, profile: str | None = None) -> RunEntry | None:
        """Return the oldest Run of a namespace, in one profile or in all. Return None if there is none."""
        line = self.lines.get(namespace)
        return line.first(profile) if line is not None else None

    def pop(self, without: Set[str], namespace: str | None) -> RunEntry | None:
        """Remove and return the oldest Run of one namespace or of all, as `ProfileQueue.pop` does."""
        line = self._all if namespace is None else self.lines.get(namespace)
        entry = line.pop(without) if line is not None else None
        if entry is not None:
            self.discard(entry)
        return entry
