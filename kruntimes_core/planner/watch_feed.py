"""Tells the watches of plugins about objects that change in a cluster in virtual time."""

from kruntimes_core.engine.events import ObjectChanged
from kruntimes_core.model.fields import Object
from kruntimes_core.model.watch import PackedObject, object_key, selects, source_of
from kruntimes_core.planner.virtual_time import VirtualTimeDriver

# These are the names of the resources in `Watch.resource`.
RUNS = "runs.kruntimes.io"
PODS = "pods"


class WatchFeed:
    """The watches of one driver. The driver calls `keep_once` before other work, so they are never behind."""

    def __init__(self, driver: VirtualTimeDriver) -> None:
        self._driver = driver
        self._watches = driver.engine.watches

    def wants(self, resource: str) -> bool:
        """Return whether a plugin watches a resource. If none does, its objects need not be built."""
        return any(store.watch.resource == resource for store in self._watches.stores)

    def changed(self, before: Object | None, after: Object | None) -> None:
        """Report a change to each watch as an API server would: an object that leaves a selector is gone.

        before: the earlier version, or None if the object is new.
        after: the new version, or None if the object was deleted. Each `keep` gets a copy of it.
        """
        for store in self._watches.stores:
            if after is not None and selects(store.watch, after):
                packed = PackedObject(dict(after))
                self._driver.tell(ObjectChanged(source_of(store.watch), packed.key, packed))
            elif before is not None and selects(store.watch, before):
                self._driver.tell(ObjectChanged(source_of(store.watch), object_key(before), None))

    def keep_once(self) -> bool:
        """Call one watch's `keep` for the objects that have changed. Return False if none has."""
        work = self._watches.take(frozenset(), changes=True) if self._watches.stores else None
        if work is not None:
            self._driver.finish(work)
        return work is not None
