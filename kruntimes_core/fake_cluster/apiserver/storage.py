"""The stored objects: one table and history of changes for each kind, and one counter of versions for all.

Nothing here knows what an object means. One thread at a time may call it, and it does no I/O.
"""

from bisect import bisect_right
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from kruntimes_core.fake_cluster.apiserver.objects import Key, key_of, with_metadata
from kruntimes_core.model.fields import ObjectDict


@dataclass(frozen=True, slots=True, eq=False)
class Stored:
    """One version of one object. `encoded` caches its JSON, so that each form is encoded only once."""

    object: ObjectDict
    version: int
    encoded: dict[str, bytes] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class StorageEvent:
    """A change of one object. `before` is None for a creation, and `after` is None for a deletion.

    reported: the object that watches receive. For a deletion it is the last state, with a new version.
    """

    version: int
    key: Key
    before: Stored | None
    after: Stored | None
    reported: Stored


class History:
    """The last `limit` changes of a table. A client that needs older ones gets a 410."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._changes: list[StorageEvent] = []
        self._versions: list[int] = []
        self.forgotten = 0
        """Changes up to this version are no longer available; later ones are."""
        self._trimmed_up_to = 0
        self.listeners: set[Callable[[], None]] = set()
        """The functions that are called after each change."""

    def add(self, change: StorageEvent) -> None:
        """Record a change, forget the oldest one beyond the limit, and call the listeners."""
        self._changes.append(change)
        self._versions.append(change.version)
        if len(self._changes) > self._limit:
            self.forgotten = self._versions[-self._limit - 1]
        # Trim in batches, because removing from the front of a list is expensive.
        if len(self._changes) > 2 * self._limit:
            self._trimmed_up_to = self._versions[-self._limit - 1]
            del self._changes[: -self._limit]
            del self._versions[: -self._limit]
        for listener in tuple(self.listeners):
            listener()

    def missed(self, version: int) -> bool:
        """Return whether any change after `version` has been forgotten."""
        seen = bisect_right(self._versions, version)
        return version < self._trimmed_up_to or seen < bisect_right(self._versions, self.forgotten)

    def after(self, version: int) -> Sequence[StorageEvent]:
        """Return the changes after `version`, which must not be below `forgotten`."""
        return self._changes[bisect_right(self._versions, version) :]


HISTORY_LIMIT = 10_000
"""How many changes of each kind are kept by default. A kube-apiserver keeps a few minutes of them."""


class Table:
    """All objects of one kind and their history."""

    def __init__(self, next_version: Callable[[], int], history_limit: int) -> None:
        self._next_version = next_version
        self._objects: dict[Key, Stored] = {}
        # Nothing has happened to these objects before: a watch from any version has missed nothing.
        self.history = History(history_limit)

    def get(self, key: Key) -> Stored | None:
        """Return the object with this key, or None."""
        return self._objects.get(key)

    def put(self, obj: ObjectDict) -> Stored:
        """Store an object under a new version, replacing any object with the same key."""
        key = key_of(obj)
        before = self._objects.get(key)
        stored = self._with_next_version(obj)
        self._objects[key] = stored
        self.history.add(StorageEvent(stored.version, key, before, stored, stored))
        return stored

    def remove(self, key: Key) -> Stored:
        """Remove an object, and return it with the deletion's version. Raises `KeyError` if it is absent."""
        before = self._objects.pop(key)
        last_state = self._with_next_version(before.object)
        self.history.add(StorageEvent(last_state.version, key, before, None, last_state))
        return last_state

    def now(self) -> list[Stored]:
        """Return the current objects, sorted by their keys."""
        return _sorted_by_key(self._objects)

    def at(self, version: int) -> list[Stored]:
        """Return the objects as they were at `version`, which must not be below `history.forgotten`."""
        objects = dict(self._objects)
        for change in reversed(self.history.after(version)):
            if change.before is None:
                objects.pop(change.key, None)
            else:
                objects[change.key] = change.before
        return _sorted_by_key(objects)

    def _with_next_version(self, obj: ObjectDict) -> Stored:
        version = self._next_version()
        return Stored(with_metadata(obj, resourceVersion=str(version)), version)


class Store:
    """The tables by name; each begins empty when it is first used."""

    def __init__(self, history_limit: int) -> None:
        self._history_limit = history_limit
        self.version = 1
        """The version of the last write."""
        self._tables: dict[str, Table] = {}

    def table(self, name: str) -> Table:
        """Return the table with this name, creating it on first use."""
        table = self._tables.get(name)
        if table is None:
            table = Table(self._next_version, self._history_limit)
            self._tables[name] = table
        return table

    def _next_version(self) -> int:
        self.version += 1
        return self.version

    def forget(self) -> None:
        """Forget all changes, as a compaction of etcd does: old watches and lists get a 410."""
        for table in self._tables.values():
            table.history.forgotten = self.version


def _sorted_by_key(objects: Mapping[Key, Stored]) -> list[Stored]:
    """Sort the objects by `namespace/name` as etcd does, so that `a-b/x` comes before `a/x`."""
    return [objects[key] for key in sorted(objects, key="/".join)]
