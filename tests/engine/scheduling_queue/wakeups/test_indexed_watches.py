"""A watch with an index places as a loop over all values does, but a change concerns only two rows."""

from functools import reduce
from random import Random

import pytest

from harness import SteppedScheduler
from kruntimes_core import Nomination, Reject, Watch
from kruntimes_core.engine.events import ObjectChanged, ObjectsListed, ObjectsUnavailable, ValuesGiven
from kruntimes_core.model.kept_values import frozen_value
from kruntimes_core.testing.plugins import fake_plugin, profiles_of, supplied_plugins
from tests.engine.scheduling_queue.wakeups.watched_nodes import NODES, gpu_of, listed, node, scheduler_with

NO = Reject("No")
GPUS = ["n0", "n1", ""]
"""Also the names of the Pods' Nodes, and of the tenants, so that each hook has a string to look up."""


def keep(obj):
    if gpu_of(obj) == "bad":
        raise ValueError("a bad label")
    return None if gpu_of(obj) is None else {"gpu": gpu_of(obj), **obj["status"]}


def plugin_with(index="gpu", **hooks):
    return fake_plugin(reasons=["No"], watches={"nodes": Watch("nodes", keep=keep, index=index)}, **hooks)


def reader(hook, index):
    """A plugin that decides in this hook by one row. Without an index, it finds the row by a loop."""

    def number(gpu, watched):
        nodes = watched["nodes"]
        row = nodes.get(gpu, ()) if index else [one for one in nodes.values() if one["gpu"] == gpu]
        return row[0]["load"] + 2 * row[-1]["load"] + len(row) if row else 1

    def verdict(gpu, watched):
        return None if number(gpu, watched) % 3 else NO

    def hold(run, hold, candidates, watched):
        free = [one.pod for one in ([hold] if hold else []) + list(candidates)]
        return Nomination(next((pod.name for pod in free if number(pod.node, watched) % 2), None))

    hooks = {
        "prefilter": {
            "prefilter": lambda labels, watched: (verdict(labels["gpu"], watched),),
            "filter": lambda state: state[0],
        },
        "admit": {
            "prefilter": lambda labels: labels["gpu"],
            "admit": lambda state, watched: verdict(state, watched),
        },
        "filter": {"filter": lambda pod, watched: verdict(pod.node, watched)},
        "score": {"score": lambda pod, watched: 10 * number(pod.node, watched), "weight": 9},
        "postfilter": {"postfilter": hold},
        "queue_key": {"queue_key": lambda run, watched: number(run.labels["gpu"], watched)},
        "group_key": {"group_key": lambda group, watched: number(group, watched), "group_label": "gpu"},
        "group_cost": {
            "group_cost": lambda group, watched: number(group, watched) ** 3,
            "group_label": "gpu",
        },
    }
    return plugin_with(index, **hooks[hook])


def history(seed, hook, index):
    """Yield the Pod of each Run and the held Pods after each step. Both sides draw the same steps."""
    draw, plugin, nodes, runs, ended = Random(seed), reader(hook, index), {}, [], set()
    scheduler = SteppedScheduler(profiles_of(*supplied_plugins(), plugin))
    for number in range(2):
        scheduler.pod(f"py-{number}", runs=2, node=f"n{number}")
    listed(scheduler)
    for step in range(70):
        (what,) = draw.choices(["run", "end", "change", "relist", "lose", "reload"], [8, 6, 10, 3, 0.5, 0.5])
        if what == "run":
            runs.append(f"r{step}")
            scheduler.run(
                runs[-1], labels={"gpu": draw.choice(GPUS)}, requests={"runs": draw.choice([1, 1, 2])}
            )
        elif what == "end":
            for name in [name for name in runs if scheduler.pod_of(name) and name not in ended][:1]:
                ended.add(name)
                scheduler.end(name)
        elif what == "lose":
            scheduler.tell(ObjectsUnavailable(NODES, True))
        elif what == "reload":
            plugin = draw.choice([plugin, reader(hook, index)])
            scheduler.engine.reload(profiles_of(*supplied_plugins(), plugin), scheduler.now)
        else:
            name, gpu = draw.choice("abcd"), draw.choice([*GPUS, None] * 6 + ["bad"])
            nodes[name] = node(name, gpu, load=draw.randrange(2))
            if draw.random() < 0.2:
                del nodes[name]
            changed = ObjectChanged(NODES, name, nodes.get(name))
            scheduler.tell(changed if what == "change" else ObjectsListed(NODES, dict(nodes)))
        scheduler.settle()
        scheduler.advance(1)
        yield (
            [scheduler.pod_of(name) for name in runs],
            [one.pod.name for one in scheduler.engine.holds.all()],
        )
    assert scheduler.engine.counters.rescues == 0


