"""The scheduling queue: which Run is tried next, which wait for what, and what wakes them."""

from kruntimes_core.engine.scheduling_queue.backoff import RunBackoff
from kruntimes_core.engine.scheduling_queue.delays import SHORTEST_RETRY_WAIT
from kruntimes_core.engine.scheduling_queue.equivalence_class import EquivalenceClass
from kruntimes_core.engine.scheduling_queue.groups import DueGroups, GroupResult, Groups
from kruntimes_core.engine.scheduling_queue.lane import Lane
from kruntimes_core.engine.scheduling_queue.pace import Pace
from kruntimes_core.engine.scheduling_queue.passing import Passing
from kruntimes_core.engine.scheduling_queue.pending_index import (
    Bucket,
    BucketMember,
    PendingIndex,
    PendingState,
)
from kruntimes_core.engine.scheduling_queue.queue_sort import QueueKey, check_key
from kruntimes_core.engine.scheduling_queue.scan import Load, OverloadCause, Scan
from kruntimes_core.engine.scheduling_queue.scheduling_queue import SchedulingQueue
from kruntimes_core.engine.scheduling_queue.shares import (
    Group,
    GroupRecord,
    Shares,
    SharesRecord,
    dominant_share,
)
from kruntimes_core.engine.scheduling_queue.unschedulable_runs import UnschedulableRuns

__all__ = [
    "SHORTEST_RETRY_WAIT",
    "Bucket",
    "BucketMember",
    "DueGroups",
    "EquivalenceClass",
    "Group",
    "GroupRecord",
    "GroupResult",
    "Groups",
    "Lane",
    "Load",
    "OverloadCause",
    "Pace",
    "Passing",
    "PendingIndex",
    "PendingState",
    "QueueKey",
    "RunBackoff",
    "Scan",
    "SchedulingQueue",
    "Shares",
    "SharesRecord",
    "UnschedulableRuns",
    "check_key",
    "dominant_share",
]
