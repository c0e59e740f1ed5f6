"""The examples for `scale` on a real API server: it accepts them, and their Role is enough for their Jobs."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml

from kruntimes_core.cli import scale
from kruntimes_core.cli.main import main
from kruntimes_core.cluster.scaling import scaler
from kruntimes_core.cluster.scaling.state import DELETION_COST, LOWEST_COST
from kruntimes_core.lab.dev import workload
from realcluster.client import PODS, RUNTIMES, Resource
from realcluster.fixtures import ServiceAccounts
from realcluster.servers import Cluster
from tests.e2e.scaling import READY, replica

EXAMPLES = Path(__file__).parents[2] / "deploy" / "examples"


def test_the_jobs_of_the_timetable_scale_with_the_role(
    cluster: Cluster,
    namespace: str,
    service_account: ServiceAccounts,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    client = cluster.client()
    role = yaml.safe_load((EXAMPLES / "scale-role.yaml").read_text())
    account, binding, up, down = yaml.safe_load_all((EXAMPLES / "scale-timetable.yaml").read_text())
    for obj in (role, account, binding, up, down):
        group, _, version = obj["apiVersion"].rpartition("/")
        path = Resource(group, version, f"{obj['kind'].lower()}s").path(namespace)
        answer = client.request("POST", path, obj, query={"fieldValidation": "Strict"})
        assert answer.status == 201, answer
    assert binding["roleRef"]["name"] == role["metadata"]["name"]

    runtime = workload.runtime("py", 3, {}) | {"metadata": {"name": "py"}}
    assert client.create(RUNTIMES, runtime, namespace).status == 201
    for name in ("py-0", "py-1", "py-2"):
        pod = client.create(PODS, replica(name), namespace).body
        assert client.replace(PODS, pod | {"status": READY}, namespace, "status").status == 200

    def play_the_replica_set(line: str) -> None:
        if line.startswith("waiting for Kubernetes to delete"):
            for pod in client.list(PODS, namespace).body["items"]:
                if pod["metadata"].get("annotations", {}).get(DELETION_COST) == LOWEST_COST:
                    client.delete(PODS, pod["metadata"]["name"], namespace, gracePeriodSeconds=0)

    monkeypatch.setattr(scale, "_say", play_the_replica_set)
    monkeypatch.setattr(scaler, "QUIET_SECONDS", 0)
    monkeypatch.setattr(scaler, "_POLL_SECONDS", 0.01)
    kubeconfig = cluster.kubeconfig_of(service_account(role["rules"]).token, tmp_path)
    for job, replicas in ((down, 2), (up, 8)):
        spec = job["spec"]["jobTemplate"]["spec"]["template"]["spec"]
        assert spec["serviceAccountName"] == binding["subjects"][0]["name"] == account["metadata"]["name"]
        _, *words = spec["containers"][0]["command"]
        assert main([*words, f"--kubeconfig={kubeconfig}", f"--namespace={namespace}", "--timeout=30s"]) == 0
        assert client.get(RUNTIMES, "py", namespace).body["spec"]["replicas"] == replicas
    assert len(client.list(PODS, namespace).body["items"]) == 2
