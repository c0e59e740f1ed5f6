"""Lets the cached rejections of `filter` and the cached states of `prefilter` expire every five minutes.

A hook must depend on its arguments alone, but authors forget that. A Pod that was rejected because of outside
data gets no Run, so it never changes, and its rejection would stay cached for good.

An expiry calls no filter. Each later plan renews the results that it uses, and a sweep causes such a plan for
the first Run of each class. The other Runs of a class may now get other states, so their prefilters are
called too.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Set
from dataclasses import dataclass, field
from datetime import datetime

from kruntimes_core.engine.cache import Cache
from kruntimes_core.engine.counters import WakeupSource
from kruntimes_core.engine.current_profiles import CurrentProfiles
from kruntimes_core.engine.cycle import Cycle
from kruntimes_core.engine.plugin_work import ExpireWork, RenewWork
from kruntimes_core.engine.runs import RunEntry
from kruntimes_core.engine.scheduling_cycle import SchedulingCycles
from kruntimes_core.engine.scheduling_queue import EquivalenceClass, SchedulingQueue
from kruntimes_core.engine.watched_values import WatchedValues
from kruntimes_core.framework.profile import Profile
from kruntimes_core.model.kept_values import NOTHING_WATCHED

_RUNS_A_STEP = 32


@dataclass(slots=True, kw_only=True, eq=False)
class Expiry:
    """Hands out the work of an expiry: first for each profile's caches, and then for its waiting Runs."""

    profiles: CurrentProfiles
    cache: Cache
    queue: SchedulingQueue
    cycles: SchedulingCycles
    watched: WatchedValues
    due: set[str] = field(default_factory=set)
    """The names of the profiles whose caches have yet to expire."""
    waiting: dict[str, deque[RunEntry]] = field(default_factory=dict)
    """The waiting Runs whose states have yet to be renewed, by the name of their profile."""
    _warned: set[str] = field(default_factory=set)

    def begin(self) -> None:
        """Begin an expiry. A profile that has not finished with its waiting Runs continues with those."""
        self.due = {profile.name for profile in self.profiles.current.all}
        self.queue.unschedulable.restart_hold_searches()
        unfinished = self.due.intersection(self.waiting)
        self.waiting = {name: entries for name, entries in self.waiting.items() if name in unfinished}
        for one in self.queue.unschedulable.classes():
            if one.key.profile not in unfinished:
                self.waiting.setdefault(one.key.profile, deque()).extend(one.members())

    def take_caches(self, without: Set[str], now: datetime) -> ExpireWork | None:
        """Return the work for the caches of the next due profile that is not in `without`, or None."""
        for profile in self.profiles.current.all:
            if profile.name in self.due and profile.name not in without:
                self.due.remove(profile.name)
                watched = self.watched.by_profile.get(profile.name, NOTHING_WATCHED)
                snapshots = {key: self.cache.snapshot(*key, now) for key in self.cache.runtimes()}
                return ExpireWork(profile, snapshots, watched, self._warned)
        return None

    def take_runs(self, without: Set[str]) -> RenewWork | None:
        """Return the work for the next few waiting Runs of a profile that is not in `without`, or None."""
        for profile in self.profiles.current.all:
            if profile.name in self.waiting and profile.name not in without:
                entries = self.waiting.pop(profile.name)
                taken = [entries.popleft() for _ in range(min(_RUNS_A_STEP, len(entries)))]
                if entries:
                    self.waiting[profile.name] = entries
                return RenewWork(profile, [cycle for one in taken if (cycle := self._visit(one, profile))])
        return None

    def finish(self, work: RenewWork) -> None:
        """Activate the Runs whose states have changed, and put those back that the work did not reach."""
        for cycle, same in zip(work.cycles, work.same, strict=False):
            if not same and not cycle.void:
                self.queue.unschedulable.activate(cycle.entry, WakeupSource.TIMER)
        for cycle in work.cycles[len(work.same) :] if work.same else ():
            self.waiting.setdefault(work.profile.name, deque()).append(cycle.entry)

    def _visit(self, entry: RunEntry, profile: Profile) -> Cycle | None:
        """Give a waiting Run a current snapshot, and return a cycle for it if the sweep is not enough."""
        waiting = entry.equivalence_class
        if not isinstance(waiting, EquivalenceClass) or waiting.key.profile != profile.name:
            return None
        cycle = self.cycles.new(entry)
        entry.renew_snapshot(cycle.snapshot)
        # A further call could change what a stateful plugin decides. The sweep tries each of its Runs.
        stateful = any(plugin.stateful for plugin in profile.implementing("prefilter"))
        return None if stateful or cycle.snapshot.watched.missing is not None else cycle
