"""Stands in for kube-proxy: the cluster IP of a Service leads to its ready Pods, each in turn."""

import itertools
import select
import socket
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from socketserver import ThreadingTCPServer

from realcluster.client import Object
from realplatform.isolation import require_loopback_only
from realplatform.kubelet import Kubelet


@contextmanager
def serving(kubelet: Kubelet, service: Object, port_name: str) -> Iterator[None]:
    """Forward one port of the Service until the block ends. Its address is added to our own loopback."""
    require_loopback_only()
    address, turns = service["spec"]["clusterIP"], itertools.count()
    (port,) = (one for one in service["spec"]["ports"] if one["name"] == port_name)
    subprocess.run(["ip", "address", "replace", f"{address}/32", "dev", "lo"], check=True)  # noqa: S607

    def forward(client: socket.socket, *_: object) -> None:
        if ports := kubelet.endpoints(service, port["targetPort"]):
            target = ("127.0.0.1", ports[next(turns) % len(ports)])
            with suppress(ConnectionError), socket.create_connection(target) as pod:
                _copy(client, pod)

    with _Server((address, port["port"]), forward) as server, ThreadPoolExecutor(1) as executor:
        executor.submit(server.serve_forever)
        try:
            yield
        finally:
            server.shutdown()


class _Server(ThreadingTCPServer):
    # The API server keeps its connections open, so closing must not wait for them.
    daemon_threads = True


def _copy(one: socket.socket, other: socket.socket) -> None:
    """Copy in both directions until either side closes."""
    while True:
        for source in select.select([one, other], [], [])[0]:
            if not (data := source.recv(65_536)):
                return
            (other if source is one else one).sendall(data)
