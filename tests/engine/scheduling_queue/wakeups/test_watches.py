"""Plugins that watch other objects: what is kept, which hooks are called again, and when Runs must wait."""

from dataclasses import replace

import pytest
from counting.effort import counted_lines

from harness import SteppedScheduler
from kruntimes_core import Reject, Watch
from kruntimes_core.engine.decisions import Tier, tier_of
from kruntimes_core.engine.events import ObjectChanged, ObjectsUnavailable
from kruntimes_core.engine.keep_work import KeepWork
from kruntimes_core.framework.profile import InterruptedCallError, PluginError, Profile, Profiles
from kruntimes_core.framework.runtime import PluginFailure
from kruntimes_core.testing.plugins import active_plugin, profiles_of, supplied_plugins
from tests.engine.scheduling_queue.wakeups.watched_nodes import (
    NODES,
    gpu_of,
    listed,
    needs_gpu,
    node,
    scheduler_with,
    watching,
)


def change(scheduler, obj):
    scheduler.tell(ObjectChanged(NODES, obj["metadata"]["name"], obj))
    scheduler.settle()


def decision(scheduler, name="r"):
    scheduler.settle()
    return scheduler.engine.find("team-a", name).decision


def test_a_node_status_change_costs_no_plan_and_a_label_change_filters_only_its_pods():
    asked = []
    plugin = watching(filter=lambda pod, watched: asked.append(pod.name) or needs_gpu(pod, watched))
    scheduler = scheduler_with(plugin, nodes=[node(f"n{number}", "") for number in range(5_000)])
    scheduler.pod("py-2", node="n1")
    for number in range(20):
        scheduler.run(f"r{number}")
    scheduler.settle()
    assert sorted(asked) == ["py-0", "py-1", "py-2"]
    asked.clear()
    plans = scheduler.cycles
    for number in range(5_000):
        scheduler.tell(ObjectChanged(NODES, f"n{number}", node(f"n{number}", "", heartbeat=1)))
    change(scheduler, node("n4999", "a100"))  # no Pod is there
    assert (scheduler.cycles, asked) == (plans, [])
    change(scheduler, node("n1", False))
    assert (scheduler.cycles, sorted(asked)) == (plans + 1, ["py-1", "py-2"])


@pytest.mark.heavy
@pytest.mark.parametrize("hook", ["filter", "admit"])
def test_a_list_of_watched_objects_does_not_compare_each_changed_key_with_each_class(hook):
    def lines(size):
        scheduler = scheduler_with(watching(**{hook: gpu_on_n1}), nodes=[])
        scheduler.pod("large", capacity={"memory": "1Gi"})
        for number in range(size):
            scheduler.run(f"r{number}", requests={"memory": number + 1})
        scheduler.settle()
        with counted_lines() as count:
            listed(scheduler, *[node(f"other-{number}", "a100") for number in range(size)])
        return count()

    assert lines(120) < 4 * lines(40)


def gpu_on_n1(watched):
    return None if "n1" in watched["nodes"] else Reject("NoGpu")


@pytest.mark.parametrize(
    "hooks",
    [
        {"filter": needs_gpu},
        {"filter": lambda watched: None if any(watched["nodes"].values()) else Reject("NoGpu")},
        {"filter": lambda pod, watched, snapshot: needs_gpu(pod, watched)},
        {"prefilter": lambda watched: (gpu_on_n1(watched),), "filter": lambda state: state[0]},
        {
            "prefilter": lambda watched: len(watched["nodes"]),
            "filter": lambda state: None if state else Reject("NoGpu"),
        },
        {"admit": gpu_on_n1},
    ],
    ids=["filter", "all keys", "not cached", "prefilter", "length", "admit"],
)
def test_hooks_see_a_watched_object_appear_and_disappear(hooks):
    scheduler = scheduler_with(watching(**hooks), nodes=[node("n0")])
    for name in "ab":
        scheduler.run(name)
    assert decision(scheduler, "b").reason == "NoGpu"
    change(scheduler, node("n1", "a100"))
    assert scheduler.pod_of("a") is not None
    assert scheduler.pod_of("b") is not None
    listed(scheduler, node("n0"))
    scheduler.run("c")
    assert decision(scheduler, "c").reason == "NoGpu"


def test_a_scorer_is_asked_again_when_what_it_read_has_changed():
    scorer = replace(watching(score=lambda pod, watched: watched["nodes"][pod.node]), weight=100)
    scheduler = scheduler_with(scorer, nodes=[node("n0", 90), node("n1", 10)])
    scheduler.run("a")
    scheduler.settle()
    change(scheduler, node("n1", 100))
    scheduler.run("b")
    scheduler.settle()
    assert (scheduler.pod_of("a"), scheduler.pod_of("b")) == ("py-0", "py-1")


