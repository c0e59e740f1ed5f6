"""A whole scheduler in virtual time: the engine, and an API server that says what a test wants.

    host = Host(installed_profiles())
    host.pod("py-0", runs=4)
    host.run("r1")
    host.settle()
    assert host.pod_of("r1") == "py-0"

One thread, no sleep, no randomness. The embedded API server judges what the scheduler writes; a write that
breaks an invariant raises `BrokenInvariantError`.
"""

from kruntimes_core.testing.harness.cluster import SimulatedCluster
from kruntimes_core.testing.harness.host import (
    Host,
    WriteFault,
    apply,
    arrive_late,
    defer_request,
    defer_response,
    land_late,
    lose_request,
    lose_response,
    refuse,
    respond_late,
)
from kruntimes_core.testing.harness.object_tracker import (
    PODS,
    RUNS,
    WORKSPACES,
    BrokenInvariantError,
    ObjectTracker,
)

__all__ = [
    "PODS",
    "RUNS",
    "WORKSPACES",
    "BrokenInvariantError",
    "Host",
    "ObjectTracker",
    "SimulatedCluster",
    "WriteFault",
    "apply",
    "arrive_late",
    "defer_request",
    "defer_response",
    "land_late",
    "lose_request",
    "lose_response",
    "refuse",
    "respond_late",
]
