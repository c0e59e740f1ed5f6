"""A user's machine with a kubeconfig and a kubectl, and the cluster that they lead to."""

import io
import shutil
from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from embedded.access_rules import AccessRules, PolicyRule
from embedded.api import ResourceClient, new_api
from embedded.bodies import lease_body, namespace_body, pod_body
from embedded.place import serving
from kruntimes_core.cli.cluster_access import PageError
from kruntimes_core.cluster.client.resources import LEASE
from kruntimes_core.cluster.clock import SystemClock
from kruntimes_core.cluster.observability.endpoints import Endpoints, ListenAddress, PageContent
from kruntimes_core.cluster.observability.http_server import RequestProblems
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.server.debug_pages import json_page
from kruntimes_core.testing import pod_object
from kruntimes_core.testing.api_server import in_thread

SYSTEM = "kruntimes-system"
STAY = f"exec {shutil.which('sleep')} 60"


def echo(query: Mapping[str, str]) -> PageContent:
    if "missing" in query:
        raise PageError(404, "no such Run")
    return json_page(dict(query))


@asynccontextmanager
async def debug_address() -> AsyncIterator[str]:
    problems = RequestProblems(Log(io.StringIO(), SystemClock()), SystemClock())
    endpoints = Endpoints(
        alive=list, ready=list, metrics=lambda _: (b"", ""), problems=problems, debug={"/plugins": echo}
    )
    await endpoints.open(None, None, ListenAddress("127.0.0.1", 0, ""))
    try:
        yield f"127.0.0.1:{endpoints.listening['debug'][1]}"
    finally:
        await endpoints.close()


class Workstation:
    """A user of the namespace team-a, with a kubeconfig and a kubectl that leads to `address`."""

    def __init__(self, folder: Path, address: str) -> None:
        self.folder, self.address, self.api = folder, address, new_api()
        self.access = AccessRules({"token": "user"}, {})
        self.allow("get list", "*")
        self.kubectl(f"echo 'Forwarding from {address} -> 8082'; {STAY}")
        for name in (SYSTEM, "other"):
            self.create("namespaces", "", namespace_body(name))

    def allow(self, verbs: str, resources: str, namespaces: str = "") -> None:
        rule = PolicyRule(*(frozenset(words.split()) for words in (verbs, "*", resources, "", namespaces)))
        self.access.rules = {"user": [rule]}

    def kubectl(self, script: str) -> None:
        (self.folder / "kubectl").write_text(f'#!/bin/sh\necho $$ "$@" >> {self.folder}/calls\n{script}\n')
        (self.folder / "kubectl").chmod(0o755)

    def calls(self) -> list[list[str]]:
        """The process ID and the arguments of each kubectl."""
        return [line.split() for line in (self.folder / "calls").read_text().splitlines()]

    def create(self, plural: str, namespace: str, body: dict[str, Any]) -> None:
        self.api.create(self.api.resources.named(plural), namespace, body)

    def scheduler(
        self,
        namespace: str = SYSTEM,
        holder: str = "host-0_1f",
        debug: str = "127.0.0.1:8082",
        args: Sequence[str] = (),
    ) -> None:
        container = {"name": "host", "image": "host", "args": [f"--debug-bind-address={debug}", *args]}
        sidecar = {"name": "logs", "image": "logs", "args": ["--namespaces=of-the-sidecar"]}
        for name in ("host-0", "host-1"):
            self.create(
                "pods", namespace, pod_body(name, spec={"containers": [sidecar, container]}, labels={})
            )
        self.create("leases", namespace, lease_body(LEASE, holderIdentity=holder))

    def runtime_pod(self, heartbeat_age: int = 0) -> None:
        self.create("pods", "team-a", pod_body())
        status = pod_object(probed_at=datetime.now(UTC) - timedelta(seconds=heartbeat_age))["status"]
        ResourceClient(self.api, "pods").merge("py-0", {"status": status}, "status")


@pytest.fixture
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Workstation]:
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    with in_thread(debug_address()) as address:
        here = Workstation(tmp_path, address)
        with serving(here.api, authorizer=here.access) as server:
            (tmp_path / "config").write_text(
                "current-context: c\n"
                "contexts: [{name: c, context: {cluster: c, user: u, namespace: team-a}}]\n"
                f"clusters: [{{name: c, cluster: {{server: '{server.url}'}}}}]\n"
                "users: [{name: u, user: {token: token}}]\n"
            )
            yield here
