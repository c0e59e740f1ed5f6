"""Watches: the objects that plugins declare, from an event to a kept value and the Runs that it wakes.

One mechanism serves every kind of object. An object stays in memory only until the plugin's `keep`, which
runs as plugin work, has returned for it (docs/design/scheduling.md).

Each resource, version, namespace and selector is watched once, however many plugins declare it. Changed
objects and Runs take turns on the worker, so that neither starves. If `keep` returns the same value as
before, nothing follows: a Node's heartbeat costs one call and no plan.

Workspaces do not use this mechanism. Their typed argument `workspace` is part of host API 1.0, and a missing
permission for them blocks only the Runs that use a workspace, not a whole profile.
"""

from collections.abc import Iterable, Iterator, Mapping, Set
from dataclasses import dataclass, field, replace
from itertools import islice

from kruntimes_core.engine import events
from kruntimes_core.engine.clock import SECOND, EngineClock, Timers
from kruntimes_core.engine.counters import Counters
from kruntimes_core.engine.current_profiles import CurrentProfiles
from kruntimes_core.engine.decisions import Journal
from kruntimes_core.engine.keep_work import KeepWork
from kruntimes_core.engine.scheduling_queue import SchedulingQueue
from kruntimes_core.engine.watched_values import WatchedValues
from kruntimes_core.framework.profile import ActivePlugin, Profile
from kruntimes_core.framework.runtime import PluginFailure
from kruntimes_core.model.fields import Object
from kruntimes_core.model.kept_values import KeepFailure, KeptValues, Key, MissingObjects, Watched
from kruntimes_core.model.sorted_map import SortedMap
from kruntimes_core.model.status_patches import WAITING_PREFIX
from kruntimes_core.model.watch import (
    RBAC_COMMAND,
    Source,
    Watch,
    has_all_nodes,
    object_key,
    selects,
    source_of,
)

NOT_LISTED = "WatchNotListed"
FORBIDDEN = "WatchForbidden"
NOT_SERVED = "WatchNotServed"
_COMPLETIONS = {
    NOT_LISTED: "the scheduler's first list of {what}",
    FORBIDDEN: f"the scheduler's permission to {{verbs}} {{what}} (see `{RBAC_COMMAND}`)",
    NOT_SERVED: "the API server to serve {what}{version}",
}
_COMPLETIONS_FOR_USER = _COMPLETIONS | {
    NOT_LISTED: "a list of {what}",
    FORBIDDEN: "your permission to list {what} (the scheduler may have it)",
}
_FOR_PLUGIN = ", for plugin "
_OBJECTS_AT_ONCE = 256
_FIRST_RETRY = 5 * SECOND
_LONGEST_RETRY = 300 * SECOND
"""The delays after a timeout of `keep`. Each try may block the profile for the whole time limit."""


def missing_objects_in(message: str) -> MissingObjects | None:
    """Return the missing objects that a scheduler's waiting message reports, or None for another message."""
    completion = message.removeprefix(f"{WAITING_PREFIX} ")
    _, found, plugin = completion.rpartition(_FOR_PLUGIN)
    for reason, text in _COMPLETIONS.items():
        if found and completion.startswith(text.partition("{")[0]):
            return MissingObjects(plugin, reason, completion)
    return None


def _no_values(watch: Watch) -> KeptValues:
    """Return the values of a watch that has no list.

    A watch of all Nodes has then seen none. If each Node counted as seen, `changed_since` could not name
    those for which the next list changes that, and cached results for their Pods would stay.
    """
    return KeptValues(watch.index, seen=SortedMap() if has_all_nodes(watch) else None)


