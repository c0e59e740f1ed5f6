"""A release of the chart with its guard, whose Deployments run as local processes."""

from __future__ import annotations

import asyncio
import re
import shutil
import socket
import threading
from base64 import b64decode
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from changes.guard import Guard
from changes.standin import DEPLOYMENTS

from deployment.chart import CHART, Release
from realcluster.client import Resource
from realcluster.processes import free_ports
from realcluster.scheduler import FREE_PORTS, Scheduler
from tests.deploy.admin_kubectl import AdminKubectl

SCHEDULER = "kruntimes-scheduler-host"
GUARD = f"{SCHEDULER}-guard"
SECONDS = 120
"""The limit of each wait, which only a failing test reaches."""

_SECRETS = Resource("", "v1", "secrets")
_CONFIG_MAPS = Resource("", "v1", "configmaps")
_VALUES = {"guard": {"enabled": True}, "config": {"heartbeatStalenessSeconds": 3600}}


class Shard:
    """Has one replica of the scheduler and one of the guard, and two of each during `roll_out`."""

    def __init__(self, admin: AdminKubectl, home: str, folder: Path, running: ExitStack) -> None:
        self.home = home
        self.replicas: dict[str, Scheduler] = {}
        """The newest process of each Deployment."""
        self._admin = admin
        self._folder = folder
        self._running = running
        self._service = Guard()
        chart = _chart_with_local_guard(folder, running.enter_context(_serving(self._service)))
        self._release = Release(admin.cluster.kubeconfig, home, chart=chart)

    def install(self, *namespaces: str) -> None:
        self._release.install({**_VALUES, "namespaces": namespaces}, create_namespace=True)

    def upgrade(self, *namespaces: str) -> None:
        self._release.upgrade({**_VALUES, "namespaces": namespaces})

    def roll_out(self) -> None:
        """Do a rolling update, in which the old replicas stop when the new ones are ready."""
        (port,) = free_ports(1)
        new = {
            SCHEDULER: self._start(SCHEDULER, "scheduler", f"--lease-namespace={self.home}"),
            GUARD: self._start(GUARD, "guard", f"--webhook-bind-address=127.0.0.1:{port}"),
        }
        old, self.replicas = self.replicas, new
        self.until_ready()
        endpoint: Any = SimpleNamespace(ready=True, port=port)
        self._service.replicas = [endpoint]
        for replica in old.values():
            assert replica.stop() == 0
            assert "Traceback" not in str(replica.all_lines())
        new[SCHEDULER].says("deciding", SECONDS)

    def until_ready(self) -> None:
        for replica in self.replicas.values():
            replica.wait_until(partial(_is_ready, replica), SECONDS)

    def _start(self, deployment: str, subcommand: str, flag: str) -> Scheduler:
        """Start a process with the arguments, the files and the account of an installed Deployment."""
        cluster, folder = self._admin.cluster, self._folder / deployment
        client = cluster.client()
        pod = client.get(DEPLOYMENTS, deployment, self.home).body["spec"]["template"]["spec"]
        folder.mkdir(exist_ok=True)
        for name, text in client.get(_CONFIG_MAPS, SCHEDULER, self.home).body["data"].items():
            (folder / name).write_text(text)
        for name, data in client.get(_SECRETS, GUARD, self.home).body["data"].items():
            if not (folder / name).exists():
                (folder / name).write_bytes(b64decode(data))
        token = self._admin.kubectl("create", "token", pod["serviceAccountName"], f"--namespace={self.home}")
        mounts = re.compile("/etc/kruntimes(/certificate|/webhook)?")
        arguments = [mounts.sub(str(folder), one) for one in pod["containers"][0]["args"]]
        arguments += [one for one in FREE_PORTS if deployment == SCHEDULER or "debug" not in one]
        kubeconfig = cluster.kubeconfig_of(token.strip(), folder)
        replica = Scheduler([*arguments, f"--kubeconfig={kubeconfig}", flag], subcommand=subcommand)
        self._running.callback(replica.kill)
        return replica


def _is_ready(replica: Scheduler) -> bool:
    listens = any(line.get("endpoint") == "probes" for line in list(replica.lines))
    return listens and replica.get("probes", "/readyz")[0] == 200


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


@contextmanager
def _serving(service: Guard) -> Iterator[int]:
    """Forward the connections of a local port to the guard, in a thread. Yield the port."""
    stopped = threading.Event()

    async def serve() -> None:
        server = await asyncio.start_server(service.forward, sock=listener)
        await asyncio.to_thread(stopped.wait)
        server.close()

    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor(1) as thread:
        thread.submit(asyncio.run, serve())
        try:
            yield listener.getsockname()[1]
        finally:
            stopped.set()
