"""Plugins with one watch: as source for the conformance checks, and as objects for a `Cluster`."""

from kruntimes_core import Reject
from kruntimes_core.testing import Cluster
from kruntimes_core.testing.plugins import fake_plugin

LABELS = 'obj["metadata"].get("labels", {})'
GPU = f'return {LABELS}.get("gpu")'
READS = 'return None if watched["it"].get(pod.node) else NO'
SWITCH = '"configmaps", namespace="ops"'
RUNS = '"runs.kruntimes.io"'
BY_POD = f'{RUNS}, index="pod"'
ROW = 'watched["it"].get(pod.uid, ())'
STATUS = '(status := obj.get("status", {}))'


def rule(keep=GPU, hook=READS, watch='"nodes"', more=""):
    """Return the body of a filter plugin with the watch `it`, for the fixture `checked`."""
    return f"""
        from kruntimes_core import Watch
        def keep(obj): {keep}
        watches = {{"it": Watch({watch}, keep=keep)}}
        {more}
        hook filter(self, pod, watched): {hook}
        """


def indexed(hook=f"return NO if {ROW} else None", more=""):
    """Return the body of a filter plugin that watches Runs by their Pod."""
    value = '{"pod": status["assignedPodUID"], "phase": status["phase"]}'
    return rule(f'return {value} if {STATUS}.get("assignedPodUID") else None', hook, BY_POD, more)


def requiring(watch, key=None):
    """Return a filter that wants a true value for the key, or else for the Pod's Node."""
    return fake_plugin(
        reasons=["Absent"],
        watches={"it": watch},
        filter=lambda pod, watched: None if watched["it"].get(key or pod.node) else Reject("Absent"),
    )


def cluster_with(plugin):
    cluster = Cluster()
    cluster.enable(plugin)
    cluster.pods("py-0", runs=9)
    return cluster
