"""The search for the number of Pods, with the real engine and plugins."""

import random
from collections import Counter
from dataclasses import replace

import pytest

from kruntimes_core.framework.configuration import Configuration, build_profiles
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.model.decode import Decoder
from kruntimes_core.model.messages import InputError
from kruntimes_core.model.metadata import UNSCHEDULABLE
from kruntimes_core.model.run import Request
from kruntimes_core.simulation.results import simulation_document, waits_of
from kruntimes_core.simulation.simulator import Simulator
from kruntimes_core.simulation.sizing import parse_target, size_runtimes
from kruntimes_core.simulation.workload import Arrival, RunTemplate, Workload, WorkloadPod, equal_pods
from kruntimes_core.testing import pod_object


def simulate(workload, _=""):
    simulator = Simulator(workload, build_profiles(Configuration(), PluginRegistry()), Configuration())
    list(simulator.steps())
    return simulator


def pods(number=1, runtime="py", **capacity):
    return equal_pods(("default", runtime), number, capacity or {"runs": 1})


def burst(number, runtime="py", **request):
    """Runs of ten seconds that all arrive at the start."""
    template = RunTemplate(runtime=runtime, request=Request({"runs": 1, **request}))
    return [Arrival(0, 10, f"{runtime}-{place}", template) for place in range(number)]


def sized(workload, *conditions):
    return size_runtimes(workload, [parse_target(text) for text in conditions], simulate)


@pytest.mark.slow
def test_the_search_finds_the_same_number_of_pods_as_trying_every_number():
    chance = random.Random(3)
    times = sorted(chance.uniform(0, 10) for _ in range(30))
    arrivals = [Arrival(at, chance.uniform(1, 6), "r", RunTemplate()) for at in times]
    longest = {
        n: waits_of(simulate(Workload(pods=pods(n), arrivals=arrivals)).runs)[-1] for n in range(1, 20)
    }
    for limit in (0, 2, 20, 1000):
        *_, (answer,) = sized(Workload(pods=pods(3), arrivals=arrivals), f"waitSeconds.max<={limit}")
        fewest = min(n for n, wait in longest.items() if wait <= limit)
        trials = {one["pods"]: one["met"] for one in answer["trials"]}
        assert (answer["pods"], answer["met"]) == (fewest, True)
        assert fewest == 1 or trials[fewest - 1] is False
        assert len(trials) <= 7


@pytest.mark.slow
def test_each_runtime_gets_its_own_result_unless_the_condition_names_one():
    workload = Workload(pods=[*pods(), *pods(runtime="go")], arrivals=[*burst(6), *burst(10, "go")])
    *_, answers = sized(workload, "waitSeconds.max<=10")
    assert {one["runtime"]: one["pods"] for one in answers} == {"py": 3, "go": 5}
    found, _, answers = sized(workload, "byRuntime[go].waitSeconds.max<=10")
    assert [one["runtime"] for one in answers] == ["go"]
    assert Counter(one.pod.runtime for one in found.pods) == {"py": 1, "go": 5}


@pytest.mark.slow
def test_the_mix_of_pods_is_kept():
    large = WorkloadPod(replace(pods(runs=1, gpu=1)[0].pod, name="large", uid="large"))
    found, _, (answer,) = sized(
        Workload(pods=[*pods(2), large], arrivals=burst(3, gpu=1)), "waitSeconds.max<=0"
    )
    assert answer["pods"] == 8
    assert sum("gpu" in one.pod.capacity for one in found.pods) == 3
    assert len({one.pod.name for one in found.pods}) == 8


@pytest.mark.slow
def test_utilization_is_searched_beyond_the_peak():
    *_, (answer,) = sized(Workload(pods=pods(), arrivals=burst(2)), "utilization[py/runs].mean<=5%")
    assert answer["pods"] == 40


