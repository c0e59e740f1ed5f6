"""The plan of the dump that `busy_cluster.py` builds, with each placement derived step by step.

A load is (usage + request) / capacity. The Pod whose highest load is lowest wins, and then the lowest sum.
"""

import json
from pathlib import Path
from typing import Any

import pytest

from kruntimes_core.cli.main import main
from kruntimes_core.model.yaml_files import load_documents
from tests.planner.busy_cluster import NAMESPACES, PENDING, write_dump

# A ruby Pod has 10 cpu and 5 slots, and "a (2, 3)" means that ruby-a uses 2 cpu and 3 slots.
# At the start they are a (0, 1), b (7, 2) and c (0, 0), and ruby-d is not Ready.
PLACED = {
    # Only a and b have an active cart Run. Their highest loads are 0.4 and 0.9. Now a (2, 2).
    "with-cart": "ruby-a",
    # Only c has no active cart Run. Now c (1, 2).
    "not-cart-1": "ruby-c",
    "not-cart-2": "ruby-c",
    # The first of its crew may go anywhere. The highest load is 0.7 on b and 0.6 on a and c,
    # where the sums are 0.8 and 0.7. Now c (1, 3).
    "crew-1": "ruby-c",
    # It follows the first, although a is less loaded. Now c (4, 4).
    "crew-2": "ruby-c",
    # The preferences weigh 50, 70 and 0, and score 71, 100 and 0. The highest loads are 0.6, 0.7 and 1,
    # and score 100, 50 and 0. So a wins with 171 against 150. Now a (2, 3).
    "mail": "ruby-a",
    # It must avoid a. It prefers b, which is also less loaded than c (0.7 against 1). Now b (7, 3).
    "not-mail": "ruby-b",
    # With 3 cpu, the highest load is 0.8 on a and 1 on the others. Now a (5, 4).
    "batch-1": "ruby-a",
    # 4 cpu do not fit on b. The sums are 1.9 on a and 1.8 on c. Now c is full.
    "batch-2": "ruby-c",
    # Without cpu, the highest load is 1 on a and 0.8 on b. Now b (7, 4).
    "batch-3": "ruby-b",
    # With 3 cpu, the sums are 1.8 on a and 2 on b. Now a is full.
    "batch-5": "ruby-a",
    # It takes exactly the last slot and the last cpu of b.
    "batch-6": "ruby-b",
    # One of the two slots of shell-a is in use. The empty Pod wins, then the name decides, then one is left.
    "script-1": "shell-b",
    "script-2": "shell-a",
    "script-3": "shell-b",
    # It prefers the forest on render-b, but render-a is less loaded (3/6 against 6/6). The name decides.
    "frame-1": "render-a",
    # It prefers to avoid frame-1. Both Pods would use all gpus and two slots, but render-a would use
    # less memory (30/48 against 42/48). Each Pod has 100 points again, so the name decides.
    "frame-2": "render-a",
}
WAITING = {
    # It must be beside a Run that never comes.
    "lonely": "AffinityNotSatisfied",
    # No ruby Pod advertises a gpu.
    "needs-gpu": "PodTooSmall",
    "stray": "NoRuntimePods",
    # It needs 5 gpus, and 3 are free.
    "frame-3": "InsufficientCapacity",
    # It needs 6 cpu when a has 5 free and b has 3, so smaller Runs pass it.
    "batch-4": "InsufficientCapacity",
    # All slots are in use.
    **dict.fromkeys(["script-4", "batch-7", "batch-8"], "InsufficientCapacity"),
}


