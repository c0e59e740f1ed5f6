"""Unschedulable Runs, and what wakes them: a change wakes the Runs whose answers depend on it.

Changes are noted as they happen and turned into queue entries when the next work is taken, so a
hundred changes of one Runtime's Pods wake each class once (docs/design/scheduling.md).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from kruntimes_core.engine.counters import Counters, WakeupSource
from kruntimes_core.engine.current_profiles import ProfileDependencies
from kruntimes_core.engine.runs import RunEntry
from kruntimes_core.engine.scheduling_queue.active_queue import ActiveQueue
from kruntimes_core.engine.scheduling_queue.equivalence_class import ClassKey, EquivalenceClass, class_key
from kruntimes_core.framework.runtime import PreFilterState, Unschedulable, WaitingMessage
from kruntimes_core.framework.runtime.watch_reads import ReadKey
from kruntimes_core.model.selectors import LabelSelector, LabelSet
from kruntimes_core.model.targets import Targets
from kruntimes_core.model.usage import Usage

_Entries = dict[RunEntry, None]
"""An ordered set."""


class UnschedulableRuns:
    """All unschedulable Runs: their classes, and indexes by what their answers depend on.

    It handles the events of the cache (`cache.CacheEventHandler`).
    """

    def __init__(self, active: ActiveQueue, counters: Counters) -> None:
        self._active = active
        self._counters = counters
        self._classes: dict[ClassKey, EquivalenceClass] = {}
        self._by_runtime: dict[tuple[str, str], dict[ClassKey, EquivalenceClass]] = {}
        self._any_change: dict[str, dict[ClassKey, EquivalenceClass]] = {}
        self._reading_usage: dict[str, dict[ClassKey, EquivalenceClass]] = {}
        self._reading_watched: dict[str, dict[ClassKey, EquivalenceClass]] = {}
        """By profile."""
        self._dependencies = DependencyIndex()
        self._changed_runtimes: dict[tuple[str, str], WakeupSource] = {}
        self._changed_namespaces: dict[str, WakeupSource] = {}

    # Waiting

    def add(
        self,
        entry: RunEntry,
        profile: str,
        outcome: Unschedulable,
        dependencies: ProfileDependencies,
        current: bool,
    ) -> EquivalenceClass:
        """Add a Run to its class, or keep it there. current: `outcome` covers all changes so far.

        The class goes to sleep when its answer is known to hold, else it stays in the queue.
        """
        waiting, state = entry.equivalence_class, outcome.prefilter_state
        if not isinstance(waiting, EquivalenceClass) or waiting.of_holder != entry.holder:
            self.remove(entry)
            key = class_key(entry, profile, state.class_key, dependencies)
            waiting = self._classes.get(key) or self._new_class(key, dependencies, outcome.waiting_message)
            waiting.add(entry)
            self._dependencies.add(entry, state)
            if not current:
                self._wake(waiting, None)
        elif entry.prefilter_state is not None and entry.prefilter_state is not state:
            self._dependencies.remove(entry, entry.prefilter_state)
            self._dependencies.add(entry, state)
        if entry.prefilter_state is not state:
            entry.answered_from(state)
        waiting.answered(entry, outcome)
        if outcome.watch_reads:
            self._reading_watched.setdefault(profile, {})[waiting.key] = waiting
        if outcome.usage_reads is not None:
            self._reading_usage.setdefault(waiting.key[0], {})[waiting.key] = waiting
        # With holds, only the answer for the first Run says that the others need no try.
        if current and (not dependencies.holds or (not waiting.skips and waiting.first() is entry)):
            waiting.sleep()
        return waiting

    def skip_to(self, waiting: EquivalenceClass, entry: RunEntry) -> None:
        """Go on with a later Run of a class, which holds let pass."""
        waiting.skip_to(entry)
        if not waiting.in_cycle:
            self._active.push_class(waiting)

    def remove(self, entry: RunEntry) -> None:
        """Take a Run out of its class and of every index; nothing happens if it does not wait."""
        waiting, state = entry.equivalence_class, entry.prefilter_state
        if not isinstance(waiting, EquivalenceClass) or state is None:
            return
        self._dependencies.remove(entry, state)
        waiting.remove(entry)
        self._tidy(waiting)

    def begin_cycle(self, waiting: EquivalenceClass) -> RunEntry | None:
        """Take the first Run of a class to try it; no other one is tried until `end_cycle`."""
        entry = waiting.first()
        if entry is None:
            return None
        waiting.begin_cycle(entry)
        self.remove(entry)
        return entry

    def end_cycle(self, waiting: EquivalenceClass) -> None:
        """The first Run was tried: go on with the next one unless the class sleeps."""
        waiting.end_cycle()
        if waiting.awake:
            self._active.push_class(waiting)
        self._tidy(waiting)

    def classes(self) -> list[EquivalenceClass]:
        """All classes."""
        return list(self._classes.values())

    def classes_of(self, namespace: str, runtime: str) -> list[EquivalenceClass]:
        """The classes of one Runtime."""
        return list(self._by_runtime.get((namespace, runtime), {}).values())

    def __len__(self) -> int:
        return sum(waiting.size for waiting in self._classes.values())

    # Events of the cache

    def pod_changed(self, namespace: str, runtime: str, cause: WakeupSource) -> None:
        """Try the classes of the Runtime again with the Pods that changed."""
        if (namespace, runtime) in self._by_runtime:
            self._changed_runtimes.setdefault((namespace, runtime), cause)
        self._namespace_changed(namespace, cause)

    def targets_changed(
        self, namespace: str, labels: LabelSet, before: Targets, after: Targets, cause: WakeupSource
    ) -> None:
        """Requeue the Runs whose prefilters would now get a different answer from the targets."""
        self._namespace_changed(namespace, cause)
        for entry in self._dependencies.answered_otherwise(namespace, labels, before, after):
            self.activate(entry, WakeupSource.TARGET)

    def usage_changed(self, namespace: str, usage: Usage, cause: WakeupSource) -> None:
        """Wake the classes for which `admit` would now read something else."""
        for waiting in self._reading_usage.get(namespace, {}).values():
            if not waiting.awake and waiting.usage_reads is not None and not waiting.usage_reads.hold(usage):
                self._wake(waiting, cause)

    def workspace_changed(self, namespace: str, name: str) -> None:
        """Requeue the Runs that name the workspace."""
        self._namespace_changed(namespace, WakeupSource.WORKSPACE)
        for entry in self._dependencies.naming_workspace(namespace, name):
            self.activate(entry, WakeupSource.WORKSPACE)

    def watched_changed(self, profile: str, keys: Sequence[ReadKey]) -> None:
        """Requeue the Runs whose prefilters read one of these keys, and wake classes for later hooks."""
        for entry in self._dependencies.reading_watched(keys):
            if isinstance(waiting := entry.equivalence_class, EquivalenceClass) and waiting.key[2] == profile:
                self.activate(entry, WakeupSource.WATCH)
        for waiting in self._reading_watched.get(profile, {}).values():
            if any(key in reads for reads in waiting.watch_reads for key in keys):
                self._wake(waiting, WakeupSource.WATCH)

    # Waking

    def flush_changes(self) -> None:
        """Turn the changes noted so far into queue entries."""
        while self._changed_runtimes or self._changed_namespaces:
            runtimes, self._changed_runtimes = self._changed_runtimes, {}
            for runtime, cause in runtimes.items():
                for waiting in list(self._by_runtime.get(runtime, {}).values()):
                    self._wake(waiting, cause)
            namespaces, self._changed_namespaces = self._changed_namespaces, {}
            for namespace, cause in namespaces.items():
                for waiting in list(self._any_change.get(namespace, {}).values()):
                    self._wake_for_any_change(waiting, cause)

    def wake(self, waiting: EquivalenceClass, cause: WakeupSource) -> None:
        """Try one class again, if it still exists."""
        if self._classes.get(waiting.key) is waiting:
            self._wake(waiting, cause)

    def activate(self, entry: RunEntry, cause: WakeupSource | None) -> None:
        """Queue one Run by itself, whether it waits or not."""
        self.remove(entry)
        entry.wake(cause)
        self._active.push(entry)
        self._counters.woken(cause)

    def activate_first(self, entry: RunEntry, cause: WakeupSource) -> None:
        """The same, ahead of all groups."""
        self.remove(entry)
        entry.wake(cause)
        self._active.push_first(entry)
        self._counters.woken(cause)

    def activate_profile(self, profile: str) -> None:
        """Queue the waiting Runs of a profile: the objects that it watches have come, or are lost."""
        for waiting in self.classes():
            for entry in waiting.members() if waiting.key[2] == profile else ():
                self.activate(entry, WakeupSource.WATCH)

    def activate_all(self, cause: WakeupSource) -> None:
        """Queue every waiting Run by itself: its profile, or the right to read workspaces, has changed.

        A class whose first Run is being scheduled is dropped too, so that no Run joins a class with the
        dependencies of the old profile.
        """
        for waiting in self.classes():
            for entry in waiting.members():
                self.activate(entry, cause)
            self._drop(waiting)

    # Inside

    def _new_class(
        self, key: ClassKey, dependencies: ProfileDependencies, message: WaitingMessage
    ) -> EquivalenceClass:
        waiting = self._classes[key] = EquivalenceClass(key, dependencies, message)
        self._by_runtime.setdefault(key[:2], {})[key] = waiting
        if dependencies.any_change:
            self._any_change.setdefault(key[0], {})[key] = waiting
        return waiting

    def _tidy(self, waiting: EquivalenceClass) -> None:
        """Forget a class without Runs."""
        if not waiting.size and not waiting.in_cycle:
            self._drop(waiting)

    def _drop(self, waiting: EquivalenceClass) -> None:
        key = waiting.key
        if self._classes.get(key) is not waiting:
            return
        waiting.void()
        del self._classes[key]
        _discard(self._by_runtime, key[:2], key)
        _discard(self._any_change, key[0], key)
        _discard(self._reading_usage, key[0], key)
        _discard(self._reading_watched, key[2], key)

    def _wake(self, waiting: EquivalenceClass, cause: WakeupSource | None) -> None:
        if waiting.awake and not waiting.skips:
            return
        waiting.wake(cause)
        if not waiting.in_cycle:
            self._active.push_class(waiting)
        self._counters.woken(cause)

    def _wake_for_any_change(self, waiting: EquivalenceClass, cause: WakeupSource) -> None:
        if not waiting.dependencies.prefilter_again:
            self._wake(waiting, cause)
            return
        for entry in waiting.members():
            self.activate(entry, cause)

    def _namespace_changed(self, namespace: str, cause: WakeupSource) -> None:
        if namespace in self._any_change:
            self._changed_namespaces.setdefault(namespace, cause)


class DependencyIndex:
    """Waiting Runs by what their prefilters read of the targets and of `watched`, and by their workspace."""

    def __init__(self) -> None:
        # Most selectors belong to a single Run. To save memory, that Run is stored without a set.
        self._by_selector: dict[str, dict[LabelSelector, RunEntry | _Entries]] = {}
        self._by_all_targets: dict[str, _Entries] = {}
        self._by_workspace: dict[tuple[str, str], _Entries] = {}
        self._by_watched: dict[ReadKey, _Entries] = {}

    def add(self, entry: RunEntry, state: PreFilterState) -> None:
        """Index a waiting Run by what its prefilters read."""
        namespace = entry.run.namespace
        for selector in _selectors(state):
            rows = self._by_selector.setdefault(namespace, {})
            row = rows.setdefault(selector, entry)
            if row is not entry:
                row = rows[selector] = {row: None} if isinstance(row, RunEntry) else row
                row[entry] = None
        if state.reads.whole is not None:
            self._by_all_targets.setdefault(namespace, {})[entry] = None
        if state.workspace is not None:
            self._by_workspace.setdefault((namespace, state.workspace.name), {})[entry] = None
        for key in state.watch_reads or ():
            self._by_watched.setdefault(key, {})[entry] = None

    def remove(self, entry: RunEntry, state: PreFilterState) -> None:
        """Remove the index entries that `add` made for this Run and state."""
        namespace = entry.run.namespace
        rows = self._by_selector.get(namespace, {})
        for selector in _selectors(state):
            row = rows.get(selector)
            if isinstance(row, dict):
                row.pop(entry, None)
            if not row or row is entry:
                rows.pop(selector, None)
        if not rows:
            self._by_selector.pop(namespace, None)
        _discard(self._by_all_targets, namespace, entry)
        if state.workspace is not None:
            _discard(self._by_workspace, (namespace, state.workspace.name), entry)
        for key in state.watch_reads or ():
            _discard(self._by_watched, key, entry)

    def answered_otherwise(
        self, namespace: str, labels: LabelSet, before: Targets, after: Targets
    ) -> list[RunEntry]:
        """The Runs whose prefilters may see a difference after a target with `labels` came or went."""
        found: _Entries = dict(self._by_all_targets.get(namespace, {}))
        for selector, row in self._by_selector.get(namespace, {}).items():
            if labels.satisfies(selector):
                entries = (row,) if isinstance(row, RunEntry) else row
                flipped = before.any(selector) != after.any(selector)
                found.update(dict.fromkeys(e for e in entries if flipped or _counts(e, selector)))
        return list(found)

    def reading_watched(self, keys: Iterable[ReadKey]) -> list[RunEntry]:
        """The Runs whose prefilters read one of these keys."""
        return list({entry: None for key in keys for entry in self._by_watched.get(key, ())})

    def naming_workspace(self, namespace: str, workspace: str) -> list[RunEntry]:
        """The Runs that name a workspace."""
        return list(self._by_workspace.get((namespace, workspace), ()))


def _discard(index: dict[Any, dict[Any, Any]], key: object, member: object) -> None:
    """Remove a member from an index, and drop its row if that leaves the row empty."""
    row = index.get(key)
    if row is not None:
        row.pop(member, None)
        if not row:
            del index[key]


def _selectors(state: PreFilterState) -> Iterable[LabelSelector]:
    return {**dict.fromkeys(state.reads.any_of), **dict.fromkeys(state.reads.count_of)}


def _counts(entry: RunEntry, selector: LabelSelector) -> bool:
    return entry.prefilter_state is not None and selector in entry.prefilter_state.reads.count_of
