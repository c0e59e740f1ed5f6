"""The parameter `node`, whose targets are the Runs of all Runtimes and namespaces on a Pod's Node."""

import random
from collections import Counter

import pytest

from harness import SteppedScheduler
from kruntimes_core import Reject, hookimpl
from kruntimes_core.engine.events import PodsListed, RunsListed
from kruntimes_core.framework.configuration import Configuration
from kruntimes_core.framework.profile import Profile, Profiles
from kruntimes_core.model.messages import InputError
from kruntimes_core.model.pod import node_load, node_of
from kruntimes_core.planner.planner import PlanInput, Planner
from kruntimes_core.testing import Cluster
from kruntimes_core.testing.harness import PODS
from kruntimes_core.testing.plugins import active_plugin, profiles_of, supplied_plugins


class TwoOnANode:
    reasons = {"NodeFull": "a node with fewer Runs"}  # noqa: RUF012

    @hookimpl
    def filter(self, node):
        return Reject("NodeFull") if node.targets.total() >= 2 else None


class EmptiestNode:
    @hookimpl
    def score(self, node):
        return max(100 - 50 * node.targets.total(), 0)


def limited(**options):
    return SteppedScheduler(profiles_of(*supplied_plugins(), active_plugin(TwoOnANode)), **options)


def shared_node():
    cluster = Cluster()
    cluster.pods("py-0", runs=9)
    cluster.pods("go-0", runs=9, runtime="go", namespace="team-b")
    return cluster


def test_a_burst_in_two_namespaces_keeps_the_limit_and_a_freed_slot_wakes_the_other_one():
    cluster = shared_node()
    cluster.enable(TwoOnANode)
    cluster.submit("b1", "b2", "b3", runtime="go", namespace="team-b")
    cluster.submit("a1", "a2")
    assert len(cluster.placed) == 2
    cluster.delete_run(next(name for name in cluster.waiting if name.startswith("b")))
    while cluster.waiting:
        before = cluster.placed
        cluster.end(before[-2])
        assert len(cluster.placed) == len(before) + 1


def test_a_reload_that_first_needs_the_node_counts_the_runs_that_are_there():
    cluster = shared_node()
    cluster.running("b1", "b2", on="go-0")
    assert node_load(cluster.pod("py-0")) is None
    cluster.enable(TwoOnANode)
    assert cluster.place("a").reason == "NodeFull"
    cluster.disable("TwoOnANode")
    assert (cluster.run("a").pod, node_load(cluster.pod("py-0"))) == ("py-0", None)


def test_the_runs_of_a_deleted_pod_stop_counting():
    cluster = shared_node()
    cluster.enable(TwoOnANode)
    cluster.running("b1", "b2", on="go-0")
    assert cluster.place("a").reason == "NodeFull"
    cluster.delete_pod("go-0")
    assert cluster.run("a").pod == "py-0"


def test_a_scorer_sees_a_run_of_another_namespace_begin():
    cluster = shared_node()
    cluster.pods("py-1", runs=9, node="node-2")
    cluster.enable(EmptiestNode, weight=10)
    assert cluster.place("first").pod == "py-0"
    cluster.end("first")
    cluster.running("b", on="go-0")
    assert cluster.place("second").pod == "py-1"


def test_a_hook_without_a_pod_cannot_take_the_node():
    class Early:
        @hookimpl
        def prefilter(self, node):
            return None

    with pytest.raises(InputError, match="only filter and score can take it"):
        Cluster().enable(Early)


def add_pod(scheduler, name, node, **fields):
    scheduler.pod(name, capacity={"runs": "9"}, node=node, **fields)


def test_two_profiles_that_plan_at_once_do_not_both_take_the_last_place():
    plugins = (*supplied_plugins(), active_plugin(TwoOnANode))
    other = Profile(name="other", plugins=plugins, runtimes=frozenset({"go"}))
    scheduler = SteppedScheduler(Profiles((Profile(plugins=plugins), other)))
    add_pod(scheduler, "py-0", "node-1")
    add_pod(scheduler, "go-0", "node-1", runtime="go", namespace="team-b")
    scheduler.run("first")
    scheduler.settle()
    scheduler.run("a")
    scheduler.run("b", runtime="go", namespace="team-b")
    scheduler.observe()
    plans = [scheduler.take(), scheduler.take()]
    for plan in plans:
        scheduler.finish(plan)
    scheduler.settle()
    assert (scheduler.engine.cache.allocations, scheduler.works["CheckWork"]) == (2, 1)


