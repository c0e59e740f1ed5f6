"""A drained Pod keeps its Runs and gets no new ones."""

from __future__ import annotations

from kruntimes_core.model.metadata import UNSCHEDULABLE
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.harness import PODS, Host
from tests.explanation.asking import ask, helps

DRAINED = {UNSCHEDULABLE: "true"}


def test_no_other_annotation_pushes_the_drain_out(host: Host) -> None:
    host.pod(annotations={"a": "x" * 4_090, "b": "x" * 5_000, **DRAINED})
    host.run("r")
    host.settle()
    assert host.status("r")["message"].endswith(": the ready ones are drained")


def test_help_is_a_pod_that_is_not_drained(host: Host) -> None:
    host.pod(runs=2, annotations=DRAINED)
    host.run("old", pod="py-0")
    host.run("r")
    host.settle()
    assert helps(ask(host)) == [
        "the fleet: one more Pod like py-0 starts",
        "an operator: the annotation kruntimes.io/unschedulable is removed from py-0",
    ]


def test_a_run_is_placed_at_once_when_the_drain_ends(host: Host) -> None:
    host.pod(annotations=DRAINED)
    host.run("r")
    host.settle()
    assert host.pod_of("r") is None
    host.server.change(PODS, NAMESPACE, "py-0", {"metadata": {"annotations": {UNSCHEDULABLE: None}}})
    host.settle()
    assert host.pod_of("r") == "py-0"
