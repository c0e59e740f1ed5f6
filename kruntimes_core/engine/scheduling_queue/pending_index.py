"""The Pending Runs, indexed by what holds them back, so that counting them does not visit each Run."""

from __future__ import annotations

import heapq
from collections.abc import Collection, Hashable
from dataclasses import dataclass, field
from datetime import datetime
from enum import StrEnum
from typing import NamedTuple

from kruntimes_core.engine.clock import EngineClock
from kruntimes_core.engine.decisions import Cause
from kruntimes_core.engine.runs import RunEntry, pending_since
from kruntimes_core.engine.scheduling_queue.equivalence_class import EquivalenceClass
from kruntimes_core.engine.scheduling_queue.pace import Pace

_NO_CAUSE = Cause(None, None, "", "")


class PendingState(StrEnum):
    """`kruntimes_scheduler_pending_runs{state}`.

    A Run that is tried again keeps its state until the try has a result. So no retry makes a gauge dip.
    """

    QUEUED = "queued"
    """Waits for its turn."""
    WAITING = "waiting"
    """Fits on no Pod, and waits for a change."""
    BACKOFF = "backoff"
    """Waits for a time: after a failure, a refused reservation, or in its retry delay."""
    BINDING = "binding"
    """Its bind or its terminal status is being written."""


class BucketKey(NamedTuple):
    """What the Runs of a bucket have in common."""

    namespace: str
    runtime: str
    state: PendingState
    needs: Hashable
    held_by: EquivalenceClass | Cause
    """The cause of a class changes for all its Runs at once."""


class BucketMember(NamedTuple):
    """A Run in a bucket; the oldest sorts first."""

    since: datetime
    arrival: int
    number: int
    """Unique, so that no later field is compared."""
    entry: RunEntry
    bucket: Bucket
    held_since: int
    """When the Run entered its current tier, in ticks."""
    until: int | None
    """When its backoff ends, in ticks."""

    @property
    def next_try(self) -> int | None:
        """When a timer will retry the Run, in ticks; may be in the past."""
        held_by = self.bucket.key.held_by
        return self.until if isinstance(held_by, Cause) else held_by.retry_at


@dataclass(slots=True, eq=False)
class Bucket:
    """Pending Runs with the same needs and the same cause. Only `PendingIndex` changes a bucket."""

    key: BucketKey
    pace: Pace | None
    """The pace of the queue in which the Runs wait; None unless they wait for a Pod."""
    size: int = 0
    heap: list[BucketMember] = field(default_factory=list)
    """The first is the oldest Run. Others may have left the bucket."""

    @property
    def cause(self) -> Cause:
        """What holds the Runs back now."""
        held_by = self.key.held_by
        return held_by if isinstance(held_by, Cause) else Cause.of_message(held_by.message)


class PendingIndex:
    """Each Pending Run that is not being deleted is in one bucket."""

    def __init__(self, clock: EngineClock) -> None:
        self._clock = clock
        self._buckets: dict[BucketKey, Bucket] = {}
        self._members: dict[RunEntry, BucketMember] = {}
        self._number = 0

    def __len__(self) -> int:
        return len(self._members)

    def buckets(self) -> Collection[Bucket]:
        """All buckets; none is empty."""
        return self._buckets.values()

    def bucket_of(self, entry: RunEntry) -> Bucket | None:
        """The bucket of a Run, if it is Pending."""
        member = self._members.get(entry)
        return member.bucket if member is not None else None

    def member(self, entry: RunEntry) -> BucketMember | None:
        """A Run in its bucket, if it is Pending."""
        return self._members.get(entry)

    def members(self) -> list[BucketMember]:
        """The Runs of all buckets at this moment, in no particular order."""
        return list(self._members.values())

    def put(
        self,
        entry: RunEntry,
        state: PendingState,
        held_by: EquivalenceClass | Cause = _NO_CAUSE,
        until: int | None = None,
    ) -> None:
        """Move a Run to the bucket of this state and cause. until: the end of a backoff, in ticks."""
        run, former, now = entry.run, self._members.get(entry), self._clock.now
        needs = (run.request, run.affinity.required, run.affinity.required_anti, run.workspace)
        key = BucketKey(run.namespace, run.runtime, state, needs, held_by)
        if former is not None and former.until == until and former.bucket.key == key:
            return
        self.remove(entry)
        pace = None if isinstance(held_by, Cause) else held_by.pace
        bucket = self._buckets.setdefault(key, Bucket(key, pace))
        since, held_since = former.since if former else pending_since(entry, now), now.ticks
        if former is not None and former.bucket.cause.tier is bucket.cause.tier:
            held_since = former.held_since
        self._number += 1
        member = BucketMember(since, entry.arrival, self._number, entry, bucket, held_since, until)
        self._members[entry] = member
        bucket.size += 1
        heapq.heappush(bucket.heap, member)

    def clear(self) -> None:
        """Take all Runs out."""
        for bucket in self._buckets.values():
            bucket.heap.clear()
        self._buckets, self._members = {}, {}

    def requeued(self, entry: RunEntry) -> None:
        """Mark a Run as queued. A Run whose cause has a tier keeps that cause until it has been tried."""
        bucket = self.bucket_of(entry)
        if bucket is None or bucket.cause.tier is None:
            self.put(entry, PendingState.QUEUED)

    def remove(self, entry: RunEntry) -> None:
        """Take a Run out, if it is in a bucket."""
        member = self._members.pop(entry, None)
        if member is None:
            return
        bucket, heap = member.bucket, member.bucket.heap
        bucket.size -= 1
        if not bucket.size:
            del self._buckets[bucket.key]
        if len(heap) > 2 * bucket.size:  # Runs that are gone must not stay in memory
            heap[:] = sorted([one for one in heap if self._members.get(one.entry) is one])
        while heap and self._members.get(heap[0].entry) is not heap[0]:
            heapq.heappop(heap)
