"""The scheduler's view of the cluster: Pods and their allocations, workspaces, targets and snapshots."""

from kruntimes_core.engine.cache.cache import Cache, CacheEventHandler, offered_capacity
from kruntimes_core.engine.cache.heartbeats import next_heartbeat
from kruntimes_core.engine.cache.namespaces import Namespaces
from kruntimes_core.engine.cache.nodes import NodeLoads
from kruntimes_core.engine.cache.pods import (
    Allocation,
    Allocations,
    CachedPod,
    PodAllocations,
    PodCache,
    PodKey,
    RunKey,
    carrying,
    with_node_load,
)

__all__ = [
    "Allocation",
    "Allocations",
    "Cache",
    "CacheEventHandler",
    "CachedPod",
    "Namespaces",
    "NodeLoads",
    "PodAllocations",
    "PodCache",
    "PodKey",
    "RunKey",
    "carrying",
    "next_heartbeat",
    "offered_capacity",
    "with_node_load",
]
