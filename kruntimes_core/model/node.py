"""The Node of a Runtime Pod, as `filter` and `score` see it."""

from dataclasses import dataclass, field

from kruntimes_core.model.targets import Targets


@dataclass(frozen=True, slots=True, kw_only=True)
class Node:
    """The Runs on the Node of a Pod. To read the Node's labels or taints, use a watch of Nodes."""

    name: str | None = None
    """The same as `pod.node`. It is None for a Pod that has no Node yet."""
    targets: Targets = field(default_factory=Targets)
    """The active and assumed Runs on all Runtime Pods of the Node, in all Runtimes and served namespaces.

    For a Pod without a Node, these are only its own Runs.
    """