@dataclass(slots=True, eq=False)
class WatchStore:
    """One watch of one plugin in one profile."""

    profile: Profile
    plugin: ActivePlugin
    name: str
    watch: Watch
    values: KeptValues
    missing: str | None = NOT_LISTED
    """The reason why the values are not complete, or None if they are."""
    listed: bool = False
    """Whether a list has come, so that changes count. `keep` may not have seen all of it yet."""
    pending: dict[str, Object | None] = field(default_factory=dict)
    """The objects for which `keep` is due, by key; None for one that is gone."""
    timed_out: dict[str, tuple[Object | None, int]] = field(default_factory=dict)
    """The objects for which `keep` ran out of time, each with the delay before its next try."""
    current_work: KeepWork | None = None
    next_keep_at: int = 0
    for_user: bool = False
    detail: str = ""
    """See `ObjectsUnavailable` for `for_user` and `detail`."""
    keep_has_worked: bool = False
    """Whether `keep` has ever succeeded, even with None, or the watch has ever been known to be empty."""

    @property
    def first_failure(self) -> tuple[str, KeepFailure] | None:
        """An object's key and its failure if `keep` has only ever failed, or else None."""
        if self.keep_has_worked:
            return None
        return next(iter(self.values.by_key.each_item()), None)

    @property
    def missing_objects(self) -> MissingObjects | None:
        """Why this watch's objects are missing, for the Runs' message, or None if they are not."""
        if self.missing is None:
            return None
        source = source_of(self.watch)
        completions = _COMPLETIONS_FOR_USER if self.for_user else _COMPLETIONS
        completion = completions[self.missing].format(
            what=source.title,
            verbs=" and ".join(source.verbs),
            version=f" in version {source.version}" if source.version else "",
        )
        if self.detail:
            completion += f" ({self.detail})"
        return MissingObjects(self.plugin.name, self.missing, completion + _FOR_PLUGIN + self.plugin.name)


