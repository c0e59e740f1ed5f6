"""A whole scheduler in virtual time: the engine, and an API server whose responses a test controls.

Everything runs on one thread, without sleep or randomness. The embedded API server validates what the
scheduler writes, and a write that breaks an invariant raises `BrokenInvariantError`.
"""

from kruntimes_core.testing.harness.cluster import SimulatedCluster
from kruntimes_core.testing.harness.object_tracker import (
    PODS,
    RUNS,
    WORKSPACES,
    BrokenInvariantError,
    ObjectTracker,
)
from kruntimes_core.testing.harness.scheduler import VirtualScheduler, WriteFault, apply

__all__ = [
    "PODS",
    "RUNS",
    "WORKSPACES",
    "BrokenInvariantError",
    "ObjectTracker",
    "SimulatedCluster",
    "VirtualScheduler",
    "WriteFault",
    "apply",
]
