"""Explanations about Runs whose plugins watch other objects, or lack them."""

from dataclasses import replace

import pytest

from kruntimes_core import Reject
from kruntimes_core.engine.events import ObjectsUnavailable
from tests.engine.scheduling_queue.wakeups.watched_nodes import (
    NODES,
    listed,
    needs_gpu,
    node,
    scheduler_with,
    watching,
)
from tests.explanation.asking import ask, helps


def forbidden(*plugins):
    scheduler = scheduler_with(*plugins)
    scheduler.tell(ObjectsUnavailable(NODES, forbidden=True))
    scheduler.run("first")
    scheduler.run("r")
    scheduler.settle()
    return scheduler


@pytest.mark.parametrize("stateful", [False, True])
def test_a_forbidden_watch_is_reported_as_the_cause_and_not_the_rejection_of_its_filter(stateful):
    scheduler = forbidden(replace(watching(filter=needs_gpu), stateful=stateful))
    answer = ask(scheduler)
    assert (answer["reason"], answer["tier"], answer["plugin"]) == ("WatchForbidden", "error", "Gpu")
    assert answer["summary"].endswith(
        "watch nodes (see `kruntimes config rbac`), for plugin Gpu."
        " What to do: Ask an operator to grant the rules that this prints"
        " with the scheduler's plugins and --config: kruntimes config rbac"
    )
    assert answer["missingPods"] is None
    assert "NoGpu" not in str(answer["candidates"])
    assert helps(answer) == [
        "an operator: the plugin Gpu is disabled; after that change, 1 other Run would start before it"
    ]
    assert ask(scheduler, pods=["like=py-0"])["reason"] == "WatchForbidden"
    assert ask(scheduler, without=["Gpu"])["pod"] == "py-1"


@pytest.mark.parametrize(("denied", "advice"), [(True, "grant the rules"), (False, "install the resource")])
def test_the_run_starts_once_the_operator_has_followed_the_advice(denied, advice):
    scheduler = scheduler_with(watching(filter=needs_gpu))
    scheduler.run("other", pod="py-0")
    scheduler.tell(ObjectsUnavailable(NODES, forbidden=denied))
    scheduler.run("r")
    scheduler.settle()
    assert advice in ask(scheduler)["explanation"]["actions"][0]["text"]
    listed(scheduler, node("n0", "a"))
    assert (scheduler.pod_of("r"), scheduler.status("other")["phase"]) == ("py-0", "Running")


def test_a_run_waits_until_every_plugin_that_lacks_objects_is_disabled():
    scheduler = forbidden(watching(filter=needs_gpu), watching(name="Spot", score=lambda watched: 1))
    assert helps(ask(scheduler))[0].startswith(
        "an operator: the plugin Gpu is disabled and the plugin Spot is"
    )
    assert ask(scheduler, without=["Gpu"])["plugin"] == "Spot"
    assert ask(scheduler, without=["Gpu", "Spot"])["outcome"] == "Scheduled"


def test_an_added_pod_is_on_the_node_of_the_pod_that_it_copies():
    scheduler = scheduler_with(watching(filter=needs_gpu), nodes=[node("n0", "a100"), node("n1")])
    for number in range(9):
        scheduler.run(f"x{number}", pod="py-0")
    scheduler.run("r")
    scheduler.settle()
    answer = ask(scheduler)
    assert "the fleet: one more Pod like py-0 starts" in helps(answer)
    assert answer["missingPods"]["text"].startswith(
        "1 more Pod like py-0 would start 1 waiting Run; the plugin Gpu"
    )
    assert [ask(scheduler, pods=[f"like=py-{n}"])["pod"] for n in (0, 1)] == ["py-new-1", None]


def test_the_explanation_reports_the_key_for_which_keep_failed():
    plugin = watching(lambda obj: obj["metadata"]["labels"]["gpu"], filter=needs_gpu)
    scheduler = scheduler_with(plugin, nodes=[node("n0", "a100"), node("n1")])
    scheduler.run("r")
    scheduler.settle()
    assert "failed in keep: for n1 of the watch nodes: KeyError" in ask(scheduler)["summary"]


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("hooks", "objects"),
    [
        ({"filter": needs_gpu}, "nodes (n0, n1, n2 and 1 more)"),
        ({"admit": lambda watched: watched["nodes"].get("gate") or Reject("NoGpu")}, "nodes (gate)"),
        (
            {"prefilter": lambda watched: len(watched["nodes"]), "filter": lambda: Reject("NoGpu")},
            "all nodes",
        ),
    ],
)
def test_the_explanation_reports_the_objects_by_which_the_run_is_rejected(hooks, objects):
    other = watching(name="Other", filter=lambda watched: watched["nodes"].get("other"))
    scheduler = scheduler_with(other, watching(**hooks), nodes=[node(f"n{n}") for n in range(4)])
    scheduler.pod("py-2", node="n2")
    scheduler.pod("py-3", node="n3")
    scheduler.run("r")
    scheduler.settle()
    assert f". The plugin Gpu decides by {objects}, so a change there may" in ask(scheduler)["summary"]


def test_no_object_is_named_if_the_run_waits_for_something_else():
    scheduler = scheduler_with(watching(filter=needs_gpu), nodes=[node("n0", "a100"), node("n1", "a100")])
    scheduler.run("r", requests={"cpu": "1"})
    scheduler.settle()
    answer = ask(scheduler)
    assert (answer["outcome"], "decides by" in answer["summary"]) == ("Waiting", False)
