"""Without the scheduler, the commands find a paused Pod in the Runs that have failed on it."""

import json
import os
from datetime import UTC, datetime

import pytest

from embedded.api import ResourceClient
from embedded.bodies import pod_body, run_body
from kruntimes_core.cli.main import main
from kruntimes_core.framework.runtime.waiting_message import PAUSED_COMPLETION, waiting_text
from kruntimes_core.model.status_patches import condition
from kruntimes_core.model.times import format_time
from kruntimes_core.testing import pod_object
from tests.cli.workstation import here

__all__ = ["here"]
PAUSED = "py-0 is paused, because 17 of its last 17 Runs failed"


def replace_command():
    where = f"-n team-a --kubeconfig={os.environ['KUBECONFIG']} --context=c"
    return f"kruntimes drain --pod py-0 {where} -- kubectl delete pod py-0 {where}"


@pytest.fixture
def command(here, capsys):
    """Runs a command on two idle Pods, of which py-0 has just failed 17 Runs."""
    now = datetime.now(UTC)
    here.runtime_pod()
    here.create("pods", "team-a", pod_body("py-1"))
    ResourceClient(here.api, "pods").merge("py-1", {"status": pod_object(probed_at=now)["status"]}, "status")
    times = {"startTime": format_time(now), "completionTime": format_time(now)}
    lost = condition("Completed", "False", "ExecutionLost", "runtime execution not found", now)
    for number in range(17):
        here.create("runs", "team-a", run_body(f"old-{number}"))
        status = {"phase": "Failed", "assignedPod": "py-0", "conditions": [lost], **times}
        ResourceClient(here.api, "runs").merge(f"old-{number}", {"status": status}, "status")

    def printed(*arguments):
        main([*arguments, "--context=c"])
        return capsys.readouterr()

    return printed


@pytest.mark.parametrize("name", ["queue", "plan"])
def test_the_paused_pod_is_shown_although_no_run_waits(command, name):
    printed = command(name, "--live")
    assert f"py: {PAUSED}" in printed.out
    assert f"replace the paused Pod: {replace_command()}" in printed.err
    (paused,) = json.loads(command(name, "--live", "-o", "json").out)["pausedPods"]
    assert (paused["pod"], paused["failures"]) == ("py-0", 17)


def test_why_falls_back_to_a_plan_that_knows_the_pause(command):
    shown = command("why", "old-3").out
    assert PAUSED in shown
    assert replace_command() in shown


def test_why_says_why_a_pod_that_passes_every_filter_is_rejected(here, command):
    for number in range(6):
        here.create("runs", "team-a", run_body(f"new-{number}"))
    shown = command("why", "new-5", "--live", "--pod", "py-0").out
    assert "py-0 is rejected because it is paused (17 of its last 17 Runs failed):" in shown


def test_a_plan_explains_each_decision_with_the_pause(here, command):
    for number in range(6):
        here.create("runs", "team-a", run_body(f"new-{number}"))
    decisions = json.loads(command("plan", "--live", "--explain", "-o", "json").out)["decisions"]
    assert "py-0" not in [decision["pod"] for decision in decisions]
    assert decisions[-1]["reason"] == "PodPaused"
    assert [candidate["reason"] for candidate in decisions[-1]["candidates"]] == [
        "PodPaused",
        "InsufficientCapacity",
    ]


def test_the_last_word_tells_of_a_pause_whose_failed_runs_are_deleted(here, capsys):
    here.runtime_pod()
    here.create("runs", "team-a", run_body("r"))
    status = {"phase": "Pending", "message": waiting_text(PAUSED_COMPLETION, "py")}
    ResourceClient(here.api, "runs").merge("r", {"status": status}, "status")
    assert main(["why", "r", "--live", "-o", "json"]) == 1
    answer = json.loads(capsys.readouterr().out)
    assert answer["reason"] == "PodPaused"
    assert "replace the Pod that fails its Runs" in answer["explanation"]["actions"][0]["text"]