def test_a_new_leader_counts_the_runs_that_the_former_one_placed():
    former = limited()
    add_pod(former, "py-0", "node-1")
    add_pod(former, "go-0", "node-1", runtime="go", namespace="team-b")
    for name in ("b1", "b2"):
        former.run(name, runtime="go", namespace="team-b")
    former.settle()
    former.run("a")
    leader = limited(server=former.server)
    leader.settle()
    assert leader.status("a")["phase"] == "Pending"


@pytest.mark.parametrize("during_plan", [False, True])
@pytest.mark.parametrize("lists", [(RunsListed, PodsListed), (PodsListed, RunsListed)])
def test_a_namespace_that_was_never_listed_does_not_count_as_empty(lists, during_plan):
    scheduler = limited()
    add_pod(scheduler, "py-0", "node-1")
    scheduler.settle()
    scheduler.engine.serve(["unlisted"])
    first, second = (kind(observations=(), namespace="unlisted") for kind in lists)
    scheduler.tell(first)
    scheduler.run("a")
    scheduler.observe()
    work = scheduler.take()
    if not during_plan:
        scheduler.finish(work)
        scheduler.settle()
        assert scheduler.engine.find("team-a", "a").decision.reason == "UsageNotListed"
    scheduler.tell(second)
    if during_plan:
        scheduler.finish(work)
    scheduler.settle()
    assert scheduler.pod_of("a") == "py-0"


def test_a_plan_for_one_namespace_counts_the_runs_that_its_input_has_in_others():
    cluster = limited()
    add_pod(cluster, "py-0", "node-1")
    add_pod(cluster, "go-0", "node-1", runtime="go", namespace="team-b")
    for name in ("b1", "b2"):
        cluster.run(name, runtime="go", namespace="team-b")
    cluster.settle()
    cluster.run("a")
    cluster.settle()
    world = PlanInput(
        runs=tuple(entry.observation for entry in cluster.engine.runs),
        pods=tuple(cached.observation for cached in cluster.engine.cache.pods.all(cluster.now)),
    )
    planner = Planner(world, cluster.engine.profiles, Configuration(), cluster.now.wall, "team-a")
    list(planner.decisions())
    assert [(made["run"], made["reason"]) for made in planner.decision_documents()] == [("a", "NodeFull")]


def test_a_profile_without_such_a_hook_is_counted_but_its_pods_do_not_change():
    other = Profile(name="other", plugins=tuple(supplied_plugins()), runtimes=frozenset({"go"}))
    scheduler = SteppedScheduler(Profiles((*limited().engine.profiles.all, other)))
    add_pod(scheduler, "py-0", "node-1")
    add_pod(scheduler, "go-0", "node-1", runtime="go")
    scheduler.run("g", runtime="go")
    scheduler.settle()
    before = scheduler.pods(runtime="go")["go-0"]
    scheduler.run("a")
    scheduler.settle()
    assert scheduler.pods(runtime="go")["go-0"] is before
    assert node_of(scheduler.pods()["py-0"]).targets.total() == 2


@pytest.mark.parametrize("seed", range(3))
def test_each_node_is_the_sum_of_its_pods_while_pods_and_runs_come_and_go(seed):
    chance = random.Random(seed)
    scheduler = SteppedScheduler(profiles_of(*supplied_plugins(), active_plugin(EmptiestNode)))
    cache = scheduler.engine.cache
    pools = [{"namespace": "team-a", "runtime": "py"}, {"namespace": "team-b", "runtime": "go"}]
    runs = []
    for step in range(60):
        pods = [cached.value for cached in cache.pods.all(scheduler.now)]
        action = chance.choice(["pod", "run", "run", "run", "end", "delete", "bind"] if pods else ["pod"])
        pool = chance.choice(pools)
        if action == "pod":
            add_pod(scheduler, f"p{step}", chance.choice(["node-1", "node-2", ""]), **pool)
        elif action == "run":
            scheduler.run(f"r{step}", labels={"app": chance.choice("xy")}, **pool)
            runs.append((f"r{step}", pool["namespace"]))
        elif action == "end" and runs:
            scheduler.delete(*runs.pop(chance.randrange(len(runs))))
        elif action == "delete":
            pod = chance.choice(pods)
            scheduler.delete(pod.name, pod.namespace, PODS)
        elif unbound := [pod for pod in pods if pod.node is None]:
            patch = {"spec": {"nodeName": "node-1"}}
            scheduler.server.change(PODS, unbound[0].namespace, unbound[0].name, patch)
        scheduler.settle()
        pods = [cached.value for cached in cache.pods.all(scheduler.now)]
        for pod in pods:
            beside = [other for other in pods if other.node == pod.node] if pod.node else [pod]
            expected = sum((Counter(dict(other.targets.items())) for other in beside), Counter())
            assert dict(node_of(pod).targets.items()) == expected
