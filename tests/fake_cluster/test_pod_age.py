"""A rule about the age of a Pod works in the kit, in explanations and in simulations."""

from dataclasses import replace
from datetime import datetime, timedelta
from typing import ClassVar

import pytest

from kruntimes_core import Reject, hookimpl
from kruntimes_core.explanation.changes import AddPod
from kruntimes_core.framework.configuration import Configuration
from kruntimes_core.model.decode import Decoder
from kruntimes_core.planner.planner import PlanInput, Planner
from kruntimes_core.planner.watched_input import WatchedInput
from kruntimes_core.simulation.simulator import Simulator
from kruntimes_core.simulation.workload import Arrival, RunTemplate, Workload, equal_pods
from kruntimes_core.testing import Cluster, make_pod, make_snapshot, pod_object, run_object
from kruntimes_core.testing.builders import NOW
from kruntimes_core.testing.plugins import fake_plugin, profiles_of

DAY = timedelta(days=1)


class MaxAge:
    reasons: ClassVar = {"PodTooOld": "a runtime pod that is younger than a day"}

    @hookimpl
    def filter(self, pod, snapshot):
        return Reject("PodTooOld") if pod.created and snapshot.now - pod.created > DAY else None


def test_a_pod_of_the_kit_has_its_age_and_gets_older():
    cluster = Cluster()
    cluster.enable(MaxAge)
    cluster.pods("old", age=86_401)
    cluster.pods("young", age=86_390, runs=9)
    assert [cluster.place(name).pod for name in "ab"] == ["young", "young"]
    cluster.advance(11)
    assert cluster.place("c").reason == "PodTooOld"


def test_a_heartbeat_is_no_change_of_a_pod_with_a_creation_time():
    seen = []
    cluster = Cluster()
    cluster.enable(fake_plugin(reasons=["No"], filter=lambda pod: seen.append(pod.created) or Reject("No")))
    cluster.pods("py-0", age=60)
    cluster.place("a")
    cluster.advance(20)
    assert seen == [NOW - timedelta(seconds=60)]


@pytest.mark.parametrize(
    ("age", "error"), [(-1, ValueError), (float("nan"), ValueError), (1e12, ValueError), (DAY, TypeError)]
)
def test_the_kit_refuses_an_age_that_is_no_number_of_seconds(age, error):
    with pytest.raises(error, match="the age"):
        Cluster().pods("py-0", age=age)


@pytest.mark.parametrize(("created", "error"), [("2026", TypeError), (datetime.min, ValueError)])
def test_a_creation_time_needs_a_zone(created, error):
    with pytest.raises(error, match=r"RuntimePod\.created"):
        make_pod(created=created)


def test_a_pod_that_an_explanation_adds_is_new():
    snapshot = make_snapshot(make_pod(created=NOW - 2 * DAY))
    assert AddPod("py-0").pod_for(snapshot).created == snapshot.now


@pytest.mark.parametrize(
    ("given", "from_input", "expected"),
    [
        (None, False, NOW + timedelta(seconds=5)),
        (None, True, NOW + timedelta(seconds=5)),
        (NOW - DAY, True, NOW - DAY),
        (NOW + DAY, True, NOW + timedelta(seconds=5)),
        (NOW - DAY, False, NOW + timedelta(seconds=5)),
    ],
    ids=["made up", "from an old dump", "older", "listed later", "a copy"],
)
def test_a_simulated_pod_is_created_when_it_joins_unless_the_input_says_earlier(given, from_input, expected):
    seen = set()
    template = RunTemplate()
    (made,) = equal_pods(template.pool, 1, {"runs": 1})
    workload = Workload(
        pods=[made._replace(pod=replace(made.pod, created=given), joins=5.5)],
        arrivals=[Arrival(10, 1, "a", template)],
        watched=WatchedInput(simulated_pods={"default/py-0": made.pod.uid} if from_input else {}),
        start_time=NOW,
    )
    plugins = profiles_of(fake_plugin(filter=lambda pod: seen.add(pod.created)))
    list(Simulator(workload, plugins, Configuration()).steps())
    assert seen == {expected}


def test_a_pod_of_a_plan_without_a_creation_time_is_a_day_old():
    seen = set()
    pod = pod_object("py-0")
    del pod["metadata"]["creationTimestamp"]
    world = PlanInput(runs=(Decoder().run(run_object("a")),), pods=(Decoder().pod(pod),))
    plugins = profiles_of(fake_plugin(filter=lambda pod: seen.add(pod.created)))
    list(Planner(world, plugins, Configuration(), NOW).decisions())
    assert seen == {NOW - DAY}
