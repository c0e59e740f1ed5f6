"""Finds out whether a Pod would take a Run once its other Runs have ended.

A filter is not called for a Pod that an earlier one has rejected, so a plan does not know what the later
filters think of a full Pod. Here they are called with *idle* copies of the Pods, which have no Runs.

A set of Pods is an int with one bit for each Pod (see `pod_set.py`).
"""

from collections.abc import Container
from dataclasses import dataclass, field, replace
from typing import Any
from weakref import WeakKeyDictionary

from kruntimes_core.framework.profile import Profile
from kruntimes_core.framework.runtime.filter import CachedVerdicts, Filters
from kruntimes_core.framework.runtime.pod_set import PodSet, bits_of, members
from kruntimes_core.framework.runtime.result_cache import PlanInputs, ResultCache
from kruntimes_core.framework.runtime.run_reads import RunReads
from kruntimes_core.model.frozen import FrozenMap
from kruntimes_core.model.kept_values import Watched
from kruntimes_core.model.pod import offers_capacity
from kruntimes_core.model.resources import ResourceMap
from kruntimes_core.model.snapshot import Pods

_IDLE: FrozenMap[str, int] = ResourceMap()


@dataclass(slots=True, eq=False)
class IdleCopies:
    """The idle copies of one Runtime's Pods, at the same positions as the real Pods have in plans."""

    pods: Pods = field(default_factory=Pods)
    """Copies of the Pods without usage. They keep their targets, because waiting does not help affinity."""
    set: PodSet = field(default_factory=PodSet)
    usable: int = 0
    """The set of the Pods that are available and not drained."""
    busy: int = 0
    """The set of the Pods that have Runs."""
    _revision: int = 0

    def follow(self, pods: PodSet) -> None:
        """Update the copies of the Pods that were added, changed or removed since the last call."""
        if self._revision == pods.revision:
            return
        changed = pods.changed_after(self._revision)
        removed = self.set.present & ~pods.present

        # A changed position may belong to another Pod now, so its old Pod is forgotten like a removed one.
        outdated = removed | (self.set.present & changed)
        for position in members(outdated):
            self.pods = self.pods.replacing(self.set.pod(position).name, None)

        copies = {}
        usable = []
        busy = []
        for position in members(changed):
            pod = pods.pod(position)
            idle = replace(pod, usage=_IDLE, latest_ends=(), runs=())
            copies[position] = idle
            self.pods = self.pods.replacing(pod.name, idle)
            if offers_capacity(pod):
                usable.append(position)
            if pod.usage:
                busy.append(position)
        self.set.mirror(pods, copies)

        unchanged = pods.present & ~changed
        self.usable = (self.usable & unchanged) | bits_of(usable)
        self.busy = (self.busy & unchanged) | bits_of(busy)
        self._revision = pods.revision


class IdlePods:
    """The filters of one profile, applied to idle copies. Only Pods that have changed are examined again."""

    def __init__(self, profile: Profile, run_reads: RunReads, reuse: bool) -> None:
        # Stateful filters are left out, so that they never see a Pod that does not exist.
        plugins = [replace(plugin, hooks={}) if plugin.stateful else plugin for plugin in profile.plugins]
        self._filters = Filters(Profile(plugins=tuple(plugins)), run_reads, reuse)
        self.cache: ResultCache[CachedVerdicts, Any] = ResultCache(self._filters.caches, ())
        self._copies: WeakKeyDictionary[PodSet, IdleCopies] = WeakKeyDictionary()

    def copies_of(self, pods: PodSet) -> IdleCopies:
        """Return the idle copies of these Pods, after bringing them up to date."""
        copies = self._copies.get(pods)
        if copies is None:
            copies = IdleCopies()
            self._copies[pods] = copies
        copies.follow(pods)
        return copies

    def passing(self, inputs: PlanInputs, among: int) -> int:
        """Return the Pods in the set `among` that would pass the filters if their Runs had ended.

        Also adds the retry times of the rejections, and what the filters have read, to `inputs`.
        """
        copies = self.copies_of(inputs.pods)
        idle_snapshot = replace(inputs.snapshot, pods=copies.pods)
        idle_inputs = PlanInputs(inputs.run, idle_snapshot, inputs.state, copies.set)
        results = self.cache.of(idle_inputs)
        filtered = self._filters.run(idle_inputs, results.filters, among)
        inputs.idle_retry_times += tuple([moment for moment, _ in self._filters.retry_times(filtered)])
        inputs.visits += idle_inputs.calls
        inputs.watch_reads += idle_inputs.watch_reads
        inputs.depends_on_run |= idle_inputs.depends_on_run
        return filtered.feasible

    def release(self, watched: Watched, targets: Container[int]) -> None:
        """Drop what is kept of old Pods, targets and watched values (see `Runner.release`)."""
        self.cache.release(watched, targets)
        for pods, copies in self._copies.items():
            copies.follow(pods)