class Watches:
    """The stores of all profiles. A driver lists and watches `sources`, and lists `unlisted` again."""

    def __init__(
        self,
        *,
        profiles: CurrentProfiles,
        values: WatchedValues,
        queue: SchedulingQueue,
        clock: EngineClock,
        timers: Timers,
        counters: Counters,
        journal: Journal,
    ) -> None:
        self._profiles = profiles
        self._values = values
        self._queue = queue
        self._clock = clock
        self._timers = timers
        self._counters = counters
        self._journal = journal
        self.stores: list[WatchStore] = []
        self.reload()

    # Reading

    @property
    def sources(self) -> list[Source]:
        """The sources that the driver must list and watch, without duplicates."""
        return list(dict.fromkeys(source_of(store.watch) for store in self.stores))

    @property
    def unlisted(self) -> list[Source]:
        """The sources that need a list: never listed, unavailable, or with a new watch since
        a reload.
        """
        return list(dict.fromkeys(source_of(store.watch) for store in self.stores if not store.listed))

    def of(self, runtime: str) -> Watched:
        """Return the kept values of the Runtime's profile. The object is the same until a value changes."""
        return self._values.of(runtime)

    def profiles_needing(self, stores: list[WatchStore]) -> set[str]:
        """Return the names of the profiles that depend on the values of these stores."""
        if any(store in stores for store in self._queue_key_stores()):
            return {profile.name for profile in self._profiles.current.all}
        return {store.profile.name for store in stores}

    # Events

    def reload(self) -> None:
        """Rebuild the stores for the current profiles.

        A store keeps its values only if its `Watch` is the very same object. Any other needs a new list.
        """
        former = {(store.profile.name, store.plugin.name, store.name): store for store in self.stores}
        self.stores = []
        for profile in self._profiles.current.all:
            for plugin in profile.plugins:
                for name, watch in plugin.watches.items():
                    store = former.get((profile.name, plugin.name, name))
                    if store is None or store.watch is not watch:
                        store = WatchStore(profile, plugin, name, watch, _no_values(watch))
                    store.profile = profile
                    store.plugin = plugin
                    self.stores.append(store)
        self._values.for_queue_key = self._values_of(self._queue_key_stores())
        profiles = self._profiles.current.all if self.stores else ()
        self._values.by_profile = {profile.name: self._values_of_profile(profile) for profile in profiles}

    def handle(self, event: events.WatchEvent) -> None:
        """Apply an event about watched objects to each store that it concerns.

        Listed and changed objects are queued for `keep`, but a change is ignored until the first list. If a
        source is unavailable, its values are discarded. Values from a dump are stored at once.
        """
        for store in self.stores:
            if isinstance(event, events.ObjectsGiven):
                selected = {object_key(obj): obj for obj in event.objects if selects(store.watch, obj)}
                self._listed(store, selected)
            elif isinstance(event, events.ValuesGiven):
                store_key = (store.profile.name, store.plugin.name, store.name)
                if store_key == (event.profile, event.plugin, event.watch):
                    store.listed = True
                    store.pending = {}
                    store.current_work = None
                    store.keep_has_worked = True
                    known = event.seen is not None and has_all_nodes(store.watch)
                    store.values = replace(store.values, seen=SortedMap() if known else None)
                    values = {**dict.fromkeys(store.values.by_key), **event.values}
                    self._apply(store, values, dict.fromkeys(event.seen or (), True))
            elif event.source != source_of(store.watch):
                continue
            elif isinstance(event, events.ObjectsListed):
                self._listed(store, event.objects)
            elif isinstance(event, events.ObjectsUnavailable):
                self._mark_unavailable(store, event)
            elif store.listed:
                store.pending[event.key] = event.object
                store.timed_out.pop(event.key, None)

    # Work

    def take(self, without: Set[str], changes: bool) -> KeepWork | None:
        """Return work that calls `keep` for the next queued objects of one store, or None if there is none.

        without: the names of profiles to skip.
        changes: if False, take only from stores whose values are not complete yet, as during a first list.
        """
        for store in self._due(without):
            if changes or store.missing is not None:
                objects = tuple(
                    [(key, store.pending[key]) for key in islice(store.pending, _OBJECTS_AT_ONCE)]
                )
                for key, _ in objects:
                    del store.pending[key]
                store.current_work = KeepWork(
                    profile=store.profile,
                    plugin=store.plugin.name,
                    watch=store.name,
                    objects=objects,
                    shared=sum(other.watch.resource == store.watch.resource for other in self.stores) > 1,
                )
                # Move the store to the end, so that the stores alternate.
                self.stores.remove(store)
                self.stores.append(store)
                return store.current_work
        return None

    def finish(self, work: KeepWork, result: PluginFailure | None) -> None:
        """Store the values that `keep` returned, count its failures, and wake the Runs that may be affected.

        The objects that the work did not reach are queued again. If it hung on its first object, that object
        gets a `KeepFailure` and is retried later. Obsolete work is ignored.
        """
        store = next((store for store in self.stores if store.current_work is work), None)
        if store is None:
            return
        store.current_work = None
        values = list(work.values)
        if store.timed_out:
            for key, _ in work.objects[: len(values)]:
                store.timed_out.pop(key, None)
        if result is not None:
            values = self._work_failed(store, work, result, values)
        remaining = work.objects[len(values) :]
        if remaining:
            store.pending = {**dict(remaining), **store.pending}
        for (_, obj), value in zip(work.objects, values, strict=False):
            if type(value) is KeepFailure:
                self._counters.plugin_errors[work.plugin, "keep"] += 1
            elif obj is not None:
                store.keep_has_worked = True
        by_key = {key: value for (key, _), value in zip(work.objects, values, strict=False)}
        self._apply(store, by_key, {key: obj is not None for key, obj in work.objects[: len(values)]})

    # Inside

    def _work_failed(
        self, store: WatchStore, work: KeepWork, failure: PluginFailure, values: list[object]
    ) -> list[object]:
        """Handle work that failed after it had produced these values, and return the values to store."""
        if not work.begun:
            store.next_keep_at = self._clock.now.ticks + SECOND
            self._timers.at(store.next_keep_at, lambda: True, lambda: None)
            return values
        if values:
            # No object gets the blame, but the timeout has cost the caches.
            self._counters.plugin_errors[work.plugin, "keep"] += 1
            return values
        # The first object had the whole time limit to itself, so it is the cause.
        self._retry_later(store, *work.objects[0])
        return [KeepFailure(failure.error.problem)]

    def _due(self, without: Set[str]) -> Iterator[WatchStore]:
        """Yield the stores that have objects for `keep`, and are neither busy nor waiting after a failure."""
        for store in self.stores:
            free = store.current_work is None and store.next_keep_at <= self._clock.now.ticks
            if store.pending and free and store.profile.name not in without:
                yield store

    def _retry_later(self, store: WatchStore, key: str, obj: Object | None) -> None:
        """Queue an object for `keep` again after a delay that doubles with each timeout, up to a limit.

        Do nothing if a newer version is already queued. The retry is needed because a timeout may come from a
        busy machine, and an object such as a ConfigMap may never change again.
        """
        if key in store.pending:
            return
        delay = min(2 * store.timed_out[key][1], _LONGEST_RETRY) if key in store.timed_out else _FIRST_RETRY
        entry = (obj, delay)
        store.timed_out[key] = entry
        self._timers.at(
            self._clock.now.ticks + delay,
            lambda: store.timed_out.get(key) is entry and store in self.stores,
            lambda: store.pending.update({key: obj}),
        )

    def _listed(self, store: WatchStore, objects: Mapping[str, Object]) -> None:
        """Queue all objects of a new list for `keep`, and the removal of those that the list lacks."""
        if store.values.seen is None and has_all_nodes(store.watch):
            store.values = replace(store.values, seen=SortedMap())
        gone = [key for key in (*store.values.by_key, *(store.values.seen or ())) if key not in objects]
        store.listed = True
        store.current_work = None
        store.timed_out = {}
        store.pending = {**dict.fromkeys(gone), **objects}
        self._apply(store, {}, {})

    def _mark_unavailable(self, store: WatchStore, event: events.ObjectsUnavailable) -> None:
        """Discard the objects and values of a store whose source is unavailable, and publish the reason."""
        if event.forbidden:
            reason = FORBIDDEN
        elif event.failing:
            reason = NOT_LISTED
        else:
            reason = NOT_SERVED
        store.for_user = event.for_user
        store.listed = False
        store.pending = {}
        store.current_work = None
        store.timed_out = {}
        if (store.missing, store.detail) != (reason, event.detail):
            store.missing = reason
            store.detail = event.detail
            store.values = _no_values(store.watch)
            self._publish(store, [])

    def _apply(self, store: WatchStore, values: Mapping[str, object], exist: Mapping[str, bool]) -> None:
        """Store these values, of which None removes a key. Publish them unless the store is incomplete.

        exist: whether each object exists, which a value of None does not tell.
        """
        former = store.values
        for key, exists in exist.items():
            store.values = store.values.seeing(key, exists)
        for key, value in values.items():
            before = store.values
            store.values = store.values.replacing(key, value)
            if store.values is not before and store.missing is None:
                self._journal.count_replaced((id(store), key), before.by_key.get(key))
        if not store.pending and not store.values.by_key:
            store.keep_has_worked = True
        if store.missing is None:
            if store.values is not former:
                self._publish(store, store.values.changed_since(former))
        elif not store.pending:
            store.missing = None
            self._publish(store, [])

    def _publish(self, store: WatchStore, changed: list[Key]) -> None:
        """Make the store's values visible to plans, and wake the Runs that depend on the `changed` keys.

        If the reason why objects are missing has changed, wake all Runs of the profile. The keys of the
        groups that depend on these values are computed again too.
        """
        queue_key_stores = self._queue_key_stores()
        orders_queue = store in queue_key_stores
        if orders_queue:
            self._values.for_queue_key = self._values_of(queue_key_stores)
        affected = self._profiles.current.all if orders_queue else (store.profile,)
        for profile in affected:
            before = self._values.by_profile[profile.name]
            after = self._values_of_profile(profile)
            if before.missing != after.missing:
                self._values.by_profile[profile.name] = after
                self._queue.unschedulable.activate_profile(profile.name)
                self._queue.groups.watched_changed(profile.name, None)
            elif profile is store.profile:
                self._values.by_profile[profile.name] = after
                keys = [(store.plugin.name, store.name, key) for key in (None, *changed)]
                self._queue.unschedulable.watched_changed(profile.name, keys)
                self._queue.groups.watched_changed(profile.name, set(keys))

    def _queue_key_stores(self) -> list[WatchStore]:
        """Return the stores of the queue plugin, or none if its `queue_key` does not take `watched`.

        That one plugin orders the Runs of all profiles.
        """
        plugin = self._profiles.queue_plugin
        if plugin is None or "watched" not in plugin.hooks["queue_key"].names:
            return []
        return [store for store in self.stores if store.plugin is plugin]

    def _values_of_profile(self, profile: Profile) -> Watched:
        own = [store for store in self.stores if store.profile is profile]
        return self._values_of(own, [store for store in self._queue_key_stores() if store not in own])

    def _values_of(self, stores: list[WatchStore], awaited: Iterable[WatchStore] = ()) -> Watched:
        """Return the values of `stores` as a `Watched`, together with the objects that are still missing.

        awaited: stores of another profile. Their values are left out, but no Run is placed while they are
        missing.
        """
        lacking = []
        for store in (*stores, *awaited):
            missing = store.missing_objects
            if missing is not None:
                lacking.append(missing)
        # Report what needs an operator before a list that is merely under way.
        lacking.sort(key=lambda missing: (missing.reason == NOT_LISTED, missing))
        values = {(store.plugin.name, store.name): store.values for store in stores}
        return Watched(values, lacking[0] if lacking else None, tuple(lacking[1:]))
