"""A drained Pod keeps its Runs and gets no new ones."""

from harness import SteppedScheduler
from kruntimes_core.model.metadata import UNSCHEDULABLE
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.harness import PODS
from tests.explanation.asking import ask, helps

DRAINED = {UNSCHEDULABLE: "true"}


def test_the_drain_annotation_is_seen_beside_very_large_annotations(scheduler: SteppedScheduler) -> None:
    scheduler.pod(annotations={"a": "x" * 4_090, "b": "x" * 5_000, **DRAINED})
    scheduler.run("r")
    scheduler.settle()
    assert scheduler.status("r")["message"].endswith(": the ready ones are drained")


def test_why_advises_a_new_pod_or_ending_the_drain(scheduler: SteppedScheduler) -> None:
    scheduler.pod(runs=2, annotations=DRAINED)
    scheduler.run("old", pod="py-0")
    scheduler.run("r")
    scheduler.settle()
    assert helps(ask(scheduler)) == [
        "the fleet: one more Pod like py-0 starts",
        "an operator: the annotation kruntimes.io/unschedulable is removed from py-0",
    ]


def test_a_run_is_placed_at_once_when_the_drain_ends(scheduler: SteppedScheduler) -> None:
    scheduler.pod(annotations=DRAINED)
    scheduler.run("r")
    scheduler.settle()
    assert scheduler.pod_of("r") is None
    scheduler.server.change(PODS, NAMESPACE, "py-0", {"metadata": {"annotations": {UNSCHEDULABLE: None}}})
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"


def test_the_size_of_a_drained_pod_does_not_count_beside_other_pods(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0", capacity={"cpu": 8}, annotations=DRAINED)
    scheduler.run("r", requests={"cpu": 4})
    scheduler.settle()
    assert ask(scheduler)["tier"] == scheduler.engine.pending.groups(scheduler.now)[0].tier == "now"
    scheduler.pod("py-1", capacity={"cpu": 2})
    scheduler.settle()
    assert ask(scheduler)["tier"] == scheduler.engine.pending.groups(scheduler.now)[0].tier == "never"
    assert helps(ask(scheduler)) == [
        "change the Run: it requests cpu=2 instead of 4",
        "the fleet: one more Pod like py-1 starts with cpu=4",
        "an operator: the annotation kruntimes.io/unschedulable is removed from py-0",
    ]


def test_missing_pods_are_counted_as_copies_of_a_pod_that_is_not_drained(scheduler: SteppedScheduler) -> None:
    for name in ("py-0", "py-1"):
        scheduler.pod(name, runs=1, annotations=DRAINED)
    scheduler.pod("py-2", runs=2)
    for name in ("a", "b", "c", "d", "e", "r"):
        scheduler.run(name)
    scheduler.settle()
    assert ask(scheduler)["missingPods"]["text"] == "2 more Pods like py-2 would start 4 waiting Runs"
