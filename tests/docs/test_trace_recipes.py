"""Each recipe for a trace is carried out on made-up jobs: four stages that ran in turn on one runner."""

import json
import os
import re
import shlex
import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from kruntimes_core.cli.main import main
from programs import JQ
from tests.docs.pages import blocks_of, page

pytestmark = pytest.mark.slow

STAGES = [(600 * number, 600 * number + 2, 600 * number + 590) for number in range(4)]
"""The second from which each stage could run, its start, and its end. The last one was cancelled."""
DAY = 86_400


def at(seconds, spelling="%Y-%m-%dT%H:%M:%SZ"):
    return (datetime(2026, 1, 31, 10, tzinfo=UTC) + timedelta(seconds=seconds)).strftime(spelling)


def jobs(keys, rows, spelling="%Y-%m-%dT%H:%M:%SZ"):
    """Return the rows as objects of an API. Seconds become timestamps under the keys that end with `_at`."""
    return [
        {"name": 'test (3.12, "linux")'}
        | {
            key: at(value, spelling) if key.endswith("_at") and value is not None else value
            for key, value in zip(keys.split(), row, strict=True)
        }
        for row in rows
    ]


def save(name, *pages):
    Path(name).write_text("".join(map(json.dumps, pages)))


def github():
    rows = [("success", "runner-1", *stage) for stage in STAGES[:2]]
    rows += [("failure", "runner-1", *STAGES[2])]
    # The re-run lists the two passed jobs again. An idle runner takes the third at once.
    rows += [("success", "runner-1", 1800, start, end) for _, start, end in STAGES[:2]]
    rows += [("cancelled", "runner-1", 1800, 1800, 2390), ("cancelled", "", 0, 0, DAY)]
    rows += [("skipped", None, 5, 5, 4), (None, None, 9, 9, None)]
    listed = jobs("conclusion runner_name created_at started_at completed_at", rows)
    save("jobs.json", {"total_count": 9, "jobs": listed[:3]}, {"total_count": 9, "jobs": listed[3:]})


def gitlab():
    rows = [(0, start - ready + 0.123456, start, end) for ready, start, end in STAGES]
    rows += [(0, DAY, None, DAY), (0, None, None, None), (0, 1.5, 9, None)]
    listed = jobs("created_at queued_duration started_at finished_at", rows, "%Y-%m-%dT%H:%M:%S.250+02:00")
    save("jobs.json", listed[:3], listed[3:])


def buildkite():
    rows = [("script", 0, *stage) for stage in STAGES]
    rows += [("script", 0, 0, None, DAY), ("script", 0, None, None, None), ("trigger", 0, 0, 1, DAY)]
    listed = jobs("type created_at runnable_at started_at finished_at", rows, "%Y-%m-%dT%H:%M:%S.874Z")
    save("builds.json", [{"jobs": [*listed[:3], {"type": "waiter"}]}], [{"jobs": listed[3:]}])


def argo():
    def node(kind, start, end):
        return {"name": kind, "type": kind, "startedAt": at(start), "finishedAt": end and at(end)}

    nodes = [node(kind, start, end) for _, start, end in STAGES for kind in ("StepGroup", "Pod")]
    nodes += [node("Steps", 0, 2400), node("Pod", 9, None)]
    save("workflows.json", {"items": [{"status": {"nodes": dict(enumerate(nodes))}}, {"status": {}}, {}]})


def slurm():
    """Write a stand-in for sacct, which prints the columns of its last argument."""
    rows = []
    for number, (ready, start, _) in enumerate(STAGES):
        state = "CANCELLED by 1000" if number == 3 else "COMPLETED"
        rest = [*(at(second).rstrip("Z") for second in (0, ready, start)), state, "00:09:48"]
        rows += [[str(number), *rest], [f"{number}.batch", *rest]]
    rows.append(["4", at(0).rstrip("Z"), "Unknown", "None", "CANCELLED by 1000", "00:00:00"])
    titles = ["JobID", "Submit", "Eligible", "Start", "State", "Elapsed"]
    save("sacct.json", [dict(zip(titles, row, strict=True)) for row in rows])
    program = '($format / ",") as $keys | $keys, (.[] | [.[$keys[]]]) | join("|")'
    Path("sacct").write_text(f"#!/bin/bash\njq -r --arg format \"${{@: -1}}\" '{program}' sacct.json\n")
    Path("sacct").chmod(0o755)


EXPORTS = {
    "GitHub Actions": github,
    "GitLab": gitlab,
    "Buildkite": buildkite,
    "Argo Workflows": argo,
    "Slurm": slurm,
}


@pytest.fixture
def follow(tmp_path, monkeypatch, capsys):
    """Return a function that follows a recipe with some changes, and gives the Runs, Pods and notes."""
    monkeypatch.chdir(tmp_path)
    Path("jq").symlink_to(JQ.need())
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)

    def follow(system, changes=()):
        EXPORTS[system]()
        (block,) = blocks_of(page("docs/reference/traces.md").section(system))
        recipe = block.text
        for old, new in changes:
            assert old in recipe
            recipe = recipe.replace(old, new)
        export, _, simulate = recipe.partition("\nkruntimes ")
        subprocess.run(["/bin/sh", "-ec", export], check=True)
        assert main(shlex.split(f"{simulate} --capacity runs=1 --pods-for waitSeconds.max<=30 -o json")) == 0
        output, notes = capsys.readouterr()
        result = json.loads(output)
        return result["runs"]["placed"], result["podsFor"][0]["pods"], notes

    return follow


@pytest.mark.parametrize("system", EXPORTS)
def test_four_stages_in_turn_need_one_pod(follow, system):
    runs, pods, notes = follow(system)
    assert (runs, pods) == (4, 1)
    assert not re.search("earlier stages|add the column", notes)


@pytest.mark.parametrize(
    ("system", "changes"),
    [
        ("GitLab", [("real_wait=", "arrival="), ("queued_duration", "created_at")]),
        ("Buildkite", [("runnable_at", "created_at")]),
        ("Slurm", [("Eligible", "Submit")]),
    ],
)
def test_using_the_creation_time_as_the_arrival_needs_a_pod_for_each_stage(follow, system, changes):
    assert follow(system, changes)[:2] == (4, 4)


def test_the_other_nodes_of_an_argo_workflow_count_its_work_again(follow):
    assert follow("Argo Workflows", [('select(.type == "Pod")', ".")])[:2] == (9, 3)


def test_without_githubs_runner_a_cancelled_job_that_started_at_once_is_left_out_too(follow):
    runs, pods, notes = follow("GitHub Actions", [('"runner_name", ', "")])
    assert (runs, pods) == (3, 1)
    assert "add the column runner_name" in notes
