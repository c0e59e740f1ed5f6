"""Keeps the argument `node` right in a changed snapshot, as `engine/cache/nodes.py` does in the engine."""

from kruntimes_core.engine.cache import Allocation, with_node_load
from kruntimes_core.model.pod import RuntimePod, node_load
from kruntimes_core.model.snapshot import Pods


def have_node_loads(pods: Pods) -> bool:
    """Return whether a hook takes `node` for these Pods, which is so for all of a Runtime or for none."""
    first = next(iter(pods), None)
    return first is not None and node_load(pods[first]) is not None


def carried_on_node(pods: Pods, allocation: Allocation, sign: int) -> Pods:
    """Return the Pods after a Run of any Runtime has started (`sign` 1) or ended (-1) on their Node."""
    # Iterating sorts all Pods, so ask the Run's own Pod if it is among them.
    own = pods.get(allocation.pod_name)
    takes_node = have_node_loads(pods) if own is None else node_load(own) is not None
    if not takes_node:
        return pods
    beside = _any_pod_beside(pods, allocation)
    load = None if beside is None else node_load(beside)
    if beside is None or beside.node is None or load is None:
        return pods
    load = load._replace(targets=load.targets.changed_by(allocation.labels, sign))
    for pod in [pod for pod in pods.values() if pod.node == beside.node]:
        pods = pods.replacing(pod.name, with_node_load(pod, load))
    return pods


def joining_its_node(pod: RuntimePod, pods: Pods) -> RuntimePod:
    """Return an idle Pod with the load that its Node has in `pods`."""
    if node_load(pod) is None:
        return pod
    beside = next((other for other in pods.values() if other.node == pod.node), pod)
    return with_node_load(pod, node_load(beside))


def is_on_node_of(allocation: Allocation, pod: RuntimePod) -> bool:
    """Return whether the load of the Pod's Node counts this Run."""
    load = node_load(pod)
    uid = None if load is None else load.pods.get((allocation.namespace, allocation.pod_name))
    return uid is not None and allocation.pod_uid in (None, uid)


def _any_pod_beside(pods: Pods, allocation: Allocation) -> RuntimePod | None:
    """Return one of the Pods whose Node counts the Run, or None."""
    own = pods.get(allocation.pod_name)
    if own is not None and own.namespace == allocation.namespace:
        return own if allocation.is_on(own) else None
    return next((pod for pod in pods.values() if is_on_node_of(allocation, pod)), None)