@pytest.mark.heavy
@pytest.mark.parametrize(
    "hook", ["prefilter", "admit", "filter", "score", "postfilter", "queue_key", "group_key", "group_cost"]
)
@pytest.mark.parametrize(
    "seeds", [range(2), pytest.param(range(2, 12), marks=pytest.mark.slow)], ids=["few", "many"]
)
def test_generated_histories_place_the_same_with_an_index_as_with_a_loop(hook, seeds):
    for seed in seeds:
        assert list(history(seed, hook, "gpu")) == list(history(seed, hook, None)), seed


def change(scheduler, name, obj):
    scheduler.tell(ObjectChanged(NODES, name, obj))
    scheduler.settle()


def seen_by_a_hook(read, nodes, index="gpu"):
    seen = []
    scheduler = scheduler_with(
        plugin_with(index, prefilter=lambda watched: seen.append(read(watched["nodes"]))), nodes=nodes
    )
    scheduler.run("r")
    scheduler.settle()
    return seen[0]


def test_a_row_is_a_tuple_in_the_order_of_the_keys_of_its_objects():
    nodes = [node("c", "x", n=3), node("a", "x", n=1), node("d"), node("b", "w", n=2)]
    x, w = ({"gpu": "x", "n": 1}, {"gpu": "x", "n": 3}), ({"gpu": "w", "n": 2},)
    assert seen_by_a_hook(lambda rows: (rows["x"], rows.get("a", ()), rows.get(None)), nodes) == (x, (), None)
    assert seen_by_a_hook(lambda rows: ("w" in rows, "a" in rows, len(rows)), nodes) == (True, False, 2)
    assert seen_by_a_hook(lambda rows: list(rows.items()), nodes) == [("w", w), ("x", x)]
    assert seen_by_a_hook(lambda rows: list(rows.values()), nodes) == [w, x]


def test_an_object_that_moves_wakes_only_the_readers_of_its_old_and_its_new_row():
    asked = []
    plugin = plugin_with(
        prefilter=lambda labels, watched: asked.append(labels["gpu"]) or watched["nodes"].get(labels["gpu"]),
        admit=lambda: NO,
    )
    scheduler = scheduler_with(plugin, nodes=[node("n", "a"), node("other", "c")])
    for gpu in "abcd":
        scheduler.run(gpu, labels={"gpu": gpu})
    scheduler.settle()
    asked.clear()
    change(scheduler, "n", node("n", "b"))
    assert sorted(asked) == ["a", "b"]
    assert list(scheduler.engine.watches.stores[0].values.rows) == ["b", "c"]


def test_a_change_asks_a_filter_again_only_for_the_pods_that_read_its_row():
    asked = []

    def needs_two(pod, watched):
        asked.append(pod.name)
        return None if len(watched["nodes"].get(pod.node, ())) == 2 else NO

    scheduler = scheduler_with(plugin_with(filter=needs_two), nodes=[])
    scheduler.run("r")
    scheduler.settle()
    asked.clear()
    plans = scheduler.cycles
    change(scheduler, "a", node("a", "elsewhere"))
    assert (scheduler.cycles, asked) == (plans, [])
    change(scheduler, "a", node("a", "n1"))
    assert (scheduler.cycles, asked) == (plans + 1, ["py-1"])


