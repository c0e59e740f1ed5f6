"""The printed command that removes finalizers leaves a new Run of the same name alone."""

import json
import shlex
import subprocess

import pytest

from kruntimes_core.cli.main import main

RUN = """
apiVersion: kruntimes.io/v1alpha1
kind: Run
metadata: {name: kept, finalizers: [example.com/keep]}
spec: {runtime: py, mode: {task: {}}}
"""


@pytest.mark.parametrize("has_uid", [True, False])
def test_the_command_applies_only_to_the_deleted_run(cluster, kubectl, namespace, tmp_path, capsys, has_uid):
    def enter(line, text=None, code=0):
        words = [kubectl, f"--kubeconfig={cluster.kubeconfig}", "-n", namespace, *shlex.split(line)[1:]]
        done = subprocess.run(words, input=text, capture_output=True, text=True, check=False)
        assert done.returncode == code, done.stderr
        return done.stdout + done.stderr

    enter("kubectl create -f -", RUN)
    enter("kubectl delete run kept --wait=false")
    deleted = json.loads(enter("kubectl get run kept -o json"))
    deleted["status"] = {"phase": "Running", "assignedPod": "py-0"}
    if not has_uid:
        del deleted["metadata"]["uid"]
    dump = tmp_path / "dump.json"
    dump.write_text(json.dumps(deleted))
    main(["plan", "-f", str(dump), "--now=2100-01-01T00:00:00Z", "--explain", "kept", "-o", "json"])
    (answer,) = json.loads(capsys.readouterr().out)["decisions"]
    command = answer["explanation"]["actions"][1]["command"]

    enter(command)
    enter("kubectl create -f -", RUN)  # this would fail if the deleted Run still existed
    assert "immutable" in enter(command, code=1)
    if has_uid:
        enter("kubectl delete run kept --wait=false")
        assert "immutable" in enter(command, code=1)
    assert "example.com/keep" in enter("kubectl get run kept -o jsonpath={.metadata.finalizers}")
