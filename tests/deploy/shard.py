"""A release of the chart with its guard, whose Deployments run as local processes."""

import re
import shutil
from contextlib import ExitStack
from itertools import count
from pathlib import Path

from changes.standin import DEPLOYMENTS

from deployment.chart import CHART, HOST, Release
from deployment.pods import Replica, guard_service
from tests.deploy.admin_kubectl import AdminKubectl

GUARD = f"{HOST}-guard"
SECONDS = 120
"""The limit of each wait, which only a failing test reaches."""

_VALUES = {"guard": {"enabled": True}, "config": {"heartbeatStalenessSeconds": 3600}}


class Shard:
    """Has one replica of the scheduler and one of the guard, and two of each during `roll_out`."""

    def __init__(self, admin: AdminKubectl, home: str, folder: Path, running: ExitStack) -> None:
        self.home = home
        self.replicas: dict[str, Replica] = {}
        """The newest process of each Deployment."""
        self._admin = admin
        self._folder = folder
        self._running = running
        self._numbers = count()
        self._endpoints: list[Replica] = []
        chart = _chart_with_local_guard(folder, running.enter_context(guard_service(lambda: self._endpoints)))
        self._release = Release(admin.cluster.kubeconfig, home, chart=chart)

    def install(self, *namespaces: str) -> None:
        self._release.install({**_VALUES, "namespaces": namespaces}, create_namespace=True)

    def upgrade(self, *namespaces: str) -> None:
        self._release.upgrade({**_VALUES, "namespaces": namespaces})

    def roll_out(self) -> None:
        """Do a rolling update, in which the old replicas stop when the new ones are ready."""
        old, self.replicas = self.replicas, {name: self._start(name) for name in (HOST, GUARD)}
        self.until_ready()
        self._endpoints = [self.replicas[GUARD]]
        for replica in old.values():
            assert replica.stop() == 0
            assert "Traceback" not in str(replica.all_lines())
        self.replicas[HOST].says("deciding", SECONDS)

    def until_ready(self) -> None:
        for replica in self.replicas.values():
            replica.until_ready()

    def _start(self, deployment: str) -> Replica:
        cluster = self._admin.cluster
        pod = cluster.client().get(DEPLOYMENTS, deployment, self.home).body["spec"]["template"]
        replica = Replica(cluster, self.home, pod, self._folder / deployment / str(next(self._numbers)))
        self._running.callback(replica.kill)
        return replica


def _chart_with_local_guard(folder: Path, port: int) -> Path:
    """Copy the chart, and let its webhooks call a local port, because no Service works on this cluster."""
    chart = shutil.copytree(CHART, folder / "chart")
    text = (helpers := chart / "templates" / "_guard.tpl").read_text()
    for pattern, replacement in (
        (r"  service:\n(?:    .*\n)+    path: ", f"  url: https://localhost:{port}"),
        (r"(?<=guardHost\" -}}\n).*", "localhost"),
    ):
        text, found = re.subn(pattern, replacement, text)
        assert found == 1, pattern
    helpers.write_text(text)
    return chart
