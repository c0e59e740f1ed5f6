"""Sums up the targets of the Runtime Pods on each Node, for the hooks that take `node`.

The sum is a part of the value of each Pod on the Node. So a Run that begins or ends changes all of these
Pods, and nothing else needs to know about Nodes: cached results for them become invalid, their waiting Runs
are woken, and a plan that has chosen one of them checks it again.
"""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field

from kruntimes_core.model.pod import NO_NODE, NodeLoad, RuntimePod
from kruntimes_core.model.targets import Targets

_PodKey = tuple[str, str]
"""(namespace, name)."""


@dataclass(slots=True)
class _KnownNode:
    load: NodeLoad
    readers: dict[_PodKey, None] = field(default_factory=dict)
    """The Pods whose values have the load."""


class NodeLoads:
    """The load of each Node that has a Runtime Pod."""

    def __init__(self, is_read_in: Callable[[str], bool]) -> None:
        """is_read_in: returns whether a hook of a Runtime's profile takes `node`."""
        self._is_read_in = is_read_in
        self._nodes: dict[str, _KnownNode] = {}
        self._counted: dict[_PodKey, tuple[str, Targets]] = {}
        """The Node and the targets with which each Pod is counted."""

    def of(self, pod: RuntimePod) -> NodeLoad | None:
        """Return the load for the value of a counted Pod, or None if no hook reads it for this Pod."""
        if not self._is_read_in(pod.runtime):
            return None
        return NO_NODE if pod.node is None else self._nodes[pod.node].load

    def count(self, pod: RuntimePod) -> list[_PodKey]:
        """Count a new or changed Pod, and return the other Pods whose values are outdated by that."""
        key = (pod.namespace, pod.name)
        name, before = self._counted.get(key, (None, NO_NODE.targets))
        outdated = []
        if name != pod.node:
            outdated = self.remove(key)
            before = NO_NODE.targets
        if pod.node is None:
            return outdated
        node = self._nodes.get(pod.node)
        if node is None:
            node = self._nodes[pod.node] = _KnownNode(NO_NODE)
        former = node.load
        targets = _exchanged(former.targets, before, pod.targets)
        pods = former.pods if key in former.pods else {**former.pods, key: pod.uid}
        self._counted[key] = (pod.node, pod.targets)
        node.load = NodeLoad(targets, pods)
        if self._is_read_in(pod.runtime):
            node.readers[key] = None
        if targets is not former.targets:
            outdated += [other for other in node.readers if other != key]
        return outdated

    def remove(self, key: _PodKey) -> list[_PodKey]:
        """Stop counting a Pod, and return the other Pods whose values are outdated by that."""
        if key not in self._counted:
            return []
        name, targets = self._counted.pop(key)
        node = self._nodes[name]
        node.readers.pop(key, None)
        pods = {other: uid for other, uid in node.load.pods.items() if other != key}
        node.load = NodeLoad(_exchanged(node.load.targets, targets, NO_NODE.targets), pods)
        if not pods:
            del self._nodes[name]
        return list(node.readers) if targets else []


def _exchanged(total: Targets, before: Targets, after: Targets) -> Targets:
    """Return `total` with `after` in place of `before`. It is the same object if those are equal."""
    differences = Counter(dict(after.items()))
    differences.subtract(dict(before.items()))
    for labels, difference in differences.items():
        total = total.changed_by(labels, difference)
    return total
