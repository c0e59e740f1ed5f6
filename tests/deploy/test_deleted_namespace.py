"""The runbook's two ways to go on after one of `namespaces` was deleted work with the real Helm."""

import json
import subprocess

import pytest

from deployment.chart import DEPLOY, IMAGE
from programs import HELM, HELM_3


@pytest.mark.parametrize("helm", [HELM_3, HELM], ids=["Helm 3", "Helm 4"])
def test_upgrades_fail_until_the_namespace_is_removed_or_created_again(helm, environment):
    def attempt(*command, text=""):
        return subprocess.run(
            command, input=text, env=environment, capture_output=True, text=True, check=False
        )

    def kubectl(line, text=""):
        done = attempt("kubectl", *line.split(), text=text)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def upgrade(namespaces):
        values = json.dumps({"namespaces": namespaces.split(), "image": IMAGE})
        release = ["shard", DEPLOY / "chart", "--namespace=default"]
        return attempt(helm.need(), "upgrade", "--install", *release, "--values=-", text=values)

    def delete(name):
        # No controller runs here, so do its work: empty the namespace, and take its finalizer away.
        kubectl(f"delete namespace {name} --wait=false")
        kubectl(f"delete roles,rolebindings --all --namespace {name}")
        finalized = {**json.loads(kubectl(f"get namespace {name} --output json")), "spec": {}}
        kubectl(f"replace --raw /api/v1/namespaces/{name}/finalize --filename -", json.dumps(finalized))

    def grants(name):
        return len(kubectl(f"get roles,rolebindings --namespace {name} --output name").split())

    for name in "abc":
        kubectl(f"create namespace {name}")
    assert upgrade("a b c").returncode == 0

    delete("c")
    failed = upgrade("a b c")
    assert failed.returncode == 1
    assert 'namespaces "c" not found' in failed.stderr
    kubectl("create namespace c")
    assert grants("c") == 0
    assert upgrade("a b c").returncode == 0
    assert grants("c") == 4

    delete("b")
    assert upgrade("a b c").returncode == 1
    assert upgrade("a c").returncode == 0
    assert (grants("a"), grants("c")) == (4, 4)
    assert kubectl("get deployments --namespace default --output json").count('"--namespaces=a,c"') == 2