@pytest.mark.heavy
def test_a_run_that_fits_no_pod_ends_the_search_with_the_reason():
    workload = Workload(pods=pods(runs=1, cpu=2), arrivals=[*burst(5), *burst(1, cpu=3)])
    *_, (answer,) = sized(workload, "waitSeconds.max<=1000")
    assert (answer["pods"], answer["met"], len(answer["trials"])) == (None, False, 2)
    assert [(why["plugin"], why["runs"]) for why in answer["trials"][-1]["unplaced"]] == [
        ("RuntimePodAvailability", 1)
    ]


@pytest.mark.heavy
def test_a_wait_that_pods_do_not_shorten_ends_the_search():
    *_, (answer,) = sized(Workload(pods=pods(), arrivals=burst(4), start_latency=3), "waitSeconds.max<=2")
    assert answer["pods"] is None
    assert answer["trials"][-1]["figures"] == {"waitSeconds.max": 3, "runs.unplaced": 0}
    assert len(answer["trials"]) == 3


def test_an_unknown_runtime_and_one_without_pods_are_refused():
    with pytest.raises(InputError, match="did you mean py"):
        sized(Workload(pods=pods(), arrivals=burst(1)), "byRuntime[pyy].waitSeconds.max<=1")
    with pytest.raises(InputError, match="'default/go' has Runs, but no Pod"):
        sized(Workload(pods=pods(), arrivals=burst(1, "go")), "waitSeconds.max<=1")


@pytest.mark.parametrize("condition", ["waitSeconds.p99>2", "waitSeconds.p99<=+10%", "runs.total<5"])
def test_a_condition_that_pods_do_not_help_with_is_refused(condition):
    with pytest.raises(InputError):
        parse_target(condition)


def changed(one, **fields):
    return WorkloadPod(replace(one.pod, **fields))


@pytest.mark.slow
def test_a_drained_pod_is_copied_only_if_there_is_no_other_and_its_copies_are_not_drained():
    drained = changed(pods(runs=3)[0], name="old", uid="old", annotations={UNSCHEDULABLE: "true"})
    for others, needed in (([], 2), (pods(), 6)):
        *_, (answer,) = sized(Workload(pods=[drained, *others], arrivals=burst(6)), "waitSeconds.max<=0")
        assert answer["pods"] == needed


def test_an_evicted_pod_is_copied_only_if_there_is_no_other():
    evicted = pod_object("old", namespace="default", capacity={"runs": 3}, phase="Failed")
    old = WorkloadPod(Decoder().pod(evicted).pod)
    for others, needed in (([], 2), (pods(), 6)):
        *_, (answer,) = sized(Workload(pods=[old, *others], arrivals=burst(6)), "waitSeconds.max<=0")
        assert answer["pods"] == needed


def test_a_drained_pod_adds_nothing_to_the_capacity_of_a_simulation():
    first, second = pods(2)
    simulator = simulate(
        Workload(pods=[changed(first, annotations={UNSCHEDULABLE: "true"}), second], arrivals=burst(2))
    )
    (use,) = simulation_document(simulator.runs, simulator.capacity_changes)["utilization"]
    assert use["mean"] == 1


@pytest.mark.slow
def test_the_result_does_not_depend_on_which_pod_comes_first():
    found = set()
    for sizes in ((1, 3), (3, 1)):
        given = [changed(one, capacity={"runs": runs}) for one, runs in zip(pods(2), sizes, strict=True)]
        *_, (answer,) = sized(Workload(pods=given, arrivals=burst(3)), "waitSeconds.max<=0")
        found.add(answer["pods"])
    assert len(found) == 1


@pytest.mark.parametrize(("old", "needed"), [({}, 8), ({UNSCHEDULABLE: "true"}, 4)], ids=["open", "drained"])
def test_no_copy_is_without_a_node_while_a_pod_has_one(old, needed):
    objects = [
        pod_object("old", namespace="default", capacity={"runs": 1}, node="a", annotations=old),
        pod_object("new", namespace="default", capacity={"runs": 2}, node=None, phase="Pending", ready=False),
    ]
    given = [WorkloadPod(Decoder().pod(found).pod) for found in objects]
    workload, _, _ = sized(Workload(pods=given, arrivals=burst(8)), "waitSeconds.max<=0")
    assert [copy.pod.node for copy in workload.pods] == ["a"] * needed
