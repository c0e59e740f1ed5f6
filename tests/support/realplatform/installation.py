"""Installs the platform's chart without its scheduler, and `deploy/manifests` in its place."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import yaml

from deployment.chart import SET_IMAGE
from programs import HELM
from realcluster.access import install_crds
from realcluster.assets import KUBECTL, require
from realcluster.client import Object
from realcluster.controllers import controller_manager
from realcluster.servers import Cluster, running_cluster
from realplatform.isolation import require_loopback_only
from realplatform.kubelet import Kubelet
from realplatform.release import Release
from realplatform.services import serving

NAMESPACE = "default"
"""Where the platform's suite expects the controller, and creates its Runs."""

DEPLOY = Path(__file__).parents[3] / "deploy"

_VALUES = (
    "scheduler.replicas=0",
    # The controller's election needs a ServiceAccount that is mounted at the usual path.
    "controller.leaderElect=false",
    # The suite waits for Pods with this image.
    "runtimed.image=kruntimes-runtimed:latest",
)


@dataclass(frozen=True)
class Platform:
    """A cluster in which the platform runs."""

    release: Release
    cluster: Cluster
    kubelet: Kubelet
    folder: Path

    @property
    def environment(self) -> dict[str, str]:
        """Of an administrator who has `kruntimes`, kubectl and Helm on the PATH."""
        folders = [Path(sys.executable).parent, require(KUBECTL).parent, require(HELM).parent]
        return {
            "PATH": os.pathsep.join([*map(str, folders), os.environ["PATH"]]),
            "HOME": str(self.folder),
            "KUBECONFIG": str(self.cluster.kubeconfig),
        }

    def run(self, *command: str | Path, stdin: str = "") -> str:
        """Run a command as the administrator, and return its output. It must succeed."""
        done = subprocess.run(
            command, input=stdin, env=self.environment, capture_output=True, text=True, check=False
        )
        assert done.returncode == 0, f"{command} ended with {done.returncode}:\n{done.stdout}{done.stderr}"
        return done.stdout

    def wait_until(self, condition: Callable[[], bool], what: str, seconds: float = 120) -> None:
        self.cluster.server.wait_until(condition, seconds, what)


@contextmanager
def running_platform(release: Release, folder: Path) -> Iterator[Platform]:
    """The platform and our scheduler, until the block ends. All logs stay in `folder`."""
    require_loopback_only()
    with ExitStack() as running:
        cluster = running.enter_context(running_cluster(folder))
        install_crds(cluster, release.crds)
        running.callback(controller_manager(cluster, folder, "deployment,replicaset,garbagecollector").stop)
        kubelet = running.enter_context(closing(Kubelet(cluster, release, folder / "pods")))
        platform = Platform(release, cluster, kubelet, folder)
        _install(platform)
        yield platform


@contextmanager
def guarded(platform: Platform) -> Iterator[None]:
    """Our chart, with its guard, takes the place of the plain manifests until the block ends."""
    scale = ["kubectl", "scale", "deployment", "--all", "--namespace=kruntimes-system"]
    where = "--namespace=guarded"
    with ExitStack() as undo:
        platform.run(*scale, "--replicas=0")
        undo.callback(platform.run, *scale, "--replicas=2")
        options = ["--create-namespace", SET_IMAGE, "--set=fullnameOverride=ours", "--wait"]
        platform.run("helm", "install", "ours", DEPLOY / "chart", where, *options)
        undo.callback(platform.run, "helm", "uninstall", "ours", where)
        service = json.loads(platform.run("kubectl", "get", "service", "ours-guard", where, "--output=json"))
        with serving(platform.kubelet, service, "webhook"):
            yield


@contextmanager
def configured(platform: Platform, settings: str) -> Iterator[None]:
    """The scheduler has these further lines in its configuration until the block ends."""
    manifest = yaml.safe_load((DEPLOY / "manifests" / "configmap.yaml").read_text())
    usual = manifest["data"]["config.yaml"]
    try:
        _restart_scheduler(platform, manifest | {"data": {"config.yaml": f"{usual}{settings}\n"}})
        yield
    finally:
        _restart_scheduler(platform, manifest)


def _restart_scheduler(platform: Platform, config_map: Object) -> None:
    """Stop all replicas before new ones start, so that no leader has the old configuration."""
    kubectl = partial(platform.run, "kubectl", "--namespace=kruntimes-system")
    kubectl("apply", "--filename=-", stdin=json.dumps(config_map))
    kubectl("delete", "pods", "--all")
    kubectl("rollout", "status", "deployment", "--timeout=3m")


def _install(platform: Platform) -> None:
    options = [f"--namespace={NAMESPACE}", f"--set={','.join(_VALUES)}"]
    platform.run("helm", "install", "kruntimes", platform.release.chart, "--skip-crds", *options)
    platform.run("kubectl", "apply", "--kustomize", DEPLOY / "manifests")
    platform.run(
        "kubectl",
        "wait",
        "deployment",
        "--all",
        "--all-namespaces",
        "--for=condition=Available",
        "--timeout=3m",
    )
