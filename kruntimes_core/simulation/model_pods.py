"""Chooses the Pods that a simulation copies."""

from collections.abc import Sequence
from dataclasses import replace
from itertools import cycle

from kruntimes_core.model.pod import RuntimePod, typical_pods, undrained


def model_pods(pods: Sequence[RuntimePod]) -> list[RuntimePod]:
    """Return the `typical_pods` of a Runtime, without those that wait for a Node.

    Their copies would fail each rule about Nodes. If all typical Pods wait, as they can in a rollout, they
    are returned with the Nodes of the other Pods.
    """
    typical = typical_pods(pods)
    nodes = sorted(pod.node for pod in pods if pod.node)
    if not nodes:
        return typical
    placed = [pod for pod in typical if pod.node or pod.available]
    return placed or [replace(pod, node=node) for pod, node in zip(typical, cycle(nodes))]


def as_available(pod: RuntimePod) -> RuntimePod:
    """Return a copy of a Pod that is ready and not drained."""
    return replace(undrained(pod), unavailable=None)
