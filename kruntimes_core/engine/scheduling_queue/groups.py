"""Groups: what the Runs of each tenant use on a Runtime, and so whose turn it is.

A plugin's `group_key` orders the groups by what they use now. Equal keys go by accumulated use, or a group
with short Runs would lose its slot to the others at each end (docs/design/scheduling.md).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Set
from dataclasses import dataclass, field
from itertools import islice
from math import exp, inf
from typing import Any

from kruntimes_core.engine.cache import Allocation
from kruntimes_core.engine.clock import SECOND, EngineClock
from kruntimes_core.engine.current_profiles import CurrentProfiles
from kruntimes_core.framework.profile import PluginError, Profile
from kruntimes_core.model.pod import Capacity
from kruntimes_core.model.run import Run
from kruntimes_core.model.usage import added

_MEMORY = 3_600 * SECOND
"""In ticks: the time in which accumulated use decays to 1/e."""
_IDLE_GROUPS = 4_096
"""Users write labels. When so many groups were added, those without Runs are forgotten."""
_KEYS_AT_ONCE = 1_000
_NO_CAPACITY = Capacity()


@dataclass(slots=True, eq=False)
class Group:
    """The Runs of one namespace and Runtime with the same value of the group label."""

    name: str
    namespace: str
    runtime: str
    profile: Profile
    used: Mapping[str, int] = field(default_factory=dict)
    """Replaced, never changed, so that any thread may read it."""
    key: float = 0.0
    stale: bool = True
    """Whether an argument of `group_key` has changed since the last call."""
    error: PluginError | None = None
    share: float = 0.0
    """The greatest fraction of a resource's capacity that it uses."""
    accumulated: float = 0.0
    """The decaying mean of `share`, as of `counted_at`."""
    counted_at: int = 0
    heap: list[Any] = field(default_factory=list)
    """Its part of the active queue, which alone uses this and `token`."""
    token: int = 0

    def rank(self, now: int) -> tuple[float, float]:
        """Its place among the groups: the smallest goes first. now: in ticks."""
        kept = exp((self.counted_at - now) / _MEMORY)
        # Exact while no time passes, so that rounding breaks no tie.
        return self.key, self.accumulated * kept + self.share * (1 - kept)


class Groups:
    """All groups, and the available capacity of each Runtime. It is the cache's `UsageHandler`."""

    def __init__(self, profiles: CurrentProfiles, clock: EngineClock) -> None:
        self._profiles = profiles
        self.clock = clock
        self.clear()

    def clear(self) -> None:
        """Forget everything, before usage is counted anew."""
        self._groups: dict[tuple[str, str], dict[str, Group]] = {}
        self._capacities: dict[tuple[str, str], Capacity] = {}
        self._due: dict[str, dict[Group, None]] = {}
        """The stale groups that have Runs to try, by profile."""
        self._until_tidied = _IDLE_GROUPS

    # Reading

    def of(self, run: Run) -> Group | None:
        """The group of a Run; None if its profile has no groups."""
        if not self._profiles.groups:
            return None
        return self._group(run.namespace, run.runtime, run.labels)

    def of_runtime(self, namespace: str, runtime: str) -> Mapping[str, Group]:
        """The groups of a Runtime by name, with some that have no Runs any more."""
        return self._groups.get((namespace, runtime), {})

    def capacity(self, namespace: str, runtime: str) -> Capacity:
        """The sum over the available Pods of a Runtime."""
        return self._capacities.get((namespace, runtime), _NO_CAPACITY)

    def error(self, run: Run) -> PluginError | None:
        """Why the group of a Run has no key."""
        group = self.of(run)
        return group.error if group is not None else None

    def __iter__(self) -> Iterator[Group]:
        return (group for groups in self._groups.values() for group in groups.values())

    # Events of the cache

    def allocated(self, allocation: Allocation, sign: int) -> None:
        """See `UsageHandler`."""
        group = self._group(allocation.namespace, allocation.runtime, allocation.labels)
        if group is not None:
            group.used = added(group.used, allocation.request, sign)
            self._changed(group)

    def offered(self, namespace: str, runtime: str, capacity: Capacity, sign: int) -> None:
        """See `UsageHandler`."""
        if total := added(self._capacities.pop((namespace, runtime), _NO_CAPACITY), capacity, sign):
            self._capacities[namespace, runtime] = Capacity(total)
        for group in self.of_runtime(namespace, runtime).values():
            self._changed(group)

    def forget_history(self) -> None:
        """Let accumulated use begin at zero, so that a leader's order does not depend on its age."""
        for group in self:
            group.accumulated, group.counted_at = 0.0, self.clock.now.ticks

    # Keys

    def queued(self, group: Group) -> None:
        """The group has a Run to try, and so needs a current key."""
        if group.stale or group.error is not None:
            self._due.setdefault(group.profile.name, {})[group] = None

    def take_due(self, without: Set[str]) -> list[Group]:
        """Groups of one profile for which `group_key` is to be called. without: names of profiles."""
        profile = next((name for name in self._due if name not in without), None)
        if profile is None:
            return []
        due = self._due[profile]
        groups = list(islice(due, _KEYS_AT_ONCE))
        for group in groups:
            group.stale = False
            del due[group]
        if not due:
            del self._due[profile]
        return groups

    def keyed(self, group: Group, answer: float | PluginError) -> None:
        """Keep what the plugin answered. A group without a key goes last."""
        group.key, group.error = (inf, answer) if isinstance(answer, PluginError) else (answer, None)

    # Inside

    def _group(self, namespace: str, runtime: str, labels: Mapping[str, str]) -> Group | None:
        profile = self._profiles.current.of(runtime)
        label = self._profiles.dependencies(profile).group_label
        if label is None:
            return None
        name = labels.get(label, "")
        group = self.of_runtime(namespace, runtime).get(name)
        if group is None:
            self._tidy()
            group = Group(name, namespace, runtime, profile, counted_at=self.clock.now.ticks)
            self._groups.setdefault((namespace, runtime), {})[name] = group
        return group

    def _changed(self, group: Group) -> None:
        now, capacity = self.clock.now.ticks, self.capacity(group.namespace, group.runtime)
        group.accumulated, group.counted_at = group.rank(now)[1], now
        shares = [amount / capacity[name] for name, amount in group.used.items() if name in capacity]
        group.share, group.stale = float(max(shares, default=0)), True
        if group.heap:
            self.queued(group)

    def _tidy(self) -> None:
        self._until_tidied -= 1
        if self._until_tidied > 0:
            return
        kept = [group for group in self if group.used or group.heap]
        self._groups = {}
        for group in kept:
            self._groups.setdefault((group.namespace, group.runtime), {})[group.name] = group
        self._until_tidied = _IDLE_GROUPS + len(kept)
