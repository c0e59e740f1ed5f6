"""Shares: what each group of a Runtime has been charged, and so which group goes first.

A plugin says what the present use of a group costs per second, and the scheduler adds that up over time. The
sum is the group's *charge*, and the group with the smallest charge goes first, as in fair queueing. For
example, take two slots, and tenants a and b with the weights 1 and 9. A slot costs a nine times as much as it
costs b, so their charges stay together only if b gets nine times as much time.

The *level* of the Runtime is the charge of a group that gets just its share. It has two purposes:

- Nobody saves up credit. A group that begins to wait is raised to the level, and when a Run is placed, its
  group is raised to the level at the arrival of that Run.
- Nobody piles up debt. A charge stops rising when it is `_DEBT_SECONDS` of the group's cost above the level.

Charges count only while some Run of the Runtime waits, and are reset when none does.

Simpler orders would not be fair. A `queue_key` is fixed when the Run arrives, so it can share out placements
but not time. With an order by present use, a tenant that uses nothing would always go first when slots are
few, whatever its weight.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from statistics import median_low
from typing import NamedTuple

from kruntimes_core.engine.clock import SECOND
from kruntimes_core.framework.profile import PluginError, Profile
from kruntimes_core.framework.runtime.watch_reads import ReadKey
from kruntimes_core.model.pod import Capacity

_AHEAD_SECONDS = 30.0
"""The present cost counts for so long in advance. That spreads slots that become free together."""
_DEBT_SECONDS = 600.0
_PLACEMENTS = 16
"""The level is never below the median of the charges at so many of the last placements."""
_IDLE_GROUPS = 1_024
"""Users write labels, so at most this many groups without Runs keep their charge."""

Rank = tuple[float, float, int]


@dataclass(slots=True, eq=False)
class Group:
    """The Runs of one namespace and Runtime with the same value of the group label."""

    name: str
    namespace: str
    runtime: str
    used: Mapping[str, int] = field(default_factory=dict)
    """What its active and assumed Runs request. It is never changed in place, so any thread may read it."""
    waiting: int = 0
    """How many of its Runs wait for a Pod."""
    since: int = 0
    """The earliest `arrival` of the Runs that have waited since the group began to wait. It breaks ties."""
    key: float = 0.0
    """The result of `group_key`."""
    cost: float = 0.0
    """The result of `group_cost`; 0 while it uses nothing."""
    charge: float = 0.0
    error: PluginError | None = None
    """Why the plugin gave no key or cost."""
    watch_reads: frozenset[ReadKey] = frozenset()
    """The keys of `watched` that the plugin read for the key and the cost."""

    @property
    def rank(self) -> Rank:
        """Its place among the groups; the smallest goes first. It moves with time only if there is a cost."""
        return self.key, self.charge + _AHEAD_SECONDS * self.cost, self.since


class GroupRecord(NamedTuple):
    """A copy of a group's state. since: None if no Run of it waits."""

    charge: float
    since: int | None = None
    used: Mapping[str, int] = {}
    key: float = 0.0
    cost: float = 0.0


class SharesRecord(NamedTuple):
    """A copy of the shares of one Runtime, for an explanation or a state dump."""

    level: float = 0.0
    placements: tuple[float, ...] = ()
    """The charges at the last placements."""
    groups: Mapping[str, GroupRecord] = {}


