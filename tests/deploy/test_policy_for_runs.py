"""The chart's policy for readable Runs covers the served namespaces. tests/e2e has its rules."""

import pytest

from deployment.chart import Release, render
from realcluster.client import RUNS
from realcluster.servers import Cluster
from tests.deploy.admin_kubectl import AdminKubectl
from tests.model.platform_values import TIMEOUT, run_with


def test_a_dry_run_refuses_no_run() -> None:
    assert "readable-runs-policy.yaml" in render().texts
    assert "readable-runs-policy.yaml" not in render({"dryRun": True}).texts


@pytest.mark.xdist_group("cluster")
def test_only_a_served_namespace_refuses_an_unreadable_run(untouched: Cluster, kubectl: str) -> None:
    client = untouched.client()

    def accepts(namespace: str, timeout: str) -> bool:
        run = run_with(TIMEOUT, timeout)
        response = client.request("POST", RUNS.path(namespace), body=run, query={"dryRun": "All"})
        assert response.status == 201 or "the platform cannot read spec.timeout" in response.message
        return response.status == 201

    AdminKubectl(untouched, kubectl).have_namespace("served", restricted=False)
    Release(untouched.kubeconfig, "served").install({"namespaces": ["served"], "guard": {"enabled": False}})
    untouched.server.wait_until(lambda: not accepts("served", "1d"), 60, "the policy in force")

    assert accepts("served", "24h0m0s")
    assert accepts("default", "1d")
