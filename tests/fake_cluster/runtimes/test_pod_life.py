"""A plugin sees the Pod of the real platform in `dev`, the simulator, the testing kit and `plugins check`."""

from dataclasses import replace
from datetime import datetime, timedelta

import pytest
from pod_life import assert_as_on_the_platform

from kruntimes_core import Reject, Watch
from kruntimes_core.framework.configuration import Configuration
from kruntimes_core.model.decode import Decoder
from kruntimes_core.model.metadata import RETIRED
from kruntimes_core.simulation.simulator import Simulator
from kruntimes_core.simulation.workload import Arrival, RunTemplate, Workload, equal_pods
from kruntimes_core.testing import Cluster
from kruntimes_core.testing.conformance.cases import Vocabulary, make_cases
from kruntimes_core.testing.conformance.platform_samples import pod_samples
from kruntimes_core.testing.plugins import fake_plugin, profiles_of, supplied_plugins
from tests.cluster.guard.scene import Replica
from tests.fake_cluster.runtimes.scene import passes, play_runtimes

TEMPLATE = RunTemplate()


def watcher(objects, pods):
    """A plugin that appends what its watch and its filter get. It watches as the platform selects."""

    def note(pod, watched):
        pods.append(pod)

    watches = {"pods": Watch("pods", selector="app=kruntimes-py", keep=objects.append)}
    return fake_plugin("Watcher", watches=watches, filter=note)


def simulated(pods, arrivals, plugin):
    profiles = profiles_of(*supplied_plugins(), plugin)
    simulator = Simulator(Workload(pods=pods, arrivals=arrivals), profiles, Configuration())
    list(simulator.steps())
    return simulator.runs


def in_dev():
    """Like the other tools, return the Pod objects by their stage, and the Pods that hooks get."""
    stages = {}

    async def scene(site):
        site.runtime(replicas=2)
        guard = Replica(site)
        await passes(2)
        stages["ready"] = site.get("pods", "py-0")
        site.run("long")
        site.bind("long", "py-0")
        await passes(1)
        await guard.delete("py-0")
        site.delete("pods", "py-1")
        stages.update(retired=site.get("pods", "py-0"), terminating=site.get("pods", "py-1"))

    play_runtimes(scene)
    return stages, [Decoder().pod(stages["ready"]).pod]


def in_simulate():
    objects, pods = [], []
    (one,) = equal_pods(TEMPLATE.pool, 1, {"runs": 4})
    leaving = one._replace(pod=replace(one.pod, node="a"), leaves=5)
    simulated([leaving], [Arrival(1, 10, "a", TEMPLATE)], watcher(objects, pods))
    ready, terminating = objects
    return {"ready": ready, "terminating": terminating}, pods


def in_kit():
    objects, pods, cluster = [], [], Cluster()
    cluster._plugins["Watcher"] = watcher(objects, pods)
    cluster._reload()
    cluster.pods("py-0", runs=4)
    cluster.place("a")
    cluster.label_pod("py-0", {RETIRED: "true"})
    ready, retired = objects
    return {"ready": ready, "retired": retired}, pods


def in_check():
    words = {"ready": "is ready", "pending": "has no node yet", "retired": "is retired"}
    words["terminating"] = "is being deleted"
    samples = pod_samples()
    stages = {stage: samples[f"a Runtime Pod that {about}"] for stage, about in words.items()}
    return stages, make_cases(Vocabulary())[1].pods


each_tool = pytest.mark.parametrize("tool", [in_dev, in_simulate, in_kit, in_check])


@each_tool
def test_watches_and_hooks_get_the_pod_of_the_platform(tool):
    stages, pods = tool()
    assert_as_on_the_platform(**stages)
    metadata = stages["ready"]["metadata"]
    assert (metadata["labels"], metadata["annotations"]) in [
        (dict(pod.labels), dict(pod.annotations)) for pod in pods
    ]


def test_hooks_are_checked_with_a_retired_pod():
    stages, pods = in_check()
    retired = Decoder().pod(stages["retired"]).pod
    assert (retired.labels, retired.annotations) in [(pod.labels, pod.annotations) for pod in pods]


def test_a_pod_that_a_test_adds_as_retired_is_like_one_that_it_retires():
    objects, cluster = [], Cluster()
    cluster._plugins["Watcher"] = watcher(objects, [])
    cluster._reload()
    cluster.pods("py-0", runs=4)
    cluster.pods("py-1", runs=4, labels={RETIRED: "true"})
    assert_as_on_the_platform(ready=objects[0], retired=objects[1])
    assert cluster.snapshot().pods["py-1"].drained


def fields(value, path=""):
    if isinstance(value, list):
        return {one for item in value for one in fields(item, f"{path}[{item.get('type', '')}]")}
    if isinstance(value, dict):
        return {path, *(one for key, item in value.items() for one in fields(item, f"{path}.{key}"))}
    return {path}


@pytest.mark.parametrize("tool", [in_simulate, in_kit, in_check])
def test_the_kubelet_reports_the_same_fields_as_in_dev(tool):
    assert fields(tool()[0]["ready"]["status"]) == fields(in_dev()[0]["ready"]["status"])


def test_a_simulated_pod_is_as_old_as_the_time_since_it_joined():
    def reject_if_cold(pod, watched, snapshot):
        warm = datetime.fromisoformat(watched["born"][f"{pod.namespace}/{pod.name}"]) + timedelta(minutes=1)
        return Reject("Cold", retry_at=warm) if snapshot.now < warm else None

    watches = {"born": Watch("pods", keep=lambda pod: pod["metadata"]["creationTimestamp"])}
    plugin = fake_plugin("WarmUp", watches=watches, reasons={"Cold": "a warm pod"}, filter=reject_if_cold)
    first, second = equal_pods(TEMPLATE.pool, 2, {"runs": 1})
    arrivals = [Arrival(0, 999, name, TEMPLATE) for name in "ab"]
    runs = simulated([first, second._replace(joins=100)], arrivals, plugin)
    assert [run.start for run in runs] == [60, 160]
