"""The Pending Runs in groups. Gauges, the log, Events, `queue` and the live page all use this view.

A Run's text may lag behind. A group has the latest answer for the Run's equivalence class
(docs/design/scheduling.md).
"""

from __future__ import annotations

import heapq
from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cache
from typing import NamedTuple

from kruntimes_core.engine.cache import Cache
from kruntimes_core.engine.clock import SECOND, EngineClock, Now
from kruntimes_core.engine.current_profiles import CurrentProfiles
from kruntimes_core.engine.decisions import Tier, never_fits
from kruntimes_core.engine.runs import Order, RunEntry
from kruntimes_core.engine.scheduling_queue import Bucket, BucketMember, PendingIndex, PendingState
from kruntimes_core.model.pod import Capacity, Unavailability
from kruntimes_core.model.run import Run

__all__ = ["URGENCY", "ListedRun", "PendingGroup", "PendingRuns", "PendingState", "QueueListing"]

URGENCY: Mapping[str | None, int] = {Tier.ERROR: 0, Tier.NEVER: 1, Tier.NOW: 2, None: 3}
MANY_CLASSES = 1000
_REUSE_TICKS_A_CLASS = SECOND // 2000
"""How long groups are reused, per class: about thirty times what it takes to compute them."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PendingGroup:
    """Pending Runs of one Runtime with the same request, required affinity, workspace and cause."""

    namespace: str
    runtime: str
    state: PendingState
    tier: Tier | None
    """None if nothing is amiss: the Runs are queued, being bound, or in their retry delay."""
    plugin: str | None
    """The plugin that gives the reason, or `HOST`; None for Runs that are queued or being bound."""
    reason: str
    message: str
    """For the tiers `now` and `never`, the text that a Run of the group would get if it were tried now."""
    outage: bool
    """The Runs wait for a Pod, and either no ready Pod has a fresh heartbeat, or `pods_ended`."""
    pods_ended: bool
    """Their Runtime has Pods, and all have Failed or Succeeded."""
    not_admitted: bool = False
    """A plugin rejects the Runs for good, whatever the Pods are."""
    count: int
    oldest: Run
    since: datetime
    """When the oldest Run became Pending (see `runs.pending_since`)."""
    arrival: int
    """The place of the oldest Run in the order of arrival, which tells Runs of the same second apart."""
    held_since: int
    """When this scheduler first found the oldest Run held back, in ticks."""
    next_try: datetime | None
    """When a timer will retry the oldest Run; None if there is no such timer."""

    def age_seconds(self, now: datetime) -> float:
        """How long the oldest Run has been Pending; never negative."""
        return max((now - self.since).total_seconds(), 0.0)


_GroupWithBuckets = tuple[PendingGroup, list[Bucket]]


class ListedRun(NamedTuple):
    """A Run in a `QueueListing`."""

    name: str
    group: int
    """The index of its group."""
    next_try: datetime | None
    """When a timer will retry the Run; None if there is no such timer."""
    tenant: str | None = None
    """None if no plugin orders tenants."""


class QueueListing:
    """The groups of one moment, and their Runs in the order in which they will be tried.

    That is the order of the active queue, across all groups. Runs in backoff follow, by the end of it.
    Each placement may reorder tenants, so only the order within one is known: tenants are listed in turns.
    """

    def __init__(
        self,
        groups: Sequence[_GroupWithBuckets],
        members: list[BucketMember],
        now: Now,
        tenant_of: Callable[[Run], str | None],
    ) -> None:
        self.groups = [group for group, _ in groups]
        self.runs: list[ListedRun] = []
        """`find_first` fills this list."""
        self._indexes = {bucket: index for index, (_, buckets) in enumerate(groups) for bucket in buckets}
        self._members = members
        self._now = now
        self._tenant_of = tenant_of

    def find_first(self, most: int) -> Iterator[None]:
        """Find the first `most` Runs. Yields after each Run, so the engine may go on meanwhile."""
        if not most:
            return
        heaps: defaultdict[Hashable, list[tuple[int, Order, int]]] = defaultdict(list)
        for position, member in enumerate(self._members):
            if member.bucket in self._indexes:
                tenant, due = self._tenant_of(member.entry.run), max(member.until or 0, self._now.ticks)
                line = None if tenant is None else (*member.bucket.key[:2], tenant)
                heapq.heappush(heaps[line], (due, member.entry.order, position))
            yield
        turns = sorted((heap[0][0], 0, heap[0], heap) for heap in heaps.values())
        while turns and len(self.runs) < most:
            _, turn, _, heap = heapq.heappop(turns)
            member = self._members[heapq.heappop(heap)[-1]]
            if heap:
                heapq.heappush(turns, (heap[0][0], turn + 1, heap[0], heap))
            run, next_try = member.entry.run, _next_try(member, self._now)
            self.runs.append(
                ListedRun(run.name, self._indexes[member.bucket], next_try, self._tenant_of(run))
            )
            yield


@dataclass(frozen=True, slots=True)
class _RuntimePods:
    capacities: frozenset[Capacity]
    outage: bool
    ended: bool


class PendingRuns:
    """Makes the groups. Call it between the engine's calls; any thread may read the groups."""

    def __init__(self, index: PendingIndex, cache: Cache, profiles: CurrentProfiles) -> None:
        self._profiles = profiles
        self._index = index
        self._cache = cache
        self._recent: list[PendingGroup] = []
        self._recent_until = 0

    def groups(self, now: Now, namespace: str | None = None) -> list[PendingGroup]:
        """The groups: outages first, then the tiers `error`, `never` and `now`; the larger first.

        This visits each class, and each Pod of the Runtimes that have waiting Runs.

        namespace: None for all.
        """
        return [group for group, _ in self._groups(self._buckets(namespace), now)]

    def listing(self, now: Now, namespace: str | None = None) -> QueueListing:
        """As `groups`, with what it takes to list their Runs later."""
        groups = self._groups(self._buckets(namespace), now)
        return QueueListing(groups, self._index.members(), now, self._tenant_of)

    def recent_groups(self, now: Now, namespace: str | None = None) -> list[PendingGroup]:
        """As `groups`, for readers that may ask at any rate, such as scrapes and open pages.

        From `MANY_CLASSES` classes on, readers share one result for a while, so that they cannot crowd out
        placements.
        """
        classes = len(self._index.buckets())
        if classes < MANY_CLASSES:
            self._recent = []
            return self.groups(now, namespace=namespace)
        if not self._recent or now.ticks >= self._recent_until:
            self._recent, self._recent_until = self.groups(now), now.ticks + classes * _REUSE_TICKS_A_CLASS
        return [group for group in self._recent if namespace in (None, group.namespace)]

    def drop_expired(self, now: Now) -> None:
        """Forget the shared groups when their time is over: they keep deleted Runs in memory."""
        if self._recent and now.ticks >= self._recent_until:
            self._recent = []

    def of(self, entry: RunEntry, now: Now) -> PendingGroup | None:
        """The group of a Run; None unless the Run is Pending."""
        bucket = self._index.bucket_of(entry)
        if bucket is None:
            return None
        key = _group_key(bucket)
        [(group, _)] = self._groups((one for one in self._index.buckets() if _group_key(one) == key), now)
        return group

    def members(self, namespace: str, runtime: str) -> list[BucketMember]:
        """The Pending Runs of one Runtime, in no particular order."""
        return [one for one in self._index.members() if one.bucket.key[:2] == (namespace, runtime)]

    def _tenant_of(self, run: Run) -> str | None:
        if not self._profiles.groups:
            return None
        return self._profiles.dependencies(self._profiles.of(run)).group_of(run)

    def _buckets(self, namespace: str | None) -> Iterator[Bucket]:
        return (one for one in self._index.buckets() if namespace in (None, one.key.namespace))

    def _groups(self, buckets: Iterable[Bucket], now: Now) -> list[_GroupWithBuckets]:
        alike: dict[Hashable, list[Bucket]] = {}
        for bucket in buckets:
            alike.setdefault(_group_key(bucket), []).append(bucket)
        pods_of = cache(self._pods)
        groups = [(self._group(each, pods_of(*each[0].key[:2]), now), each) for each in alike.values()]
        return sorted(groups, key=lambda pair: _urgency(pair[0]))

    def _pods(self, namespace: str, runtime: str) -> _RuntimePods:
        pods = list(self._cache.pods_of(namespace, runtime).values())
        states = {pod.unavailable for pod in pods}
        stale = Unavailability.HEARTBEAT_STALE in states and None not in states
        ended = bool(pods) and all(self._cache.pods.living_uid(namespace, pod.name) is None for pod in pods)
        return _RuntimePods(frozenset([pod.capacity for pod in pods]), stale or ended, ended)

    def _group(self, buckets: Sequence[Bucket], pods: _RuntimePods, now: Now) -> PendingGroup:
        oldest = min([bucket.heap[0] for bucket in buckets])
        run, cause = oldest.entry.run, oldest.bucket.cause
        never = cause.tier is Tier.NOW and never_fits(pods.capacities, run.request)
        return PendingGroup(
            namespace=run.namespace,
            runtime=run.runtime,
            state=oldest.bucket.key.state,
            tier=Tier.NEVER if never else cause.tier,
            plugin=cause.plugin,
            reason=cause.reason,
            message=cause.message,
            outage=pods.outage and cause.tier is Tier.NOW and not never,
            pods_ended=pods.ended,
            not_admitted=cause.tier is Tier.NEVER,
            count=sum([bucket.size for bucket in buckets]),
            oldest=run,
            since=oldest.since,
            arrival=oldest.arrival,
            held_since=oldest.held_since,
            next_try=_next_try(oldest, now),
        )


def _next_try(member: BucketMember, now: Now) -> datetime | None:
    at = member.next_try
    return EngineClock(now).wall_at(at) if at is not None and at > now.ticks else None


def _group_key(bucket: Bucket) -> Hashable:
    """Classes that differ only in what no row shows, such as preferences, make one group."""
    return (bucket.key[:-1], bucket.cause)


def _urgency(group: PendingGroup) -> tuple[bool, int, int, datetime, int]:
    return (not group.outage, URGENCY[group.tier], -group.count, group.since, group.arrival)