def test_a_value_that_changes_during_a_plan_is_honoured():
    scheduler = scheduler_with(watching(filter=needs_gpu), nodes=[node("n0", "a100")])
    scheduler.run("r")
    scheduler.observe()
    plan = scheduler.take()
    scheduler.tell(ObjectChanged(NODES, "n0", node("n0")))
    scheduler.work_once()
    scheduler.finish(plan)
    assert decision(scheduler).reason == "NoGpu"


def test_a_hold_follows_the_watched_objects():
    backfill = active_plugin("Backfill", {"afterSeconds": 0})
    scheduler = scheduler_with(watching(filter=needs_gpu), backfill, nodes=[node("n0", "a100")])
    for number in range(2):
        scheduler.run(f"on-{number}", pod=f"py-{number}")
    scheduler.run("large", requests={"runs": 9})
    held = []
    for obj in (node("n1"), node("n0"), node("n1", "a100")):
        change(scheduler, obj)
        held.append([hold.pod.name for hold in scheduler.engine.holds.all()])
    assert held == [["py-0"], [], ["py-1"]]


def test_values_are_frozen_and_true_differs_from_the_number_1():
    seen = []
    plugin = watching(
        prefilter=lambda watched: seen.append(watched["nodes"]["n0"]), admit=lambda: Reject("NoGpu")
    )
    scheduler = scheduler_with(plugin, nodes=[node("n0", {"a": [1]})])
    scheduler.run("r")
    for value in ({"a": [1]}, {"a": [True]}):
        change(scheduler, node("n0", value))
    assert [repr(dict(value)) for value in seen] == ["{'a': [1]}", "{'a': [True]}"]
    assert seen[0] == {"a": [1]}
    assert seen[0] != {"a": [2]}
    assert len({*seen, seen[0]["a"]}) == 2


@pytest.mark.parametrize(
    ("event", "text"),
    [
        (None, "the scheduler's first list of nodes"),
        (
            ObjectsUnavailable(NODES, forbidden=True),
            "the scheduler's permission to list and watch nodes (see `kruntimes config rbac`)",
        ),
        (ObjectsUnavailable(NODES, forbidden=False), "the API server to serve nodes in version v1"),
    ],
)
def test_without_the_objects_a_profile_waits_in_the_tier_error_and_the_others_go_on(event, text):
    blind = Profile(plugins=(*supplied_plugins(), watching(filter=lambda pod, watched: None)))
    scheduler = SteppedScheduler(
        Profiles((blind, Profile(name="js", plugins=supplied_plugins(), runtimes=frozenset({"js"}))))
    )
    scheduler.pod("py-0")
    scheduler.pod("js-0", runtime="js")
    if event is not None:
        listed(scheduler)
        scheduler.tell(event)
    scheduler.run("r")
    scheduler.run("other", runtime="js")
    assert tier_of(decision(scheduler)) is Tier.ERROR
    assert [group.tier for group in scheduler.engine.pending.groups(scheduler.now)] == [Tier.ERROR]
    assert scheduler.status("r")["message"] == f"waiting for {text}, for plugin Gpu"
    assert (scheduler.pod_of("other"), scheduler.engine.watches.unlisted) == ("js-0", [NODES])
    listed(scheduler)
    assert scheduler.pod_of("r") == "py-0"


def test_no_run_is_planned_while_keep_goes_through_the_first_list():
    scheduler = scheduler_with(watching(filter=needs_gpu))
    scheduler.run("r")
    listed(scheduler, *[node(f"n{number}", "a100") for number in reversed(range(1_000))])
    assert (scheduler.pod_of("r"), scheduler.texts("r")) == ("py-0", [])


@pytest.mark.parametrize(
    ("keep", "problem"),
    [
        (lambda: 1 / 0, "ZeroDivisionError"),
        (lambda: {1, 2}, "JSON has no set"),
        (lambda: float("nan"), "return a small JSON value"),
        (lambda: "x" * 70_000, "more than 65,536 characters"),
    ],
)
def test_a_keep_that_fails_is_an_error_only_for_those_who_read_that_key(keep, problem):
    plugin = watching(
        keep=lambda obj: keep() if gpu_of(obj) == "bad" else 1,
        prefilter=lambda labels, watched: watched["nodes"].get(labels["node"]),
    )
    scheduler = scheduler_with(plugin, nodes=[node("n0", "bad"), node("n1")])
    for name in ("n0", "n1"):
        scheduler.run(name, labels={"node": name})
    error = str(decision(scheduler, "n0").error)
    assert "failed in keep: for n0 of the watch nodes" in error
    assert problem in error
    assert scheduler.pod_of("n1") is not None
    change(scheduler, node("n0"))
    scheduler.advance(2)
    assert scheduler.pod_of("n0") is not None