@pytest.fixture(scope="module")
def dump(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return write_dump(tmp_path_factory.mktemp("busy"))


@pytest.fixture
def document(dump: Path, capsysbinary: pytest.CaptureFixture[bytes]) -> dict[str, Any]:
    assert main(["plan", "-f", str(dump), "--explain", "-o", "json"]) == 1
    planned: dict[str, Any] = json.loads(capsysbinary.readouterr().out)
    return planned


def decided(document: dict[str, Any], namespace: str) -> dict[str, dict[str, Any]]:
    """The decisions of a namespace by the name of the Run, in their order."""
    return {made["run"]: made for made in document["decisions"] if made["namespace"] == namespace}


def test_the_plan_reports_its_time_and_plugins(document: dict[str, Any]) -> None:
    assert document["apiVersion"] == "kruntimes.io/plan/v1"
    assert document["now"] == "2026-03-09T14:20:17Z"
    assert [plugin["name"] for plugin in document["plugins"]] == [
        "RuntimePodAvailability",
        "RunAffinity",
        "WorkspacePlacement",
        "PreferredRunAffinity",
        "LeastLoaded",
    ]


@pytest.mark.heavy
@pytest.mark.parametrize("namespace", NAMESPACES)
def test_every_run_gets_the_expected_pod_or_reason(document: dict[str, Any], namespace: str) -> None:
    made = decided(document, namespace)
    scheduled = {run: one["pod"] for run, one in made.items() if one["outcome"] == "Scheduled"}
    assert scheduled == PLACED
    waiting = {run: one["reason"] for run, one in made.items() if one["outcome"] == "Waiting"}
    assert waiting == WAITING
    assert [run for run, one in made.items() if one["outcome"] == "Cancelled"] == ["withdrawn"]
    assert [run for run, one in made.items() if one["never"]] == ["needs-gpu"]


@pytest.mark.heavy
@pytest.mark.parametrize("namespace", NAMESPACES)
def test_runs_are_decided_in_the_order_of_arrival(document: dict[str, Any], namespace: str) -> None:
    # A waiting Run that is woken would stand where it was decided last, but nothing wakes one here.
    assert list(decided(document, namespace)) == list(PENDING)


@pytest.mark.heavy
@pytest.mark.parametrize("namespace", NAMESPACES)
def test_the_scores_match_the_derived_values(document: dict[str, Any], namespace: str) -> None:
    made = decided(document, namespace)

    def normalized(run: str) -> dict[str, list[int]]:
        return {
            one["pod"]: [score["normalized"] for score in one["scores"].values()]
            for one in made[run]["candidates"]
            if one["scores"]
        }

    assert normalized("crew-1") == {"ruby-a": [0, 50], "ruby-b": [0, 0], "ruby-c": [0, 100]}
    assert normalized("mail") == {"ruby-a": [71, 100], "ruby-b": [100, 50], "ruby-c": [0, 0]}
    assert normalized("not-mail") == {"ruby-b": [100, 100], "ruby-c": [0, 0]}
    assert normalized("batch-2") == {"ruby-a": [0, 0], "ruby-c": [0, 100]}
    assert normalized("script-2") == {"shell-a": [0, 100], "shell-b": [0, 100]}
    assert normalized("frame-1") == {"render-a": [0, 100], "render-b": [100, 0]}
    assert normalized("frame-2") == {"render-a": [0, 100], "render-b": [100, 0]}


def test_a_candidate_that_is_not_ready_says_so(document: dict[str, Any]) -> None:
    candidates = {one["pod"]: one for one in decided(document, "shop")["with-cart"]["candidates"]}
    unready = candidates["ruby-d"]
    assert unready["verdict"] == "rejected"
    assert (unready["plugin"], unready["reason"]) == ("RuntimePodAvailability", "PodNotReady")


def test_waiting_messages_are_bounded_and_the_same_for_equal_reasons(document: dict[str, Any]) -> None:
    texts = {(one["runtime"], one["message"]) for one in document["decisions"] if one["outcome"] == "Waiting"}
    assert texts == {
        (runtime, f'waiting for available runtime pods for runtime "{runtime}"{ending}')
        for runtime, ending in (
            ("ruby", ""),
            ("ruby", ": larger than any of them"),
            ("render", ""),
            ("shell", ""),
            ("cobol", ": there are none"),
        )
    } | {("ruby", "waiting for a runtime pod that satisfies required run affinity")}


@pytest.mark.slow
def test_the_order_of_the_input_does_not_matter(
    dump: Path, document: dict[str, Any], tmp_path: Path, capsysbinary: pytest.CaptureFixture[bytes]
) -> None:
    documents = list(load_documents(dump.read_bytes(), dump.name))
    items = [item for _, content in documents for item in content["items"]]  # type: ignore[index]
    backwards = tmp_path / "backwards.json"
    backwards.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items[::-1]}))
    main(["plan", "-f", str(backwards), "--explain", "-o", "json"])
    assert json.loads(capsysbinary.readouterr().out) == document
