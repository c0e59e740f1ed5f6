"""Deleting an unfinished Run ends neither its process nor its workflow, but cancelling does."""

import fcntl
import json

import pytest

from realcluster.client import RUNS, RUNTIMES, Resource
from realplatform.runtimes import Runtime

WORKFLOW_RUNS = Resource("kruntimes.io", "v1alpha1", "workflowruns")
GAVE_UP = "failed to forget terminal runtime execution"
"""runtimed logs this when it stops waiting for the process of a deleted Run."""


def cancel(platform, runtime, kind, name):
    patch = json.dumps({"spec": {"cancelRequested": True}})
    platform.run("kubectl", "patch", kind, name, "-n", runtime.namespace, "--type=merge", "-p", patch)


def is_locked(path):
    with path.open("a") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
        return False


@pytest.fixture
def single(platform, runtime):
    """A Runtime with one Pod."""
    made = Runtime(platform, runtime.namespace, "single", runtime.ledger)
    made.create(replicas=1)
    yield made
    platform.cluster.client().delete(RUNTIMES, made.name, made.namespace)


@pytest.fixture
def lock(platform, single, tmp_path):
    """Fill the only Pod with the Run `long`, and return a file that is locked while its process lives."""
    path = tmp_path / "lock"
    single.submit("long", f"flock {path} sleep 600", resources={"requests": {"runs": "4"}})
    platform.wait_until(lambda: is_locked(path), "the start of the process")
    return path


def test_a_deleted_run_frees_its_slots_but_its_process_goes_on(platform, single, lock):
    (pod,) = single.pods().values()
    single.submit("next", "true")
    single.ledger.wait_for("next", lambda status: status.get("phase") == "Pending")

    platform.cluster.client().delete(RUNS, "long", single.namespace)

    assert single.outcomes() == {"Succeeded": 1}
    platform.wait_until(lambda: GAVE_UP in platform.kubelet.log(pod, "runtimed"), "the cleanup of runtimed")
    assert is_locked(lock)


def test_a_run_that_is_deleted_once_it_is_cancelled_leaves_no_process(platform, single, lock):
    cancel(platform, single, "run", "long")
    assert single.outcomes() == {"Cancelled": 1}

    platform.cluster.client().delete(RUNS, "long", single.namespace)

    platform.wait_until(lambda: not is_locked(lock), "the end of the process")


def workflow_status(platform, runtime):
    return platform.cluster.client().get(WORKFLOW_RUNS, "flow", runtime.namespace).body.get("status", {})


def wait_for_workflow(platform, runtime, phase):
    platform.wait_until(lambda: workflow_status(platform, runtime).get("phase") == phase, f"phase {phase}")


def start_workflow(platform, runtime, **scripts):
    """Start the WorkflowRun `flow` with a job of one step for each script. Return each job's Run name."""
    jobs = {
        job: {"runs-on": runtime.name, "steps": [{"name": "only", "run": script}]}
        for job, script in scripts.items()
    }
    body = {"apiVersion": "kruntimes.io/v1alpha1", "kind": "WorkflowRun", "metadata": {"name": "flow"}}
    response = platform.cluster.client().create(
        WORKFLOW_RUNS, body | {"spec": {"jobs": jobs}}, runtime.namespace
    )
    assert response.status == 201, response
    runtime.ledger.wait(lambda now: [one.get("phase") for one in now.values()] == ["Running"] * len(jobs))
    wait_for_workflow(platform, runtime, "Running")
    return {
        job: one["steps"][0]["runName"] for job, one in workflow_status(platform, runtime)["jobs"].items()
    }


def test_a_workflow_with_a_deleted_step_stays_running_until_it_is_cancelled(platform, runtime, tmp_path):
    end = tmp_path / "end"
    script = f"until [ -e {end} ]; do sleep 0.5; done"
    runs = start_workflow(platform, runtime, deleted=script, other=script)

    platform.cluster.client().delete(RUNS, runs["deleted"], runtime.namespace)
    # Once the controller has seen the other Run end, it has seen the earlier deletion too.
    end.touch()
    platform.wait_until(
        lambda: workflow_status(platform, runtime)["jobs"]["other"]["phase"] == "Succeeded", "the other job"
    )
    assert runtime.outcomes() == {"Succeeded": 1}
    assert workflow_status(platform, runtime)["phase"] == "Running"

    cancel(platform, runtime, "workflowrun", "flow")
    wait_for_workflow(platform, runtime, "Cancelled")


@pytest.mark.parametrize(("kind", "phase"), [("run", "Failed"), ("workflowrun", "Cancelled")])
def test_cancelling_a_step_or_its_workflow_ends_both(platform, runtime, kind, phase):
    runs = start_workflow(platform, runtime, long="sleep 600")

    cancel(platform, runtime, kind, runs["long"] if kind == "run" else "flow")

    assert runtime.outcomes() == {"Cancelled": 1}
    wait_for_workflow(platform, runtime, phase)
