"""The Nodes of a development cluster, with labels for plugins to read."""

from kruntimes_core.fake_cluster.apiserver.server import ApiServer
from kruntimes_core.fake_cluster.runtimes.controllers import NODES
from kruntimes_core.model.fields import ObjectDict

_ZONE = "topology.kubernetes.io/zone"
_CAPACITY = {"cpu": "32", "memory": "128Gi", "pods": "110"}
"""It is needed only for `kubectl describe node`, which divides by it."""
_LABELS = (
    {_ZONE: "a", "nvidia.com/gpu.product": "A100"},
    {_ZONE: "a"},
    {_ZONE: "b", "karpenter.sh/capacity-type": "spot"},
)


def create_nodes(api: ApiServer) -> None:
    """Create the Nodes, ready and without taints."""
    resource = api.resources.named("nodes")
    for name, labels in zip(NODES, _LABELS, strict=True):
        node: ObjectDict = {
            "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name, **labels}},
            "status": {"capacity": _CAPACITY, "conditions": [{"type": "Ready", "status": "True"}]},
        }
        api.create(resource, None, node)
        api.update(resource, None, name, node)  # takes off the taint that every new Node gets
