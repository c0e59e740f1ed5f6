"""Each hook that judges a Run can take its parts, and shares results only between Runs that are alike."""

import pytest

from harness import SteppedScheduler
from kruntimes_core import Reject
from kruntimes_core.testing.plugins import fake_plugin, profiles_of, supplied_plugins

NO = Reject("No")
RESULTS = {
    "prefilter": None,
    "admit": None,
    "filter": None,
    "score": 1,
    "normalize": [0, 100],
    "reserve": None,
    "queue_key": 0,
}


def scheduler_with(**hooks):
    return SteppedScheduler(profiles_of(*supplied_plugins(), fake_plugin("Rule", reasons=["No"], **hooks)))


def placements(scheduler):
    scheduler.settle()
    pods = {write.name: write.body["status"].get("assignedPod") for write in scheduler.server.accepted}
    return {name: pod for name, pod in pods.items() if pod}


@pytest.mark.parametrize("hook", RESULTS)
@pytest.mark.parametrize("with_run", [False, True])
def test_a_hook_gets_the_parts_of_its_run(hook, with_run):
    seen = []

    def parts(labels, request, namespace, runtime):
        seen.append((labels["team"], request["runs"], namespace, runtime))
        return RESULTS[hook]

    def parts_and_run(runtime, run, labels, namespace, request):
        assert run.name == "r"
        return parts(labels, request, namespace, runtime)

    other = {"score": lambda pod: len(pod.name)} if hook == "normalize" else {}
    scheduler = scheduler_with(**{hook: parts_and_run if with_run else parts}, **other)
    for name in ("a", "bb"):
        scheduler.pod(name, namespace="shop", runtime="sql")
    scheduler.run("r", namespace="shop", runtime="sql", labels={"team": "x"})

    assert list(placements(scheduler)) == ["r"]
    assert set(seen) == {("x", 1, "shop", "sql")}


def test_a_result_is_not_shared_with_a_run_that_differs_in_a_label_that_is_read_only_later():
    def filter(pod, labels):  # noqa: A001
        needed = pod.labels.get("needs")
        return None if needed in labels else NO

    scheduler = scheduler_with(filter=filter)
    scheduler.pod("first", labels={"needs": "a"}, runs=10)
    scheduler.run("without", labels={"job": "1"})
    scheduler.run("with-b", labels={"job": "2", "b": ""})
    assert placements(scheduler) == {}

    scheduler.pod("second", labels={"needs": "b"}, runs=10)
    scheduler.run("late-without", labels={"job": "3"})
    scheduler.run("late-with-b", labels={"job": "4", "b": ""})
    assert placements(scheduler) == {"with-b": "second", "late-with-b": "second"}


def only_vips(labels, cluster_usage):
    if cluster_usage.of("role", "blocker").get("runs", 0):
        return NO
    return None if "vip" in labels else NO


@pytest.mark.parametrize(
    "admit", [only_vips, lambda run, cluster_usage: only_vips(run.labels, cluster_usage)]
)
def test_a_class_splits_when_admit_begins_to_read_a_label(admit):
    scheduler = scheduler_with(admit=admit)
    scheduler.pod("p", runs=10)
    scheduler.run("blocker", labels={"role": "blocker", "vip": ""})
    scheduler.settle()
    for number in range(6):
        scheduler.run(f"plain-{number}")
    scheduler.run("vip", labels={"vip": ""})
    assert list(placements(scheduler)) == ["blocker"]

    scheduler.end("blocker")
    assert list(placements(scheduler)) == ["blocker", "vip"]


def test_a_run_whose_label_changes_is_judged_again():
    scheduler = scheduler_with(filter=lambda pod, labels: None if "ok" in labels else NO)
    scheduler.pod("p")
    scheduler.run("r")
    assert placements(scheduler) == {}

    scheduler.run("r", labels={"ok": ""})
    assert placements(scheduler) == {"r": "p"}
