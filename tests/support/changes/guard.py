"""Two replicas of `kruntimes guard`, installed as the chart says, behind a stand-in for their Service.

All sequences share them, because starting a process costs more than a whole sequence. So one sequence's
outage meets the others at any moment.
"""

import asyncio
import base64
import time
from collections.abc import AsyncIterator, Callable
from contextlib import ExitStack, asynccontextmanager
from pathlib import Path

import trustme

from deployment.chart import NAMESPACE, Rendered, render
from deployment.pods import HOST_ADDRESS, Replica, guard_service
from realcluster.client import NAMESPACES, PATCHES, Client, Object, Resource
from realcluster.servers import Cluster

_WEBHOOKS = "ValidatingWebhookConfiguration"
_ACCESS = ("ServiceAccount", "ClusterRole", "ClusterRoleBinding", "Role", "RoleBinding")
_POLL_SECONDS = 0.2
_REST_SECONDS = 15
"""The time between two disturbances, in which the guard catches up."""
_JOINING_SECONDS = 1
"""So long after a disturbance has begun, other sequences can still join it."""


class Guard:
    """Lets sequences kill replicas, or keep others from doing so."""

    def __init__(self) -> None:
        self.replicas: list[Replica] = []
        self.listeners: list[Callable[[str], None]] = []
        """Each is told when a replica is killed or ready again."""
        self._steady = self._disturbing = 0
        self._killed_at = self._healed_at = time.monotonic() - _REST_SECONDS

    async def metric(self, name: str) -> float:
        """Return the sum over both replicas of a metric without labels. They must be steady."""
        return sum([await asyncio.to_thread(_metric, replica, name) for replica in self.replicas])

    @asynccontextmanager
    async def steady(self) -> AsyncIterator[None]:
        """Keep both replicas ready within the block."""
        self._steady += 1
        try:
            await _until(self._is_whole)
            yield
        finally:
            self._steady -= 1

    @asynccontextmanager
    async def killed(self, *numbers: int) -> AsyncIterator[None]:
        """Wait for a turn, and keep these replicas down within the block."""
        await _until(self._may_disturb)
        if not self._disturbing:
            self._killed_at = time.monotonic()
        self._disturbing += 1
        try:
            for number in numbers:
                if (replica := self.replicas[number]).ready:
                    replica.kill()
                    self._tell(f"replica {number} of the guard is killed")
            yield
        finally:
            self._disturbing -= 1

    async def restart_killed_replicas(self, start: Callable[[], Replica]) -> None:
        """Run until it is cancelled, as the kubelet would."""
        while True:
            await _until(lambda: not self._disturbing and not self._is_whole() and not self._is_joinable())
            self.replicas = [replica if replica.ready else start() for replica in self.replicas]
            await self.until_ready()
            self._healed_at = time.monotonic()
            self._tell("both replicas of the guard are ready")

    async def until_ready(self) -> None:
        await asyncio.gather(*(asyncio.to_thread(one.until_ready) for one in self.replicas if not one.ready))

    def _is_whole(self) -> bool:
        return all(replica.ready for replica in self.replicas)

    def _is_joinable(self) -> bool:
        return time.monotonic() < self._killed_at + _JOINING_SECONDS

    def _may_disturb(self) -> bool:
        rested = self._is_whole() and time.monotonic() > self._healed_at + _REST_SECONDS
        return self._is_joinable() or (rested and not self._steady)

    def _tell(self, text: str) -> None:
        for listener in self.listeners:
            listener(text)


@asynccontextmanager
async def running_guard(cluster: Cluster, folder: Path, *namespaces: str) -> AsyncIterator[Guard]:
    """Install the guard for the duration of the block.

    namespaces: the chart's value of that name.
    """
    texts = render({"guard": {"enabled": True}, "namespaces": namespaces}).texts
    chart = Rendered({name: text for name, text in texts.items() if name.startswith("guard-")})
    client, authority, guard = cluster.client(), trustme.CA(), Guard()
    _install_account(client, chart, authority.issue_cert(HOST_ADDRESS))
    started: list[Replica] = []

    def start() -> Replica:
        started.append(replica := Replica(cluster, NAMESPACE, chart.pod, folder / f"guard-{len(started)}"))
        running.callback(replica.kill)
        return replica

    with ExitStack() as running:
        guard.replicas = [start(), start()]
        port = running.enter_context(guard_service(lambda: guard.replicas))
        configuration = chart.one(_WEBHOOKS)
        for webhook in configuration["webhooks"]:
            url = f"https://{HOST_ADDRESS}:{port}{webhook['clientConfig']['service']['path']}"
            webhook["clientConfig"] = {"url": url, "caBundle": _encoded(authority.cert_pem)}
        running.callback(client.request, "DELETE", _apply(client, configuration))
        # The API server has taken up the configuration long before the replicas are ready.
        await guard.until_ready()
        async with asyncio.TaskGroup() as group:
            restarting = group.create_task(guard.restart_killed_replicas(start))
            yield guard
            restarting.cancel()
    for replica in started:
        assert "Traceback" not in str(replica.all_lines()), replica.lines


def _install_account(client: Client, chart: Rendered, certificate: trustme.LeafCert) -> None:
    """Create the chart's ServiceAccount, its rights, its policy, and its Secret with this certificate."""
    client.create(NAMESPACES, {"metadata": {"name": NAMESPACE}})
    for obj in chart.installed:
        if obj["kind"] in _ACCESS or obj["kind"].startswith("ValidatingAdmissionPolicy"):
            _apply(client, obj)
    secret = chart.one("Secret")
    secret["data"]["tls.crt"] = _encoded(certificate.cert_chain_pems[0])
    secret["data"]["tls.key"] = _encoded(certificate.private_key_pem)
    _apply(client, secret)


def _encoded(pem: trustme.Blob) -> str:
    return base64.b64encode(pem.bytes()).decode()


def _metric(replica: Replica, name: str) -> float:
    _, page = replica.get("metrics", "/metrics")
    (line,) = (line for line in page.splitlines() if line.startswith(f"{name} "))
    return float(line.split()[1])


def _apply(client: Client, obj: Object) -> str:
    """Create or update an object, and return its path."""
    group, _, version = obj["apiVersion"].rpartition("/")
    plural = f"{obj['kind'].lower()}s".replace("policys", "policies")
    resource, metadata = Resource(group, version, plural), obj["metadata"]
    path = resource.path(metadata.get("namespace"), metadata["name"])
    answer = client.request("PATCH", path, obj, content_type=PATCHES["apply"], query={"fieldManager": "test"})
    assert answer.status < 300, answer
    return path


async def _until(holds: Callable[[], bool]) -> None:
    while not holds():
        await asyncio.sleep(_POLL_SECONDS)
