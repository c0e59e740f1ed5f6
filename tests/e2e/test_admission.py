"""On a real API server: webhooks that undo, change or deny a write, and a missing status subresource."""

import json
from pathlib import Path

import pytest

from kruntimes_core.crds import crds
from realcluster.access import RULES, install_crds, make_namespace, make_service_account
from realcluster.client import CRDS, EVENTS, Object
from realcluster.scheduler import HASTY, SchedulerProcess, running_scheduler
from realcluster.servers import Cluster, running_cluster
from realcluster.webhooks import denied, replaced, status_webhook
from realcluster.workload import Workload, placed, workload_in
from tests.e2e.schedulers import Start

CONFIGURATION = f"{HASTY}backoff: {{initialSeconds: 0.2, maxSeconds: 0.5}}\n"
CANNOT_WRITE = "cannot write the status of a run"


def why(scheduler: SchedulerProcess, work: Workload, name: str) -> Object:
    return json.loads(scheduler.get("debug", f"/answer?namespace={work.namespace}&run={name}")[1])


def everywhere(scheduler: SchedulerProcess, work: Workload, name: str, words: str) -> Object:
    """Wait until the log, an Event and `why` have these words about a Run. Returns the answer of `why`."""
    assert words in scheduler.says(CANNOT_WRITE)["why"]

    def notes() -> list[str]:
        events = work.client.list(EVENTS, work.namespace, fieldSelector=f"regarding.name={name}").body[
            "items"
        ]
        return [event["note"] for event in events if event["reason"] == "FailedUpdateStatus"]

    scheduler.wait_until(lambda: any(words in note for note in notes()))
    answers = []
    # For a moment in each backoff the Run is being bound again.
    scheduler.wait_until(
        lambda: answers.append(why(scheduler, work, name)) or answers[-1]["tier"] == "error", 60
    )
    assert words in answers[-1]["summary"]
    return answers[-1]


def test_a_bind_that_a_webhook_undoes_once_is_sent_again(
    cluster: Cluster, work: Workload, start: Start
) -> None:
    undone = []

    def undo_once(new: Object, old: Object) -> Object:
        undone.append(new["status"]["phase"])
        return replaced("/status", old.get("status")) if len(undone) == 1 else {}

    with status_webhook(cluster, work.namespace, "Mutating", undo_once):
        work.pod("py-0", runs=1)
        scheduler = start(configuration=CONFIGURATION)
        work.run("r")
        work.wait_for("r", placed)
    assert undone == ["Scheduled", "Scheduled"]
    assert "mutating admission webhooks" in scheduler.says(CANNOT_WRITE)["why"]
    scheduler.wait_until(lambda: scheduler.metric("requests_total", request="bind", outcome="Applied") == 1)
    assert scheduler.metric("sync_total", result="scheduled") == 1


def test_a_run_that_a_webhook_puts_on_another_pod_counts_there(
    cluster: Cluster, work: Workload, start: Start
) -> None:
    work.pod("py-0", runs=1)
    other = {"assignedPod": "py-1", "assignedPodUID": work.pod("py-1", runs=1)}

    def redirect(new: Object, old: Object) -> Object:
        return replaced("/status", new["status"] | other) if new["metadata"]["name"] == "r1" else {}

    with status_webhook(cluster, work.namespace, "Mutating", redirect):
        scheduler = start(configuration=CONFIGURATION)
        work.run("r1")
        assert "another status.assignedPod" in scheduler.says(CANNOT_WRITE)["why"]
        work.run("r2")
        work.wait_for("r2", placed)
    assert [work.get(name)["status"]["assignedPod"] for name in ("r1", "r2")] == ["py-1", "py-0"]


@pytest.mark.parametrize("code", [403, 404])
def test_the_message_of_a_webhook_denial_reaches_the_operator(
    cluster: Cluster, work: Workload, start: Start, code: int
) -> None:
    frozen = {"r1"}

    def deny(new: Object, old: Object) -> Object:
        return denied("team-a is over budget", code) if new["metadata"]["name"] in frozen else {}

    with status_webhook(cluster, work.namespace, "Validating", deny):
        work.pod("py-0", runs=1)
        scheduler = start(configuration=CONFIGURATION)
        work.run("r1")
        answer = everywhere(scheduler, work, "r1", "denied the request: team-a is over budget")
        assert (answer["history"][0]["outcome"], answer["history"][0]["reason"]) == (
            "Backoff",
            "WriteRefused",
        )
        work.run("r2")
        work.wait_for("r2", placed)
        frozen.clear()
        work.end(["r2"])
        work.wait_for("r1", placed)


@pytest.mark.usefixtures("cluster")
def test_without_the_status_subresource_runs_wait_and_the_cause_is_named(tmp_path: Path) -> None:
    """On a server of its own, because other tests share the CRD."""
    definitions = crds()
    (runs,) = [one for one in definitions if one["spec"]["names"]["kind"] == "Run"]
    subresources = runs["spec"]["versions"][0].pop("subresources")
    with running_cluster(tmp_path) as cluster:
        install_crds(cluster, definitions)
        namespace = make_namespace(cluster.client())
        token = make_service_account(cluster, namespace, RULES, cluster_wide=True).token
        with (
            workload_in(cluster.client(), namespace) as work,
            running_scheduler(cluster, token, tmp_path, configuration=CONFIGURATION) as scheduler,
        ):
            work.pod("py-0")
            work.run("r")
            everywhere(scheduler, work, "r", "has the status subresource")
            mended = [{"op": "add", "path": "/spec/versions/0/subresources", "value": subresources}]
            assert cluster.client().patch(CRDS, runs["metadata"]["name"], mended, kind="json").status == 200
            scheduler.wait_until(lambda: placed(work.get("r").get("status", {})))
