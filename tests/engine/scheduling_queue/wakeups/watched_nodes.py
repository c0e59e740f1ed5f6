"""A plugin that watches Nodes, and a scheduler that is told of them."""

from dataclasses import replace

from harness import SteppedScheduler
from kruntimes_core import Reject, Watch
from kruntimes_core.engine.events import ObjectsListed
from kruntimes_core.model.watch import Source
from kruntimes_core.testing.plugins import fake_plugin, profiles_of, supplied_plugins

NODES = Source("nodes")


def node(name, gpu=None, **status):
    return {"metadata": {"name": name, "labels": {} if gpu is None else {"gpu": gpu}}, "status": status}


def gpu_of(obj):
    return obj["metadata"]["labels"].get("gpu")


def watching(keep=gpu_of, name="Gpu", **hooks):
    return replace(
        fake_plugin(name, reasons=["NoGpu"], **hooks), watches={"nodes": Watch("nodes", keep=keep)}
    )


def needs_gpu(pod, watched):
    return None if watched["nodes"].get(pod.node) else Reject("NoGpu")


def scheduler_with(*plugins, nodes=None):
    """A Pod on each of the Nodes n0 and n1."""
    scheduler = SteppedScheduler(profiles_of(*supplied_plugins(), *plugins))
    for number in range(2):
        scheduler.pod(f"py-{number}", runs=9, node=f"n{number}")
    if nodes is not None:
        listed(scheduler, *nodes)
    return scheduler


def listed(scheduler, *nodes):
    scheduler.tell(ObjectsListed(NODES, {one["metadata"]["name"]: one for one in nodes}))
    scheduler.settle()
