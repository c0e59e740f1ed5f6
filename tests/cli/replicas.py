"""A Runtime Pod that belongs to a ReplicaSet."""


def replica(name):
    """Return a Pod of the Runtime py, as its ReplicaSet creates it."""
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "runtime-py-1", "uid": "1"}
    labels = {"runtime": "py", "app": "kruntimes-py"}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "labels": labels, "ownerReferences": [owner]},
        "spec": {"nodeName": "n1", "containers": [{"name": "runtime", "image": "example.invalid/runtime:1"}]},
    }
