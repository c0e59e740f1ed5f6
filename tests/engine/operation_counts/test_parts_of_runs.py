"""A hook that takes `labels` or `request` costs no more calls than the same rule with a `prefilter`."""

from collections import Counter

import pytest
from counting.crowd import Crowd

from kruntimes_core import Reject
from kruntimes_core.testing.plugins import fake_plugin, profiles_of, supplied_plugins

NO = Reject("No")
POOLS = 4


def pool_of(labels):
    return labels.get("pool")


def in_pool(pod, pool):
    return None if pod.labels.get("pool") == pool else NO


def has_seat(usage, pool):
    return NO if usage.of("pool", pool).get("runs", 0) >= 1 else None


# Each rule in the short form, and with a `prefilter` that returns only what the rule needs.
RULES = {
    "filter": (
        {"filter": lambda pod, labels: in_pool(pod, labels.get("pool"))},
        {"prefilter": pool_of, "filter": lambda pod, state: in_pool(pod, state)},
    ),
    "filter of the request": (
        {"filter": lambda pod, request: NO if request["runs"] < 2 else None},
        {
            "prefilter": lambda request: request["runs"],
            "filter": lambda pod, state: NO if state < 2 else None,
        },
    ),
    "score": (
        {"score": lambda pod, labels: 100 * (in_pool(pod, labels.get("pool")) is None)},
        {"prefilter": pool_of, "score": lambda pod, state: 100 * (in_pool(pod, state) is None)},
    ),
    "admit": (
        {"admit": lambda labels, namespace_usage: has_seat(namespace_usage, labels["pool"])},
        {"prefilter": pool_of, "admit": lambda state, namespace_usage: has_seat(namespace_usage, state)},
    ),
}


def play(hooks, runs):
    """Let Runs of several pools wait, each with a label of its own, and end twenty of them.

    Return the order of the placements, the calls of the rule, and the number of classes.
    """
    crowd = Crowd(profiles_of(*supplied_plugins(), fake_plugin("Rule", reasons=["No"], **hooks)))
    for number in range(8):
        crowd.see_pod(f"py-{number}", labels={"pool": str(number % POOLS)})
    names = [f"r-{number:05}" for number in range(runs)]
    for number, name in enumerate(names):
        crowd.observation(name, labels={"pool": str(number % POOLS), "job": name})
    calls = Counter()

    def count(action):
        crowd.count(action)
        calls.update(hook for plugin, hook, _ in crowd.calls if plugin == "Rule")

    count(crowd.list_runs)
    placements = []
    for name in names[:20]:
        placements.append(crowd.placed(name))
        if placements[-1]:
            count(lambda name=name: crowd.end(name))
    return placements, calls, crowd.scheduler.engine.sizes["classes"]


@pytest.mark.parametrize("runs", [60, pytest.param(10_000, marks=pytest.mark.slow)])
@pytest.mark.parametrize("rule", RULES)
def test_the_short_form_decides_alike_with_no_more_calls(rule, runs):
    short, with_prefilter = RULES[rule]
    placements, calls, classes = play(short, runs)
    expected_placements, expected_calls, expected_classes = play(with_prefilter, runs)

    assert placements == expected_placements
    assert 0 < calls.total() <= expected_calls.total()
    assert classes <= expected_classes


def test_what_a_scorer_reads_splits_no_class():
    _, _, classes = play({"score": lambda pod, labels: len(labels["job"])}, runs=60)
    assert classes == 1
