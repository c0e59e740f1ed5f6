"""A filter that depends on a watch of all Nodes does not judge a Pod until the watch has seen its Node."""

from dataclasses import replace

import pytest

from harness import SteppedScheduler
from kruntimes_core import Reject, Watch, hookimpl
from kruntimes_core.engine.clock import ticks
from kruntimes_core.engine.engine import Settings
from kruntimes_core.engine.events import ObjectsUnavailable
from kruntimes_core.testing import Cluster
from kruntimes_core.testing.plugins import profiles_of, supplied_plugins
from tests.engine.scheduling_queue.wakeups.watched_nodes import NODES, listed, node, watching

NO = Reject("Tainted")


def taint_of(node):
    taint = node["metadata"].get("labels", {}).get("taint")
    return taint and {"taint": taint, "name": node["metadata"]["name"]}


def rule(watch=None, **hooks):
    members = {
        "reasons": {"Tainted": "a clean node"},
        "watches": {"it": watch or Watch("nodes", keep=taint_of)},
    }
    return type("Rule", (), {**members, **{name: hookimpl(hook) for name, hook in hooks.items()}})


def by_key(self, pod, watched):
    return NO if watched["it"].get(pod.node) else None


RULES = {
    "by key": rule(filter=by_key),
    "in a loop": rule(filter=lambda self, pod, watched: NO if pod.node in list(watched["it"]) else None),
    "by index": rule(
        Watch("nodes", keep=taint_of, index="taint"),
        filter=lambda self, pod, watched: (
            NO if any(one["name"] == pod.node for one in watched["it"].get("x", ())) else None
        ),
    ),
    "through the state": rule(
        prefilter=lambda self, watched: frozenset(watched["it"]),
        filter=lambda self, pod, state: NO if pod.node in state else None,
    ),
    "taken for granted": rule(
        Watch("nodes", keep=lambda node: bool(taint_of(node))),
        filter=lambda self, pod, watched: NO if watched["it"][pod.node] else None,
    ),
}


def cluster_with(plugin, reuse=True):
    cluster = Cluster(reuse=reuse)
    cluster.enable(plugin)
    cluster.pods("py-0", node="new", runs=9)
    return cluster


@pytest.mark.parametrize("reuse", [True, False])
@pytest.mark.parametrize("plugin", RULES.values(), ids=RULES)
def test_a_run_waits_until_the_node_is_seen_even_if_nothing_is_kept_of_it(plugin, reuse):
    cluster = cluster_with(plugin, reuse)
    assert cluster.place("a").reason == "NodeNotSeen"
    cluster.node("new")
    assert cluster.run("a").pod == "py-0"

    cluster.delete("Node", "new")
    assert cluster.place("b").reason == "NodeNotSeen"
    cluster.node("new", {"taint": "x"})
    assert cluster.run("b").reason == "Tainted"


def test_the_pods_on_other_nodes_still_get_runs():
    cluster = cluster_with(RULES["by key"])
    cluster.pods("py-1", node="old")
    cluster.node("old")
    assert cluster.place("a").pod == "py-1"


@pytest.mark.parametrize(
    "plugin",
    [
        rule(Watch("nodes", keep=taint_of, selector="taint"), filter=by_key),
        rule(score=lambda self, pod, watched: int(pod.node in watched["it"])),
        rule(filter=lambda self, run, pod, watched: by_key(self, pod, watched) if run.labels else None),
    ],
    ids=["a watch of some Nodes", "a scorer", "a Run to which the rule does not apply"],
)
def test_a_run_does_not_wait_for_a_node_that_no_filter_needs(plugin):
    assert cluster_with(plugin).place("a").pod == "py-0"


def with_quiet_pods(plugin, nodes):
    """The Pods on n0 and n1 send no heartbeats, which would discard their cached results."""
    settings = Settings(heartbeat_staleness=ticks(3_600))
    scheduler = SteppedScheduler(profiles_of(*supplied_plugins(), plugin), settings=settings)
    for number in range(2):
        scheduler.pod(f"py-{number}", runs=9, node=f"n{number}", beating=False)
    listed(scheduler, *nodes)
    return scheduler


def lose_the_watch(scheduler):
    """Keep the Nodes unavailable until the caches have been told of it."""
    scheduler.tell(ObjectsUnavailable(NODES, forbidden=True))
    releases = scheduler.works["ReleaseWork"]
    scheduler.advance(301)
    assert scheduler.works["ReleaseWork"] > releases


READERS = {
    "by key": {"filter": lambda pod, watched: Reject("NoGpu") if watched["nodes"].get(pod.node) else None},
    "through the state": {
        "prefilter": lambda watched: frozenset(watched["nodes"]),
        "filter": lambda pod, state: Reject("NoGpu") if pod.node in state else None,
    },
}


@pytest.mark.parametrize("supplied", [False, True])
@pytest.mark.parametrize("hooks", READERS.values(), ids=READERS)
@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [([], [], None), (["n0", "n1"], [], None), ([], ["n1"], "py-1")],
    ids=["never there", "gone", "new"],
)
def test_only_the_new_list_tells_which_nodes_are_seen_after_an_outage(
    before, after, expected, hooks, supplied, caplog
):
    # No call of a supplied plugin is repeated, so nothing would correct a stale result.
    scheduler = with_quiet_pods(replace(watching(**hooks), supplied=supplied), map(node, before))
    scheduler.run("a")
    scheduler.settle()
    lose_the_watch(scheduler)
    listed(scheduler, *map(node, after))
    scheduler.run("b")
    scheduler.settle()
    assert scheduler.pod_of("b") == expected
    assert not caplog.records
