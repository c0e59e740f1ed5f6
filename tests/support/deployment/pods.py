"""Runs the chart's Pods as local processes, and stands in for their kubelet and their Service.

`realplatform` has a complete stand-in, but that needs a network namespace and the platform's programs.
"""

import asyncio
import random
import socket
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

from deployment.chart import MOUNT, Find, Object, mounted_files
from realcluster.client import PODS, SERVICE_ACCOUNTS, Client, Resource
from realcluster.processes import free_ports
from realcluster.scheduler import COMMAND, FREE_PORTS, SchedulerProcess
from realcluster.servers import Cluster

HOST_ADDRESS = "127.0.0.1"
_START_SECONDS = 120


class Replica(SchedulerProcess):
    """The process of a Pod of the scheduler or the guard, with the Pod's arguments, files and account.

    pod: a Pod or its template. find: gives its ConfigMaps and Secrets, which are otherwise the cluster's.
    """

    def __init__(
        self,
        cluster: Cluster,
        namespace: str,
        pod: Object,
        folder: Path,
        find: Find | None = None,
        program: Sequence[str] = (COMMAND,),
    ) -> None:
        client, container = cluster.client(), pod["spec"]["containers"][0]
        self.pod = pod
        self.files = mounted_files(pod, find or installed_in(client, namespace))
        self.ready = False
        """The result of the last probe."""
        folder.mkdir(parents=True, exist_ok=True)
        for name, text in self.files.items():
            (folder / name).parent.mkdir(exist_ok=True)
            (folder / name).write_text(text)
        kubeconfig = cluster.kubeconfig_of(_token(client, namespace, pod), folder)
        arguments = [one.replace(MOUNT, str(folder)) for one in container["args"]]
        arguments.append(f"--kubeconfig={kubeconfig}")
        if container["name"] == "guard":
            (self.webhook_port,) = free_ports(1)
            arguments.append(f"--webhook-bind-address={HOST_ADDRESS}:{self.webhook_port}")
            arguments += [one for one in FREE_PORTS if "debug" not in one]
            super().__init__(arguments, program, "guard")
        else:
            super().__init__([*arguments, f"--lease-namespace={namespace}", *FREE_PORTS], program)

    def probe(self) -> bool:
        """Ask `/readyz`, and keep the result in `ready`."""
        listens = any(line.get("endpoint") == "probes" for line in list(self.lines))
        try:
            self.ready = listens and not self.ended and self.get("probes", "/readyz")[0] == 200
        except OSError:  # The process has just ended.
            self.ready = False
        return self.ready

    def until_ready(self) -> None:
        self.wait_until(self.probe, _START_SECONDS)

    def kill(self) -> None:
        self.ready = False
        super().kill()


def installed_in(client: Client, namespace: str) -> Find:
    """Return a function that reads a ConfigMap or a Secret from the cluster."""
    return lambda kind, name: client.get(Resource("", "v1", f"{kind.lower()}s"), name, namespace).body


def _token(client: Client, namespace: str, pod: Object) -> str:
    name = pod["spec"]["serviceAccountName"]
    request = {"metadata": {"name": name}, "spec": {"expirationSeconds": 24 * 3600}}
    return str(client.create(SERVICE_ACCOUNTS, request, namespace, "token").body["status"]["token"])


class Kubelet:
    """Runs a process for each of the chart's Pods in a namespace, so that real controllers can roll them out.

    The Pods are bound to no node, so the API server removes a deleted one at once.
    """

    def __init__(self, cluster: Cluster, client: Client, namespace: str, folder: Path) -> None:
        self._cluster, self._namespace, self._folder = cluster, namespace, folder
        self._client = client
        self.running: dict[str, Replica] = {}
        """The process of each Pod, by the Pod's name."""

    @property
    def ready(self) -> set[str]:
        """The names of the Pods that were ready at the last `sync`."""
        return {name for name, replica in self.running.items() if replica.ready}

    def sync(self) -> None:
        """Stop the processes of deleted Pods, start those of new Pods, and report which are ready."""
        listed = self._client.list(PODS, self._namespace, labelSelector="helm.sh/chart").body["items"]
        pods = {one["metadata"]["name"]: one for one in listed}
        for name in self.running.keys() - pods.keys():
            self.running.pop(name).stop()
        for name, pod in pods.items():
            if name not in self.running or self._is_worth_restarting(self.running[name]):
                self.running[name] = Replica(self._cluster, self._namespace, pod, self._folder / name)
            conditions = [{"type": "Ready", "status": str(self.running[name].probe())}]
            if [one["status"] for one in pod["status"].get("conditions", [])] != [conditions[0]["status"]]:
                status = {"status": {"phase": "Running", "conditions": conditions}}
                response = self._client.patch(PODS, name, status, self._namespace, "status")
                assert response.status in (200, 404), response

    def close(self) -> None:
        """Kill all processes."""
        for replica in self.running.values():
            replica.kill()

    def _is_worth_restarting(self, replica: Replica) -> bool:
        """With the same files, a process that has ended would only end again."""
        find = installed_in(self._client, self._namespace)
        return replica.ended and mounted_files(replica.pod, find) != replica.files


@contextmanager
def guard_service(replicas: Callable[[], Iterable[Replica]]) -> Iterator[int]:
    """Give each connection of a local port to one of the guard's ready replicas. Yield the port."""
    stopped = threading.Event()

    async def serve() -> None:
        server = await asyncio.start_server(partial(_forward, replicas), sock=listener)
        await asyncio.to_thread(stopped.wait)
        server.close()

    with socket.create_server((HOST_ADDRESS, 0)) as listener, ThreadPoolExecutor(1) as thread:
        thread.submit(asyncio.run, serve())
        try:
            yield listener.getsockname()[1]
        finally:
            stopped.set()


async def _forward(
    replicas: Callable[[], Iterable[Replica]], reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    with suppress(OSError):
        if ports := [replica.webhook_port for replica in replicas() if replica.ready]:
            their_reader, their_writer = await asyncio.open_connection(HOST_ADDRESS, random.choice(ports))
            await asyncio.gather(_copy(reader, their_writer), _copy(their_reader, writer))
    writer.close()


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    try:
        with suppress(OSError):
            while data := await reader.read(65536):
                writer.write(data)
    finally:
        writer.close()