class Shares:
    """The groups of one Runtime. Call `advance` before any change, so that past time counts at past costs."""

    def __init__(self, namespace: str, runtime: str, profile: Profile, now: int) -> None:
        self.namespace = namespace
        self.runtime = runtime
        self.profile = profile
        self.capacity = Capacity()
        """The sum over the Pods that are available and not drained."""
        self.level = 0.0
        self.groups: dict[str, Group] = {}
        """The groups that run or wait."""
        self.running: dict[Group, None] = {}
        self.waiting = 0
        """How many groups wait."""
        self.outdated: dict[Group, None] = {}
        """The groups for which the plugin has to be called again."""
        self._idle_charges: dict[str, float] = {}
        self._placements: deque[float] = deque(maxlen=_PLACEMENTS)
        self._counted_at = now

    def group(self, name: str) -> Group:
        """The group of this name. Call `update` after changing it."""
        group = self.groups.get(name)
        if group is None:
            charge = self._idle_charges.pop(name, 0.0)
            group = self.groups[name] = Group(name, self.namespace, self.runtime, charge=charge)
        return group

    def update(self, group: Group) -> None:
        """Note whether a group runs, and forget it if it neither runs nor waits."""
        if group.used:
            self.running[group] = None
            return
        self.running.pop(group, None)
        group.cost = 0.0
        if group.waiting:
            return
        del self.groups[group.name]
        self.outdated.pop(group, None)
        if group.charge > self.level:
            self._idle_charges[group.name] = group.charge
            if len(self._idle_charges) > _IDLE_GROUPS:
                del self._idle_charges[next(iter(self._idle_charges))]

    def advance(self, now: int) -> None:
        """Charge the groups for the time up to `now`, in ticks."""
        seconds, self._counted_at = (now - self._counted_at) / SECOND, now
        if seconds > 0 and self.waiting:
            self.level = level = self._level_after(seconds)
            for group in self.running:
                group.charge = _charge_after(group, seconds, level)

    def begin_waiting(self, group: Group, arrival: int) -> None:
        """One more Run of a group waits."""
        group.waiting += 1
        if group.waiting == 1:
            self.waiting += 1
            group.charge, group.since = max(group.charge, self.level), arrival
        group.since = min(group.since, arrival)

    def end_waiting(self, group: Group) -> None:
        """One Run fewer waits."""
        group.waiting -= 1
        if not group.waiting:
            self.waiting -= 1
            self.update(group)
        if not self.waiting:
            self.reset()

    def placed(self, group: Group, level_at_arrival: float) -> None:
        """A Run of the group got a Pod."""
        group.charge = max(group.charge, level_at_arrival)
        self._placements.append(group.charge)
        self.level = max(self.level, median_low(self._placements))

    def reset(self) -> None:
        """Let all charges begin at zero."""
        self.level = 0.0
        self._placements.clear()
        self._idle_charges.clear()
        for group in self.groups.values():
            group.charge = 0.0

    def record(self, now: int) -> SharesRecord:
        """A copy as of `now`, in ticks. It changes nothing."""
        seconds, level = self._projected(now)
        groups = {name: GroupRecord(charge) for name, charge in self._idle_charges.items()}
        for name, one in self.groups.items():
            charge = _charge_after(one, seconds, level) if one.cost else one.charge
            groups[name] = GroupRecord(
                charge, one.since if one.waiting else None, one.used, one.key, one.cost
            )
        return SharesRecord(level, tuple(self._placements), groups)

    def standings(self, groups: Sequence[Group], now: int) -> list[str | None]:
        """For people: whether each group is `ahead` of its share, `behind` it, or `even`. It changes nothing.

        A group is compared with one that is at the level and has the mean cost. None while nobody competes.
        """
        if not self.waiting or len(self.groups) < 2:
            return [None] * len(groups)
        seconds, level = self._projected(now)
        in_advance = _AHEAD_SECONDS * self._mean_cost()
        leads = [
            _charge_after(group, seconds, level) + _AHEAD_SECONDS * group.cost - (level + in_advance)
            for group in groups
        ]
        return [
            "even" if abs(lead) <= in_advance / 2 else "ahead" if lead > 0 else "behind" for lead in leads
        ]

    def restore(self, record: SharesRecord) -> None:
        """Take over the charges of a copy. A group that waits here and did not wait there begins to wait."""
        self.level = record.level
        self._placements = deque(record.placements, maxlen=_PLACEMENTS)
        self._idle_charges = {
            name: one.charge for name, one in record.groups.items() if name not in self.groups
        }
        for name, group in self.groups.items():
            known = record.groups.get(name, GroupRecord(0.0))
            group.charge = known.charge
            if known.since is not None:
                group.since = known.since
            elif group.waiting:
                group.charge = max(known.charge, self.level)

    def _level_after(self, seconds: float) -> float:
        """The level rises by the mean cost, but no faster than any group that runs and waits."""
        costs = [group.cost for group in self.running if group.waiting]
        return self.level + seconds * min([self._mean_cost(), *costs])

    def _mean_cost(self) -> float:
        return sum([group.cost for group in self.running]) / len(self.groups)

    def _projected(self, now: int) -> tuple[float, float]:
        """The seconds up to `now` that are not charged yet, and the level after them."""
        seconds = max(now - self._counted_at, 0) / SECOND if self.waiting else 0
        return seconds, self._level_after(seconds) if seconds else self.level


def dominant_share(used: Mapping[str, int], capacity: Capacity) -> float:
    """The greatest fraction that is used of any resource."""
    return float(
        max([amount / capacity[name] for name, amount in used.items() if name in capacity], default=0)
    )


def _charge_after(group: Group, seconds: float, level: float) -> float:
    return max(group.charge, min(group.charge + group.cost * seconds, level + _DEBT_SECONDS * group.cost))
