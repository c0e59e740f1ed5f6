"""Indexes of waiting Runs by what the plugins read for them, to find the Runs that a change affects."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from kruntimes_core.engine.runs import RunEntry
from kruntimes_core.engine.scheduling_queue.equivalence_class import EquivalenceClass
from kruntimes_core.framework.runtime import PreFilterState
from kruntimes_core.framework.runtime.watch_reads import ReadKey
from kruntimes_core.model.selectors import LabelSelector, LabelSet
from kruntimes_core.model.targets import Targets

_Entries = dict[RunEntry, None]
"""An ordered set."""


class UsageIndex:
    """An index of classes by the usage that `admit` read for them."""

    def __init__(self) -> None:
        self._classes: dict[str, dict[str, dict[str, dict[EquivalenceClass, None]]]] = {}
        """By namespace, label and value."""

    def add(self, waiting: EquivalenceClass) -> None:
        """Index a class by its `usage_reads`."""
        for label, value in waiting.usage_reads or ():
            labels = self._classes.setdefault(waiting.key.namespace, {})
            labels.setdefault(label, {}).setdefault(value, {})[waiting] = None

    def remove(self, waiting: EquivalenceClass) -> None:
        """Remove a class from the index. Call this before its `usage_reads` change."""
        namespace = waiting.key.namespace
        for label, value in waiting.usage_reads or ():
            values = self._classes.get(namespace, {}).get(label, {})
            discard(values, value, waiting)
            if not values:
                discard(self._classes, namespace, label)

    def reading(self, namespace: str, labels: LabelSet) -> list[EquivalenceClass]:
        """Return the classes for which `admit` read a usage sum that includes Runs with these labels."""
        read = self._classes.get(namespace, {})
        return [one for label, values in read.items() for one in values.get(labels.get(label, ""), ())]


class DependencyIndex:
    """An index of waiting Runs by the targets, watched keys and workspace that their prefilters read."""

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
        discard(self._by_all_targets, namespace, entry)
        if state.workspace is not None:
            discard(self._by_workspace, (namespace, state.workspace.name), entry)
        for key in state.watch_reads or ():
            discard(self._by_watched, key, entry)

    def affected_by_target(
        self, namespace: str, labels: LabelSet, before: Targets, after: Targets
    ) -> list[RunEntry]:
        """Return the Runs whose prefilters may read something else after a target was added or removed.

        Those are the Runs that read all targets, those that counted the targets of a selector that matches
        `labels`, and those that asked whether such a selector has any target, if that differs between
        `before` and `after`.
        """
        if not (self._by_all_targets or self._by_selector):
            return []
        found: _Entries = dict(self._by_all_targets.get(namespace, {}))
        for selector, row in self._by_selector.get(namespace, {}).items():
            if labels.satisfies(selector):
                entries = (row,) if isinstance(row, RunEntry) else row
                flipped = before.any(selector) != after.any(selector)
                found.update(dict.fromkeys(e for e in entries if flipped or _counts(e, selector)))
        return list(found)

    def reading_watched(self, keys: Iterable[ReadKey]) -> list[RunEntry]:
        """Return the Runs whose prefilters read at least one of these keys of `watched`."""
        return list({entry: None for key in keys for entry in self._by_watched.get(key, ())})

    def using_workspace(self, namespace: str, workspace: str) -> list[RunEntry]:
        """Return the waiting Runs that use this workspace."""
        return list(self._by_workspace.get((namespace, workspace), ()))


def discard(index: dict[Any, dict[Any, Any]], key: object, member: object) -> None:
    """Remove a member from an index, and drop its row if that leaves the row empty."""
    row = index.get(key)
    if row is not None:
        row.pop(member, None)
        if not row:
            del index[key]


def _selectors(state: PreFilterState) -> Iterable[LabelSelector]:
    return {**dict.fromkeys(state.reads.any_of), **dict.fromkeys(state.reads.count_of)}


def _counts(entry: RunEntry, selector: LabelSelector) -> bool:
    """Return whether a Run's prefilters counted the targets that match this selector."""
    return entry.prefilter_state is not None and selector in entry.prefilter_state.reads.count_of
