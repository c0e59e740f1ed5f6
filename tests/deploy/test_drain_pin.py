"""The real kubectl, Helm and Python client follow the pin of `drain`, and Helm installs no second release."""

import json
import subprocess
import sys

import pytest
import yaml

from kruntimes_core.cli import command_pin
from kruntimes_core.cli.main import main
from kruntimes_core.cluster.client.connection import Connection
from kruntimes_core.cluster.scaling import effects, emptying, rollouts
from programs import HELM, HELM_3
from tests.deploy.operator_shell import operator

__all__ = ["operator"]

PATCH = """kubectl patch runtime py --type merge --patch '{"spec": {"port": 9000}}'"""
PYTHON_PATCH = """
from kubernetes import client, config

config.load_kube_config()
namespace = config.list_kube_config_contexts()[1]["context"]["namespace"]
patch = client.CustomObjectsApi().patch_namespaced_custom_object
patch("kruntimes.io", "v1alpha1", namespace, "runtimes", "py", {"spec": {"port": 9000}})
"""


@pytest.fixture
def staging(operator, namespace, monkeypatch):
    """A namespace beside that of the context. `drain` runs in the operator's folder, and hardly waits."""
    operator.run(f"kubectl create namespace {namespace}-staging")
    monkeypatch.setenv("PATH", operator.run('printf %s "$PATH"'))
    monkeypatch.setenv("HOME", str(operator.folder))
    monkeypatch.setenv("KUBECONFIG", str(operator.kubeconfig))
    monkeypatch.setattr(emptying, "POLL_SECONDS", 0.01)
    for module in (emptying, rollouts):
        monkeypatch.setattr(module, "QUIET_SECONDS", 0.01)
    for module in (effects, rollouts):
        monkeypatch.setattr(module, "NO_CHANGE_SECONDS", 0)
    return f"{namespace}-staging"


def ports(operator, *namespaces):
    get = "kubectl get runtime py --output jsonpath={.spec.port} --namespace"
    return [int(operator.run(f"{get} {namespace}")) for namespace in namespaces]


def test_kubectl_in_a_script_changes_only_the_drained_namespace(operator, namespace, staging):
    operator.write_manifest()
    operator.run(f"kubectl apply -f runtime.yaml; kubectl apply -f runtime.yaml -n {staging}")
    before = operator.kubeconfig.read_text()

    assert main(["drain", "py", "-n", staging, "--", "sh", "-c", PATCH]) == 0

    assert ports(operator, namespace, staging) == [9092, 9000]
    assert operator.kubeconfig.read_text() == before


@pytest.mark.parametrize(
    "script", [["sh", "-c", PATCH], [sys.executable, "-c", PYTHON_PATCH]], ids=["kubectl", "Python"]
)
def test_a_script_gets_the_drained_context(operator, namespace, staging, script):
    operator.write_manifest()
    operator.run(f"kubectl apply -f runtime.yaml; kubectl apply -f runtime.yaml -n {staging}")
    config = yaml.safe_load(operator.kubeconfig.read_text())
    other = config["contexts"][0]["context"] | {"namespace": staging}
    config["contexts"].append({"name": "staging", "context": other})
    operator.kubeconfig.write_text(json.dumps(config))

    assert main(["drain", "py", "--context=staging", "--", *script]) == 0

    assert ports(operator, namespace, staging) == [9092, 9000]


def test_kubectl_can_write_to_the_kubeconfig_although_the_pin_is_listed_twice(operator, staging):
    """It locks each file of the list before it stores a renewed token, and fails if a lock exists."""
    operator.write_manifest()
    operator.run(f"kubectl apply -f runtime.yaml -n {staging}")
    (user,) = yaml.safe_load(operator.kubeconfig.read_text())["users"]
    store = ["kubectl", "config", "set-credentials", user["name"], "--username=renewed"]

    assert main(["drain", "py", "-n", staging, "--", "env", *store]) == 0

    assert "renewed" in operator.kubeconfig.read_text()


def test_in_a_pod_kubectl_uses_the_service_account_in_the_drained_namespace(
    operator, cluster, staging, tmp_path, monkeypatch
):
    operator.write_manifest()
    operator.run(f"kubectl apply -f runtime.yaml -n {staging}")
    view = "kubectl config view --flatten --output jsonpath={.clusters[0].cluster"
    operator.run(f"{view}.certificate-authority-data}} | base64 -d > ca.crt")
    (tmp_path / "token").write_text(cluster.token)
    monkeypatch.setattr(command_pin, "SERVICE_ACCOUNT", tmp_path)
    connection = Connection(server=operator.run(f"{view}.server}}"), credentials=None, namespace="default")
    given = {"PATH": operator.run('printf %s "$PATH"'), "HOME": str(tmp_path)}

    with command_pin.Pin(connection=connection, namespace=staging, environment=given).applied() as variables:
        subprocess.run(["/bin/sh", "-c", PATCH], env=variables, check=True)

    assert ports(operator, staging) == [9000]


@pytest.fixture(params=[HELM_3, HELM], ids=["Helm 3", "Helm 4"])
def helm(request, operator):
    """It must come before `staging`, which changes the HOME in which the program is found."""
    (operator.folder / "helm").symlink_to(request.param.need())


@pytest.mark.usefixtures("helm")
def test_helm_stays_with_its_release(operator, namespace, staging, capfd):
    # The release is in the context's namespace, and its Runtime is in the other one.
    chart = operator.folder / "chart"
    (chart / "templates").mkdir(parents=True)
    (chart / "Chart.yaml").write_text("{apiVersion: v2, name: runtimes, version: 1.0.0}")
    operator.write_manifest(port="PORT")
    manifest = (operator.folder / "runtime.yaml").read_text().replace("PORT", "{{ .Values.port }}")
    (chart / "templates/py.yaml").write_text(
        manifest.replace("name: py", f"name: py\n  namespace: {staging}")
    )
    operator.run("helm install runtimes chart --set port=9092")
    upgrade = [
        "helm",
        "upgrade",
        "--install",
        "--create-namespace",
        "runtimes",
        str(chart),
        "--set=port=9000",
    ]
    drain = ["drain", "py", "-n", staging, "--"]

    assert main([*drain, "env", *upgrade]) == 1
    assert "its release's namespace with -n/--namespace" in capfd.readouterr().err
    assert main([*drain, *upgrade]) == 2
    assert main([*drain, *upgrade, "-n", "default"]) == 2
    assert ports(operator, staging) == [9092]

    assert main([*drain, *upgrade, "-n", namespace]) == 0
    assert ports(operator, staging) == [9000]
    assert operator.run(f"helm list --short -n {staging}") == ""
