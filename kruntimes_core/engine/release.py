"""Every five minutes, makes the caches and the waiting Runs let go of objects that are no longer current.

A cached result keeps the targets that it has read, a `PodSet` keeps deleted Pods until its next plan, and the
decision of a waiting Run keeps a whole snapshot. No limit of a cache counts those. A release calls no hook.
"""

from collections.abc import Set
from dataclasses import dataclass, field

from kruntimes_core.engine.cache import Cache
from kruntimes_core.engine.clock import SECOND, EngineClock, Timers
from kruntimes_core.engine.current_profiles import CurrentProfiles
from kruntimes_core.engine.plugin_work import ReleaseWork
from kruntimes_core.engine.recheck import Recheck
from kruntimes_core.engine.runs import RunEntry, Stage
from kruntimes_core.engine.scheduling_queue import SchedulingQueue
from kruntimes_core.engine.watched_values import WatchedValues
from kruntimes_core.framework.profile import Profile
from kruntimes_core.model.kept_values import NOTHING_WATCHED

_RUNS_PER_STEP = 256
_STEP_INTERVAL = SECOND // 100


@dataclass(slots=True, kw_only=True, eq=False)
class Release:
    """Hands out the release of each profile's caches, and begins the profile's recheck with it."""

    clock: EngineClock
    timers: Timers
    profiles: CurrentProfiles
    cache: Cache
    queue: SchedulingQueue
    watched: WatchedValues
    recheck: Recheck
    due: set[str] = field(default_factory=set)
    """The names of the profiles whose release has yet to be handed out."""

    def take(self, without: Set[str]) -> ReleaseWork | None:
        """Return the release of the next due profile that is not in `without`, or None."""
        self.due &= {profile.name for profile in self.profiles.current.all}  # a reload may have removed one
        for profile in self.profiles.current.all:
            if profile.name in self.due and profile.name not in without:
                self.due.remove(profile.name)
                return self._release(profile)
        return None

    def _release(self, profile: Profile) -> ReleaseWork:
        runtimes = set(self.cache.runtimes())
        entries: list[RunEntry] = []
        for waiting in self.queue.unschedulable.classes():
            if waiting.key.profile == profile.name:
                runtimes.add(waiting.key.runtime_key)
                entries += waiting.members()
        snapshots = {runtime: self.cache.snapshot(*runtime, self.clock.now.wall) for runtime in runtimes}
        self.recheck.begin(profile, snapshots, entries)
        self._renew_snapshots(entries)
        return ReleaseWork(profile, snapshots, self.watched.by_profile.get(profile.name, NOTHING_WATCHED))

    def _renew_snapshots(self, entries: list[RunEntry]) -> None:
        """Give the decisions of waiting Runs current snapshots, in steps that do not block the engine."""
        now = self.clock.now
        for entry in entries[-_RUNS_PER_STEP:]:
            if entry.stage is Stage.UNSCHEDULABLE:
                entry.renew_snapshot(self.cache.snapshot(entry.run.namespace, entry.run.runtime, now.wall))
        del entries[-_RUNS_PER_STEP:]
        if entries:
            self.timers.at(now.ticks + _STEP_INTERVAL, lambda: True, lambda: self._renew_snapshots(entries))
