"""Tells the watches of plugins about objects that change in a cluster in virtual time."""

from __future__ import annotations

from kruntimes_core.engine.events import ObjectChanged
from kruntimes_core.lab.virtual_time import VirtualTimeDriver
from kruntimes_core.model.fields import Object
from kruntimes_core.model.watch import PackedObject, object_key, selects, source_of

RUNS, PODS = "runs.kruntimes.io", "pods"
"""As `Watch.resource` has them."""


class WatchFeed:
    """The watches of one driver. The driver calls `keep_once` before other work, so they are never behind."""

    def __init__(self, driver: VirtualTimeDriver) -> None:
        self._driver = driver
        self._watches = driver.engine.watches

    def wants(self, resource: str) -> bool:
        """Whether a plugin watches a resource. If none does, the driver need not build its objects."""
        return any(store.watch.resource == resource for store in self._watches.stores)

    def changed(self, before: Object | None, after: Object | None) -> None:
        """Tell each watch as an API server would: an object that leaves a selector is gone.

        before: None for a new object. after: None for a deleted one; each `keep` gets a copy of it.
        """
        for store in self._watches.stores:
            if after is not None and selects(store.watch, after):
                packed = PackedObject(dict(after))
                self._driver.tell(ObjectChanged(source_of(store.watch), packed.key, packed))
            elif before is not None and selects(store.watch, before):
                self._driver.tell(ObjectChanged(source_of(store.watch), object_key(before), None))

    def keep_once(self) -> bool:
        """Call a `keep` for objects that have changed; False if none has."""
        work = self._watches.take(frozenset(), changes=True) if self._watches.stores else None
        if work is not None:
            self._driver.finish(work)
        return work is not None
