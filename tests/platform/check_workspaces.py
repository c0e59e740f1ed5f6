"""With our defaults, a Run that names a workspace runs, as it does with the Go scheduler."""

from realcluster.client import WORKSPACES


def test_a_run_with_a_workspace_succeeds(platform, runtime):
    workspace = {
        "apiVersion": "kruntimes.io/v1alpha1",
        "kind": "PersistentWorkspace",
        "metadata": {"name": "files"},
        "spec": {"runtime": "py", "mode": "RuntimePodLocal"},
    }
    assert platform.cluster.client().create(WORKSPACES, workspace, runtime.namespace).status == 201

    runtime.submit("build", "true", workspace={"name": "files"})

    runtime.ledger.wait_for("build", lambda status: status.get("phase") == "Succeeded", 60)
