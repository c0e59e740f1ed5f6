"""The manual's ways to hand `replicas` over keep a Runtime's size, with the real kubectl and Helm.

The tests also make the mistakes that the manual warns of, which shows that the advice is needed.
"""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from programs import HELM, HELM_3
from tests.docs.pages import ROOT, blocks_of, page

DRAIN = page("docs/operate/drain.md")
MANIFEST = (ROOT / "docs/examples/runtime.yaml").read_text()
APPLY = {
    "client-side": "kubectl apply --filename runtime.yaml",
    "server-side": "kubectl apply --server-side --force-conflicts --filename runtime.yaml",
}
CREATE = APPLY | {
    "create": "kubectl create --filename runtime.yaml",
    "save-config": "kubectl create --save-config --filename runtime.yaml",
}
CHANGE = APPLY | {
    "unchanged": None,
    "patch": "kubectl patch runtime py --type merge --patch-file runtime.yaml",
    "replace": "kubectl replace --filename runtime.yaml",
}


class Operator:
    """A shell in a folder and a namespace of its own."""

    def __init__(self, folder: Path, kubeconfig: Path) -> None:
        self.folder = folder
        path = os.pathsep.join([str(folder), str(Path(sys.executable).parent), os.environ["PATH"]])
        self._environment = {"PATH": path, "HOME": str(folder), "KUBECONFIG": str(kubeconfig)}

    def attempt(self, commands):
        shell = ["/bin/bash", "-euc", commands]
        return subprocess.run(
            shell, cwd=self.folder, env=self._environment, capture_output=True, text=True, check=False
        )

    def run(self, commands):
        done = self.attempt(commands)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def write_manifest(self, **spec):
        manifest = yaml.safe_load(MANIFEST)
        manifest["spec"] |= spec
        (self.folder / "runtime.yaml").write_text(yaml.safe_dump(manifest))

    def runtime(self, name="py"):
        return json.loads(self.run(f"kubectl get runtime {name} --output json"))

    def spec(self, name="py"):
        return self.runtime(name)["spec"]


@pytest.fixture
def operator(cluster, namespace, kubectl, tmp_path):
    (tmp_path / "kubectl").symlink_to(kubectl)
    operator = Operator(tmp_path, cluster.kubeconfig_of(cluster.token, tmp_path))
    operator.run(f"kubectl config set-context --current --namespace {namespace}")
    return operator


def advice(section):
    (block,) = blocks_of(DRAIN.section(section))
    return block.text


@pytest.mark.parametrize("apply", APPLY)
def test_only_deleting_the_field_resets_it_to_one(operator, apply):
    operator.write_manifest(replicas=4)
    operator.run(APPLY[apply])

    operator.write_manifest()
    operator.run(APPLY[apply])

    assert operator.spec()["replicas"] == 1


@pytest.mark.slow
@pytest.mark.parametrize(("apply", "size"), [("client-side", 4), ("server-side", 5)])
def test_each_command_of_the_handover_is_needed(operator, apply, size):
    operator.write_manifest(replicas=size)
    operator.run(APPLY[apply])
    scale, set_last_applied = advice("kubectl").splitlines()

    operator.write_manifest()
    # Either the second command is left out, or the first one does not change the size.
    operator.run(scale if size == 4 else f"{scale}; {set_last_applied}")
    operator.run(APPLY[apply])

    assert operator.spec()["replicas"] == 1


def test_giving_the_field_a_second_manager_can_remove_other_fields(operator):
    """The new manager gets all fields of a client-side apply, and then removes those that it omits."""
    operator.write_manifest(replicas=4)
    operator.run(APPLY["server-side"])
    operator.write_manifest(replicas=4, capacity={"resources": {"runs": 8}})
    operator.run(APPLY["client-side"])
    only_replicas = yaml.safe_load(MANIFEST) | {"spec": {"replicas": 4}}

    operator.run(f"echo '{json.dumps(only_replicas)}' | kubectl apply --server-side --field-manager b -f -")

    assert "runs" not in json.dumps(operator.spec().get("capacity"))


@pytest.mark.slow
@pytest.mark.parametrize("apply", APPLY)
@pytest.mark.parametrize("change", CHANGE)
@pytest.mark.parametrize("create", CREATE)
def test_after_the_handover_kubectl_leaves_the_size_to_scale(operator, create, change, apply):
    operator.write_manifest(replicas=3 if CHANGE[change] else 4)
    operator.run(CREATE[create])
    changed = {}
    if command := CHANGE[change]:
        changed = {"capacity": {"resources": {"runs": 8, "memory": "4Gi"}}}
        operator.write_manifest(replicas=4, **changed)
        operator.run(command)
    before = operator.runtime()

    operator.write_manifest(**changed)
    operator.run(advice("kubectl"))
    # Without force, to show that the handover causes no conflict.
    operator.run(APPLY[apply].replace(" --force-conflicts", ""))

    after = operator.runtime()
    assert after["spec"] == before["spec"] | {"replicas": 5}
    # The generation shows that nothing else was changed even for a moment.
    assert after["metadata"]["generation"] == before["metadata"]["generation"] + 1
    for port, command in enumerate(APPLY.values(), 9095):
        operator.write_manifest(port=port, **changed)
        operator.run(command)
        assert operator.spec() == after["spec"] | {"port": port}


@pytest.mark.parametrize("helm", [HELM_3, HELM], ids=["Helm 3", "Helm 4"])
def test_a_helm_upgrade_with_the_current_sizes_keeps_them(operator, helm):
    (operator.folder / "helm").symlink_to(helm.need())
    (operator.folder / "runtimes-chart").symlink_to(Path(__file__).with_name("data") / "runtimes-chart")
    operator.run("helm install runtimes ./runtimes-chart")
    # No controller runs here, so `drain` would see no rollout. `tests/platform` runs the whole line.
    upgrade = re.sub(r"kruntimes drain [a-z ]+ -- ", "", advice("Helm"))

    for size in (5, 7):
        operator.run(f"kruntimes scale python --replicas {size}")
        (operator.folder / "values.yaml").write_text(f"python: {{image: 'python:{size}'}}")
        operator.run(upgrade)
        python = operator.spec("python")
        assert (python["replicas"], operator.spec("bash")["replicas"]) == (size, 2)
        assert python["template"]["spec"]["containers"][0]["image"] == f"python:{size}"

    operator.run("kruntimes scale python --replicas 8")
    careless = "helm upgrade runtimes ./runtimes-chart --values values.yaml"
    if helm is HELM:
        assert "conflict" in operator.attempt(careless).stderr
        careless += " --force-conflicts"
    operator.run(careless)
    assert operator.spec("python")["replicas"] == 2
