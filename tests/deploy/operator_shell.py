"""A shell in which an operator types commands, with the real kubectl."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from tests.docs.pages import ROOT

MANIFEST = (ROOT / "docs/examples/runtime.yaml").read_text()


class Operator:
    """A shell in a folder and a namespace of its own."""

    def __init__(self, folder: Path, kubeconfig: Path) -> None:
        self.folder, self.kubeconfig = folder, kubeconfig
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

    def write_manifest(self, names=("py",), **spec):
        manifest = yaml.safe_load(MANIFEST)
        manifest["spec"] |= spec
        manifests = [manifest | {"metadata": {"name": name}} for name in names]
        (self.folder / "runtime.yaml").write_text(yaml.safe_dump_all(manifests))

    def runtimes(self):
        listed = json.loads(self.run("kubectl get runtimes --output json"))["items"]
        return {one["metadata"]["name"]: one for one in listed}

    def spec(self, name="py"):
        return self.runtimes()[name]["spec"]


@pytest.fixture
def operator(cluster, namespace, kubectl, tmp_path):
    (tmp_path / "kubectl").symlink_to(kubectl)
    operator = Operator(tmp_path, cluster.kubeconfig_of(cluster.token, tmp_path))
    operator.run(f"kubectl config set-context --current --namespace {namespace}")
    return operator
