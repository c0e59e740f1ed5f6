"""Groups: keeps the shares of every Runtime up to date, and says when to call the plugin for a group."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Set
from itertools import islice
from math import inf
from typing import NamedTuple

from kruntimes_core.engine.cache import Allocation
from kruntimes_core.engine.clock import EngineClock
from kruntimes_core.engine.current_profiles import CurrentProfiles
from kruntimes_core.engine.runs import RunEntry
from kruntimes_core.engine.scheduling_queue.shares import Group, Shares, SharesRecord, dominant_share
from kruntimes_core.framework.profile import PluginError, Profile
from kruntimes_core.framework.runtime.watch_reads import ReadKey
from kruntimes_core.model.pod import Capacity
from kruntimes_core.model.usage import added

_GROUPS_AT_ONCE = 100


class GroupResult(NamedTuple):
    """What the plugin returned for a group. cost: None if the plugin has no `group_cost`."""

    key: float
    cost: float | None
    watch_reads: frozenset[ReadKey] = frozenset()


class DueGroups(NamedTuple):
    """Groups of one Runtime for which the plugin is to be called."""

    profile: Profile
    runtime: str
    capacity: Capacity
    groups: list[Group]


class Groups:
    """The shares of all Runtimes whose profile has groups. It is the cache's `UsageHandler`."""

    def __init__(self, profiles: CurrentProfiles, clock: EngineClock) -> None:
        self._profiles = profiles
        self._clock = clock
        self.reranked: Callable[[Group], None] = lambda group: None
        """Called when the rank of a group has changed for another reason than time."""
        self._shares: dict[tuple[str, str], Shares] = {}
        self._due: dict[str, dict[Shares, None]] = {}
        """By profile: the Runtimes in which Runs wait and groups are outdated."""
        self._waiting: dict[RunEntry, Group] = {}

    def clear(self) -> None:
        """Forget everything, before usage is counted anew and all Runs are queued again."""
        self._shares, self._due, self._waiting = {}, {}, {}

    # Reading

    def __iter__(self) -> Iterator[Shares]:
        return iter(self._shares.values())

    def of(self, entry: RunEntry) -> Group | None:
        """The group of a Run that waits for a Pod; None if its profile has no groups."""
        return self._waiting.get(entry)

    def of_runtime(self, namespace: str, runtime: str) -> Shares | None:
        """The shares of a Runtime, if it has groups."""
        return self._shares.get((namespace, runtime))

    def error(self, entry: RunEntry) -> PluginError | None:
        """Why the group of a waiting Run has no rank."""
        group = self._waiting.get(entry)
        return group.error if group is not None else None

    def advance(self, namespace: str, runtime: str) -> None:
        """Bring the ranks of a Runtime's groups up to the present."""
        if (shares := self._shares.get((namespace, runtime))) is not None:
            shares.advance(self._clock.now.ticks)

    # Runs that wait

    def join(self, entry: RunEntry) -> Group | None:
        """Count a Run as waiting in the group that its labels name now, and return that group."""
        run, former = entry.run, self._waiting.get(entry)
        name = self._profiles.dependencies(self._profiles.of(run)).group_of(run)
        if name is None or (former is not None and former.name == name):
            return former
        shares = self._current(run.namespace, run.runtime)
        group = self._waiting[entry] = shares.group(name)
        since = group.since
        shares.begin_waiting(group, entry.arrival)
        entry.note_level(shares.level)
        if former is not None:
            shares.end_waiting(former)
        if group.waiting == 1 or group.error is not None:
            self._outdate(shares, group)
        if group.waiting == 1 or group.error is not None or group.since != since:
            self.reranked(group)
        return group

    def leave(self, entry: RunEntry, placed: bool = False) -> None:
        """A Run does not wait for a Pod any more."""
        group = self._waiting.pop(entry, None)
        if group is None:
            return
        shares = self._current(group.namespace, group.runtime)
        if placed:
            shares.placed(group, entry.level_at_arrival)
            self.reranked(group)
        shares.end_waiting(group)
        self._tidy(shares)

    def reset(self) -> None:
        """Let all charges begin at zero, so that a leader's order does not depend on its age."""
        for entry in self._waiting:
            entry.note_level(0.0)
        for shares in self:
            self.restore(shares.namespace, shares.runtime, None)

    def restore(self, namespace: str, runtime: str, record: SharesRecord | None) -> None:
        """Take over the charges of a copy, after the waiting Runs have joined. None resets them."""
        if (shares := self._shares.get((namespace, runtime))) is None:
            return
        shares.advance(self._clock.now.ticks)
        if record is None:
            shares.reset()
        else:
            shares.restore(record)
        for group in shares.groups.values():
            self.reranked(group)

    # Events of the cache

    def allocated(self, allocation: Allocation, sign: int) -> None:
        """See `UsageHandler`."""
        label = self._label(allocation.runtime)
        if label is not None:
            name = allocation.labels.get(label, "")
            self.use(allocation.namespace, allocation.runtime, name, allocation.request, sign)

    def use(self, namespace: str, runtime: str, name: str, amounts: Mapping[str, int], sign: int) -> None:
        """A group uses more (`sign` 1) or less (-1)."""
        shares = self._current(namespace, runtime)
        group = shares.group(name)
        group.used = added(group.used, amounts, sign)
        shares.update(group)
        if group.used or group.waiting:
            self._outdate(shares, group)
        if not group.used:  # its cost is 0 from now on
            self.reranked(group)
        self._tidy(shares)

    def offered(self, namespace: str, runtime: str, capacity: Capacity, sign: int) -> None:
        """See `UsageHandler`."""
        if self._label(runtime) is None:
            return
        shares = self._current(namespace, runtime)
        shares.capacity = Capacity(added(shares.capacity, capacity, sign))
        has_keys = self._profiles.dependencies(shares.profile).group_keys
        for group in shares.groups.values() if has_keys else shares.running:
            self._outdate(shares, group)
        self._tidy(shares)

    def watched_changed(self, profile: str, keys: Set[ReadKey] | None) -> None:
        """These keys of `watched` have changed in a profile. None: its objects have come, or are lost."""
        for shares in self:
            watching = keys is None or self._profiles.dependencies(shares.profile).groups_watch
            if shares.profile.name == profile and watching:
                for group in shares.groups.values():
                    if keys is None or group.error is not None or not keys.isdisjoint(group.watch_reads):
                        self._outdate(shares, group)

    # Calls of the plugin

    def take_due(self, without: Set[str]) -> DueGroups | None:
        """The next groups for which the plugin is to be called. without: names of profiles."""
        for profile in [name for name in self._due if name not in without] if self._due else ():
            runtimes = self._due[profile]
            shares = next(iter(runtimes))
            groups = list(islice(shares.outdated, _GROUPS_AT_ONCE))
            for group in groups:
                del shares.outdated[group]
            if not shares.outdated:
                self._not_due(shares)
            return DueGroups(shares.profile, shares.runtime, shares.capacity, groups)
        return None

    def ranked(self, group: Group, result: GroupResult | PluginError) -> None:
        """Keep what the plugin returned. A group for which it failed goes last."""
        shares = self._shares.get((group.namespace, group.runtime))
        if shares is None or shares.groups.get(group.name) is not group:
            return
        shares.advance(self._clock.now.ticks)
        group.error = result if isinstance(result, PluginError) else None
        known = GroupResult(inf, None) if isinstance(result, PluginError) else result
        group.key, cost, group.watch_reads = known
        group.cost = cost if cost is not None and group.used else dominant_share(group.used, shares.capacity)
        self.reranked(group)

    # Inside

    def _label(self, runtime: str) -> str | None:
        return self._profiles.dependencies(self._profiles.current.of(runtime)).group_label

    def _current(self, namespace: str, runtime: str) -> Shares:
        """The shares of a Runtime, charged up to the present."""
        now, shares = self._clock.now.ticks, self._shares.get((namespace, runtime))
        if shares is None:
            profile = self._profiles.current.of(runtime)
            shares = self._shares[namespace, runtime] = Shares(namespace, runtime, profile, now)
        shares.advance(now)
        return shares

    def _outdate(self, shares: Shares, group: Group) -> None:
        """An argument of the plugin has changed. The call is put off until some Run of the Runtime waits."""
        if group.used or self._profiles.dependencies(shares.profile).group_keys:
            shares.outdated[group] = None
        else:
            group.key, group.error = 0.0, None
        if shares.waiting and shares.outdated:
            self._due.setdefault(shares.profile.name, {})[shares] = None

    def _not_due(self, shares: Shares) -> None:
        runtimes = self._due.get(shares.profile.name, {})
        runtimes.pop(shares, None)
        if not runtimes:
            self._due.pop(shares.profile.name, None)

    def _tidy(self, shares: Shares) -> None:
        if not (shares.waiting and shares.outdated):
            self._not_due(shares)
        if not shares.groups and not shares.capacity:
            del self._shares[shares.namespace, shares.runtime]
