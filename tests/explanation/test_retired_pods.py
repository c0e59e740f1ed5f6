"""An explanation says that the guard will delete a retired Pod, and sends no new work there."""

import json

import pytest

from kruntimes_core.model.metadata import DRAIN_MARK, RETIRED, UNSCHEDULABLE
from tests.engine.retired_pods import BY_THE_GUARD, IN_WORKSPACE, SANDBOX, SENTENCE, near
from tests.explanation.asking import SCALE_CAUTIONS, ask, helps

NEW_POD = "the fleet: one more Pod like py-0 starts"


def asked(scheduler, **run):
    scheduler.run("r", **run)
    scheduler.settle()
    return ask(scheduler)


@pytest.mark.parametrize("mark", [{}, {DRAIN_MARK: "{}"}])
def test_the_help_is_a_new_pod_and_never_to_reopen_the_retired_one(scheduler, mark):
    scheduler.pod(runs=2, labels={RETIRED: "true"}, annotations={UNSCHEDULABLE: "true", **mark})
    scheduler.run("old", pod="py-0")
    answer = asked(scheduler)
    assert SENTENCE in answer["explanation"]["sentences"]
    assert helps(answer) == [NEW_POD]
    assert "annotat" not in json.dumps(answer)
    assert "--undo" not in json.dumps(answer)


def test_several_retired_pods_share_a_sentence_which_leaves_out_deleted_ones(scheduler):
    for name in ("py-0", "py-1"):
        scheduler.pod(name, **BY_THE_GUARD)
    scheduler.pod("py-2", metadata={"deletionTimestamp": "2026-01-01T00:00:00Z"}, **BY_THE_GUARD)
    sentence = "The guard has retired the Pods py-0 and py-1, and will delete each when its Runs have ended."
    assert sentence in asked(scheduler)["explanation"]["sentences"]


@pytest.mark.parametrize("tie", [near(SANDBOX), IN_WORKSPACE])
def test_no_target_and_no_workspace_is_sent_to_a_retired_pod(scheduler, tie):
    scheduler.pod(runs=4, **BY_THE_GUARD)
    scheduler.run("old", pod="py-0")
    suggestions = asked(scheduler, **tie)["help"]["suggestions"]
    assert suggestions
    assert "py-0" not in [one["pod"] for one in suggestions]


@pytest.mark.parametrize("tie", [near(SANDBOX), IN_WORKSPACE])
def test_a_tied_run_on_a_full_retired_pod_is_told_to_wait_for_its_turn(scheduler, tie):
    scheduler.pod(runs=2, **BY_THE_GUARD)
    scheduler.workspace()
    scheduler.run("a-sandbox", labels=SANDBOX, pod="py-0")
    scheduler.run("call", pod="py-0")
    scheduler.run("earlier", **tie)
    answer = asked(scheduler, **tie)
    waiting = answer["help"]["suggestions"][0]
    assert (answer["reason"], waiting["jobs"], waiting["pod"]) == ("InsufficientCapacity", ["wait"], "py-0")
    assert answer["explanation"]["actions"][0]["text"].startswith("Wait")


def test_undo_leaves_out_the_pods_that_are_retired_or_being_deleted(scheduler):
    marks = {UNSCHEDULABLE: "true", DRAIN_MARK: "{}"}
    scheduler.pod("py-0", labels={RETIRED: "true"}, annotations=marks)
    scheduler.pod("py-1", metadata={"deletionTimestamp": "2036-01-01T00:00:00Z"}, annotations=marks)
    for name in ("py-2", "py-3"):
        scheduler.pod(name, annotations=marks)
    commands = [one["command"] for one in asked(scheduler)["explanation"]["actions"] if one["command"]]
    assert commands == ["kruntimes drain --pod=py-2 --pod=py-3 --undo -n team-a"]


def test_a_tied_run_learns_of_the_functions_that_fill_the_retired_pod(scheduler):
    scheduler.pod(runs=2, **BY_THE_GUARD)
    for name in ("f", "g"):
        scheduler.run(name, labels=SANDBOX, pod="py-0", spec={"mode": {"function": {"handler": "a.b"}}})
    assert "behind the functions f and g" in asked(scheduler, **near(SANDBOX))["summary"]


def test_a_pod_is_added_if_the_successor_of_a_retired_pod_is_full(scheduler):
    scheduler.pod("py-0", runs=1, **BY_THE_GUARD)
    scheduler.pod("py-1", runs=1)
    for pod in ("py-0", "py-1"):
        scheduler.run(f"on-{pod}", pod=pod)
    asked(scheduler)
    scheduler.advance(90)
    assert ask(scheduler)["explanation"]["actions"][1] == {
        "text": f"Or add 1 Pod, so that it need not wait. {SCALE_CAUTIONS}",
        "command": "kruntimes scale py --add 1 -n team-a",
    }
