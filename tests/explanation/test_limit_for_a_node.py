"""What-ifs and replays give a rule the `node` that it would get in the cluster."""

import json

from harness import SteppedScheduler
from kruntimes_core import Reject
from kruntimes_core.explanation import BasisSource, Questions
from kruntimes_core.model.pod import node_of
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.plugins import fake_plugin, profiles_of, supplied_plugins
from tests.explanation.asking import ask, helps


def two_on_a_node(*pods):
    def limit(node):
        return Reject("NodeFull") if node.targets.total() >= 2 else None

    plugin = fake_plugin("Limit", reasons=["NodeFull"], filter=limit)
    scheduler = SteppedScheduler(profiles_of(*supplied_plugins(), plugin))
    for name in pods:
        scheduler.pod(name, capacity={"runs": "1"}, node="node-1")
    scheduler.pod("go-0", runtime="go", capacity={"runs": "2"}, node="node-1")
    return scheduler


def submit(scheduler, *names, **fields):
    for name in names:
        scheduler.run(name, **fields)
        scheduler.settle()


def test_a_run_that_ends_in_any_runtime_leaves_the_node_of_all_pods():
    scheduler = two_on_a_node("py-0", "py-1")
    submit(scheduler, "g", runtime="go")
    submit(scheduler, "a", "r")
    question = Questions(scheduler.engine).about(NAMESPACE, "r", scheduler.now, BasisSource.HOST)
    assert len(question.allocations) == 2
    for allocation in question.allocations:
        pods = question.situation.carrying([allocation], -1).snapshot.pods
        assert [node_of(pod).targets.total() for pod in pods.values()] == [1, 1]


def test_a_replay_counts_the_runs_that_start_meanwhile_on_the_node():
    scheduler = two_on_a_node("py-0", "py-1", "py-2")
    submit(scheduler, "a", "b", "c", "r")
    assert helps(ask(scheduler)) == [
        "wait: the Runs on py-0 end (and 1 more that starts meanwhile); 1 other Run would start before it"
    ]


def test_copies_of_a_pod_share_its_node():
    scheduler = two_on_a_node("py-0")
    submit(scheduler, "a", "b")
    assert "the fleet: one more Pod like py-0 starts" in helps(ask(scheduler, "b"))
    submit(scheduler, "r")
    assert not [one for one in helps(ask(scheduler)) if "like py-0" in one]


def test_a_node_that_another_namespace_fills_is_waited_for_and_nothing_there_is_named():
    scheduler = two_on_a_node("py-0", "py-1")
    scheduler.pod("py-0", namespace="secret", capacity={"runs": "2"}, node="node-1")
    submit(scheduler, "secret-1", "secret-2", namespace="secret")
    submit(scheduler, "ahead", "r")
    answer = ask(scheduler)
    assert helps(answer) == ["wait: the Runs on the Node node-1 end; 1 other Run would start before it"]
    assert "secret" not in json.dumps(answer)


def test_a_namespace_that_was_never_listed_is_the_reason():
    scheduler = two_on_a_node("py-0")
    scheduler.settle()
    scheduler.engine.serve(["secret"])
    submit(scheduler, "r")
    answer = ask(scheduler)
    assert (answer["reason"], answer["tier"], answer["plugin"]) == ("UsageNotListed", "error", "Limit")
    assert "secret" not in json.dumps(answer)