@pytest.mark.parametrize(
    ("gpu", "problem"),
    [
        ("bad", "ValueError: a bad label"),
        (7, "return None, or a dict with a string under the index 'gpu'"),
        (["x" * 60], "xxx...; return None"),
    ],
)
@pytest.mark.parametrize("read", [len, list, lambda rows: rows.get("a")], ids=["len", "list", "get"])
def test_an_object_that_cannot_be_indexed_fails_every_read_until_it_is_gone(gpu, problem, read):
    """It may belong to any row, and a filter that missed it could let a Run through."""
    scheduler = scheduler_with(plugin_with(prefilter=lambda watched: read(watched["nodes"])), nodes=[])
    scheduler.run("cached")
    scheduler.settle()
    change(scheduler, "n", node("n", gpu))
    scheduler.run("r")
    scheduler.settle()
    error = str(scheduler.engine.find("team-a", "r").decision.error)
    assert "for n of the watch nodes" in error
    assert problem in error
    change(scheduler, "n", None)
    scheduler.advance(2)
    assert scheduler.pod_of("r") is not None


def test_the_error_reports_a_dumped_value_that_lacks_the_index_field():
    plugin = plugin_with(prefilter=lambda watched: watched["nodes"].get("a"))
    scheduler = scheduler_with(plugin)
    profile = scheduler.engine.profiles.all[0].name
    scheduler.tell(ValuesGiven(profile, plugin.name, "nodes", {"n": frozen_value(["a", 1])}))
    scheduler.run("r")
    scheduler.settle()
    error = str(scheduler.engine.find("team-a", "r").decision.error)
    assert "returned ['a', 1]; return None, or a dict" in error


def nested(depth):
    return reduce(lambda inner, _: [inner], range(depth), [])


UNFIT = {"large": lambda: "x" * 70_000, "a set": lambda: {1}, "deep": lambda: nested(30_000)}


def with_unfit_value(kind, read=lambda rows, gpu: rows.get(gpu)):
    """A scheduler whose `keep` returns a value that cannot be stored for a Node with a load."""

    def keep_more(obj):
        return {"gpu": gpu_of(obj), "more": obj["status"].get("load") and UNFIT[kind]()}

    plugin = fake_plugin(
        watches={"nodes": Watch("nodes", keep=keep_more, index="gpu")},
        prefilter=lambda labels, watched: read(watched["nodes"], labels["gpu"]),
    )
    return scheduler_with(plugin, nodes=[node("m", "a"), node("n", "a", load=1), node("o", "b")])


def error_for(scheduler, name, gpu):
    scheduler.run(name, labels={"gpu": gpu})
    scheduler.settle()
    return None if scheduler.pod_of(name) else scheduler.engine.find("team-a", name).decision.error


@pytest.mark.parametrize("kind", UNFIT)
def test_a_value_that_cannot_be_stored_fails_only_the_row_that_it_is_in(kind):
    scheduler = with_unfit_value(kind)
    assert "for n of the watch nodes" in str(error_for(scheduler, "own", "a"))
    assert error_for(scheduler, "other", "b") is None
    change(scheduler, "n", node("n", "b", load=1))
    assert "for n of the watch nodes" in str(error_for(scheduler, "cached", "b"))
    scheduler.advance(2)
    assert scheduler.pod_of("own") is not None
    change(scheduler, "n", node("n", "b"))
    scheduler.advance(4)
    assert scheduler.pod_of("cached") is not None
    assert scheduler.engine.watches.stores[0].values.failures_in_rows == 0


def test_a_loop_over_all_rows_fails_at_a_value_that_cannot_be_stored():
    scheduler = with_unfit_value("large", lambda rows, _: tuple(rows.values()))
    assert "more than 65,536 characters" in str(error_for(scheduler, "r", "b"))
