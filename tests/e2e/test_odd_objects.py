"""No unusual object that a real API server stores stops the scheduler or the commands."""

import json
import subprocess

import pytest

from embedded.bodies import pod_body, run_body, workspace_body
from realcluster.client import PODS, RUNS, WORKSPACES
from realcluster.scheduler import COMMAND, STEADY
from realcluster.workload import now_text

TABLE = "application/json;as=Table;g=meta.k8s.io;v=v1"
DEEPEST = 9_998
"""The server's limit of 10,000 levels includes the two around the field."""


def nested(depth, key=b"a"):
    return b'{"%b":' % key * depth + b"{}" + b"}" * depth


class Objects:
    """Writes and reads by table rows, because the tests' own JSON reader would refuse these objects."""

    def __init__(self, client, namespace):
        self.client, self.namespace = client, namespace
        self.made = []

    def request(self, method, resource, *path, **more):
        path, query = resource.path(self.namespace, *path), {"includeObject": "None"}
        answer = self.client.request(method, path, accept=TABLE, query=query, **more)
        assert answer.status in (200, 201), answer.message
        return answer.body

    def create(self, resource, body, odd=b""):
        """odd: the JSON that replaces the text `ODD` in the body."""
        self.request("POST", resource, body=json.dumps(body).encode().replace(b'"ODD"', odd))
        self.made.append((resource, body["metadata"]["name"]))

    def pod(self, name, managed):
        entry = {"manager": "m", "operation": "Update", "apiVersion": "v1", "fieldsType": "FieldsV1"}
        annotations = {"kruntimes.io/capacity.runs": "10"}
        body = pod_body(name, annotations=annotations, managedFields=[entry | {"fieldsV1": "ODD"}])
        self.create(PODS, body, managed)
        kinds = ("Ready", "kruntimes.io/RuntimedReady")
        conditions = [{"type": kind, "status": "True", "lastProbeTime": now_text()} for kind in kinds]
        status = {"status": {"phase": "Running", "conditions": conditions}}
        self.request("PATCH", PODS, name, "status", body=status, content_type="application/merge-patch+json")

    def odd_ones(self, prefix):
        """A Pod, a workspace, and four Runs, the last of which is plain."""
        self.pod(f"{prefix}-pod", nested(300, b"f:a"))
        workspace = workspace_body(f"{prefix}-ws") | {"spec": {"runtime": "py", "extra": "ODD"}}
        self.create(WORKSPACES, workspace, nested(250))
        self.create(RUNS, run_body(f"{prefix}-deep", spec={"extra": "ODD"}), nested(250))
        self.create(
            RUNS, run_body(f"{prefix}-deepest", spec={"extra": "ODD"}), b"[" * DEEPEST + b"]" * DEEPEST
        )
        self.create(RUNS, run_body(f"{prefix}-large", spec={"extra": "ODD"}), b'"%b"' % (b"x" * 1_400_000))
        self.create(RUNS, run_body(f"{prefix}-plain"))

    def phases(self):
        return [row["cells"][1] for row in self.request("GET", RUNS)["rows"]]


@pytest.fixture
def objects(cluster, namespace):
    objects = Objects(cluster.client(), namespace)
    yield objects
    for resource, name in objects.made:  # other tests list all namespaces
        objects.request("DELETE", resource, name, body={"gracePeriodSeconds": 0})


def test_deep_and_large_objects_are_listed_watched_and_placed(cluster, namespace, objects, start, tmp_path):
    config = tmp_path / "steady.yaml"
    config.write_text(STEADY)

    def answer(*command):
        where = [f"--kubeconfig={cluster.kubeconfig}", f"--namespace={namespace}", "--live", "--output=json"]
        done = subprocess.run(
            [COMMAND, *command, *where, f"--config={config}"], capture_output=True, text=True, check=False
        )
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)

    objects.odd_ones("listed")
    assert [one["outcome"] for one in answer("plan")["decisions"]] == ["Scheduled"] * 4
    assert sum(answer("queue")["states"].values()) == 4
    assert answer("why", "listed-deep")["run"] == "listed-deep"
    scheduler = start()
    objects.odd_ones("watched")
    scheduler.wait_until(lambda: objects.phases() == ["Scheduled"] * 8, 60)
    assert [line for line in scheduler.lines if "cannot" in line["message"]] == []
    assert json.loads(scheduler.get("debug", "/cache-comparison")[1])["differing"] == 0
    assert len(json.loads(scheduler.get("debug", "/dump")[1])["items"]) == 12