def test_only_the_object_on_which_keep_runs_out_of_time_fails():
    def keep(obj):
        if gpu_of(obj) == "slow":
            raise InterruptedCallError
        return 1

    scheduler = scheduler_with(watching(keep=keep), nodes=[node("a"), node("b", "slow"), node("c")])
    (store,) = scheduler.engine.watches.stores
    assert {key: value == 1 for key, value in store.values.by_key.items()} == {
        "a": True,
        "b": False,
        "c": True,
    }


@pytest.mark.parametrize("changed", [False, True])
def test_keep_is_retried_with_backoff_after_a_timeout(changed):
    calls = []

    def keep(obj):
        calls.append(gpu_of(obj))
        if gpu_of(obj) and len(calls) <= 3:
            raise InterruptedCallError
        return gpu_of(obj)

    scheduler = scheduler_with(watching(keep=keep, filter=needs_gpu), nodes=[node("n1", "a100")])
    scheduler.run("r")
    scheduler.advance(30)
    assert (len(calls), scheduler.pod_of("r")) == (3, None)
    if changed:
        change(scheduler, node("n1"))
    scheduler.advance(600)
    assert (calls[3:], scheduler.pod_of("r")) == (([None], None) if changed else (["a100"], "py-1"))


def test_keep_is_retried_after_another_plugin_of_its_profile_hung():
    scheduler = scheduler_with(watching(filter=needs_gpu), nodes=[])
    scheduler.run("r")
    scheduler.settle()
    scheduler.tell(ObjectChanged(NODES, "n1", node("n1", "a100")))
    work = scheduler.take()
    assert isinstance(work, KeepWork)
    scheduler.engine.finish(
        work, PluginFailure(PluginError("Other", "other 1", "filter", "hangs")), scheduler.now
    )
    assert scheduler.engine.take(scheduler.now) is None
    scheduler.advance(1)
    assert scheduler.pod_of("r") == "py-1"


def test_plugins_share_a_source_but_cannot_change_the_objects_of_each_other():
    spoiler = watching(name="Spoiler", keep=lambda obj: obj.clear())
    scheduler = scheduler_with(spoiler, watching(filter=needs_gpu), nodes=[node("n1", "a100")])
    scheduler.run("r")
    scheduler.settle()
    assert (scheduler.engine.watches.sources, scheduler.pod_of("r")) == ([NODES], "py-1")


def test_a_reload_needs_a_new_list_only_for_another_watch():
    plugin = watching(filter=needs_gpu)
    scheduler = scheduler_with(plugin, nodes=[node("n1", "a100")])
    unlisted = []
    for one in (plugin, watching(filter=needs_gpu)):
        scheduler.engine.reload(profiles_of(*supplied_plugins(), one), scheduler.now)
        unlisted.append(scheduler.engine.watches.unlisted)
    assert unlisted == [[], [NODES]]


def test_a_state_cannot_carry_watched_into_a_later_hook():
    plugin = watching(prefilter=lambda watched: [watched["nodes"]], filter=lambda state: state[0].get("n0"))
    scheduler = scheduler_with(plugin, nodes=[node("n0"), node("n1")])
    scheduler.run("r")
    assert "take it as an argument of this hook" in str(decision(scheduler).error)


@pytest.mark.parametrize(
    ("arguments", "problem"),
    [
        ({"resource": "secrets"}, "Secrets cannot be watched"),
        ({"resource": "Node"}, "write the plural in lower case"),
        ({"resource": "pods/../secrets"}, "is not a resource"),
        ({"resource": "nodes", "version": "apps/v1"}, "is not a version"),
        ({"resource": "pods", "namespace": "a/b"}, "is not the name of a namespace"),
        ({"resource": "nodes", "selector": "a in"}, "no label selector.*a in"),
        ({"resource": "node"}, "no resource 'node': did you mean nodes?"),
        ({"resource": "deployments"}, "with its group"),
        ({"resource": "jobs"}, "no resource 'jobs': write the full plural"),
        ({"resource": "nodes", "version": "v1beta1"}, "only the version v1"),
        ({"resource": "namespaces", "namespace": "ops"}, "are in no namespace"),
        ({"resource": "configmaps", "selector": "metadata.name=switches"}, "metadata.name is a field"),
    ],
)
def test_a_bad_declaration_is_refused(arguments, problem):
    with pytest.raises(ValueError, match=problem):
        Watch(keep=gpu_of, **arguments)
