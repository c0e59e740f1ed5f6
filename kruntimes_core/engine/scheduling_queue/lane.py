"""A lane: all work that can begin for the Runs of one Runtime in one namespace.

A Runtime shares no Pods with another, and has one profile. A lane knows neither the other lanes nor the time:
`engine/arbiter.py` chooses between lanes.

Tests: `tests/engine/busy/test_turns.py`.
"""

from collections import OrderedDict
from dataclasses import dataclass, field

from kruntimes_core.engine.runs import RunEntry
from kruntimes_core.engine.scheduling_queue.run_heap import RunHeap
from kruntimes_core.engine.scheduling_queue.scan import Load, Scan


@dataclass(slots=True, weakref_slot=True, eq=False)
class Lane:
    """The work of one Runtime. The arbiter drops a lane when it finds that there is none left."""

    namespace: str
    runtime: str
    profile: str
    queue: RunHeap
    """The Runs that can be tried now, and the woken classes."""
    unkeyed: OrderedDict[RunEntry, None] = field(default_factory=OrderedDict)
    """The Runs that wait for their call of `queue_key`, the one that has waited longest first."""
    refused: dict[RunEntry, None] = field(default_factory=dict)
    """The Runs whose cycle goes on with a further plan, because a Pod has refused them."""
    load: Load | None = None
    """The arbiter's measurement of the lane, once it has retried a Run in vain."""
    scan: Scan | None = None

    @property
    def size(self) -> int:
        """The number of pieces of work, including stale ones."""
        return self.queue.size + len(self.unkeyed) + len(self.refused)
