"""Installs the platform's chart without its scheduler, and `deploy/manifests` in its place."""

import json
import os
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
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
from realcluster.leases import LEASE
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
        return self._run(command, stdin, exit_code=0).stdout

    def failure_of(self, *command: str | Path) -> str:
        """Run a command that must exit with 1, and return its output and its errors."""
        done = self._run(command, "", exit_code=1)
        return done.stdout + done.stderr

    def wait_until(self, condition: Callable[[], bool], what: str, seconds: float = 120) -> None:
        self.cluster.server.wait_until(condition, seconds, what)

    def _run(
        self, command: Sequence[str | Path], stdin: str, exit_code: int
    ) -> subprocess.CompletedProcess[str]:
        done = subprocess.run(
            command, input=stdin, env=self.environment, capture_output=True, text=True, check=False
        )
        code = done.returncode
        assert code == exit_code, f"{command} ended with {code}:\n{done.stdout}{done.stderr}"
        return done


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
        # The chart refuses to install while one of these Pods has the Lease.
        platform.run(
            "kubectl", "wait", "--for=delete", "pods", "--all", "--namespace=kruntimes-system", "--timeout=2m"
        )
        # An uninstalled leader has no permission to release its Lease. The chart would know it by the name of
        # its Pod, but these processes have the hostname of the machine.
        platform.run("kubectl", "delete", "lease", LEASE, where, "--ignore-not-found")
        # The image is the only value, so the guard is on by default.
        options = ["--create-namespace", SET_IMAGE, "--wait"]
        platform.run("helm", "install", "ours", DEPLOY / "chart", where, *options)
        undo.callback(platform.run, "helm", "uninstall", "ours", where)
        name = "ours-kruntimes-scheduler-host-guard"
        service = json.loads(platform.run("kubectl", "get", "service", name, where, "--output=json"))
        with serving(platform.kubelet, service, "webhook"):
            yield


@contextmanager
def without_controller(platform: Platform) -> Iterator[None]:
    """The platform's controller is down until the block ends."""
    name = "kruntimes-controller"
    scale = partial(platform.run, "kubectl", "scale", "deployment", name, f"--namespace={NAMESPACE}")

    def stopped() -> bool:
        return not any(pod["metadata"]["name"].startswith(name) for pod in platform.kubelet.pods())

    scale("--replicas=0")
    try:
        platform.wait_until(stopped, "the end of the controller")
        yield
    finally:
        scale("--replicas=1")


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
