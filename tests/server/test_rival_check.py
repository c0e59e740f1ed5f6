"""A scheduler outside a Pod does not start beside a leader of the same Runs."""

import asyncio
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from embedded.access_rules import AccessRules, PolicyRule
from embedded.api import new_api
from embedded.place import serving
from kruntimes_core.cli.main import main
from kruntimes_core.cluster.client.errors import unavailable
from kruntimes_core.cluster.client.resources import LEASE
from kruntimes_core.cluster.client.transport import Call, TransportError
from kruntimes_core.cluster.clock import SystemClock
from kruntimes_core.cluster.leader_election.leader_lookup import LeaderLookup
from kruntimes_core.cluster.scheduler.scheduler import Scheduler
from kruntimes_core.model.times import micro_time
from kruntimes_core.server import assembly
from realcluster.client import Reachable

SYSTEM = "kruntimes-system"
REFUSAL = f"the scheduler 'leader-0_1f' holds a live Lease in {SYSTEM} and may place the same Runs"


class Leaving(Scheduler):
    async def run(self):
        pass


def cluster(*, holder="leader-0_1f", age=0, arguments=(), has_pod=True):
    api = new_api()
    api.create(api.resources.named("namespaces"), None, {"metadata": {"name": SYSTEM}})
    renewed = micro_time(datetime.now(UTC) - timedelta(seconds=age))
    spec = {"holderIdentity": holder, "leaseDurationSeconds": 600, "renewTime": renewed}
    api.create(api.resources.named("leases"), SYSTEM, {"metadata": {"name": LEASE}, "spec": spec})
    if has_pod:
        container = {"name": "scheduler", "image": "scheduler", "args": ["--leader-elect", *arguments]}
        pod = {"metadata": {"name": "leader-0"}, "spec": {"containers": [container]}}
        api.create(api.resources.named("pods"), SYSTEM, pod)
    return api


@pytest.fixture
def start(tmp_path, monkeypatch):
    """Run the command for a user who may read these resources, and return its exit code."""

    def started(api, options="", readable=("*",), scheduler=Leaving):
        monkeypatch.setattr(assembly, "Scheduler", scheduler)
        rule = PolicyRule(frozenset({"get", "list"}), frozenset("*"), frozenset(readable))
        with serving(api, authorizer=AccessRules({"token": "user"}, {"user": [rule]})) as server:
            kubeconfig = Reachable(server.url, None, "token").kubeconfig_of("token", tmp_path)
            ports = ["--metrics-bind-address=0", "--health-probe-bind-address=0"]
            return main(["scheduler", f"--kubeconfig={kubeconfig}", *ports, *options.split()])

    return started


@pytest.mark.parametrize(
    ("leader", "options"),
    [
        ({}, ""),
        ({}, "--leader-elect --lease-namespace=default"),
        ({}, "--namespaces=a"),
        ({"has_pod": False}, ""),
        ({"arguments": ["--namespaces=a"]}, ""),
        ({"arguments": ["--namespaces=a,b"]}, "--namespaces=b,c"),
    ],
)
def test_it_refuses_beside_a_leader_of_the_same_runs(start, capfd, leader, options):
    assert start(cluster(**leader), options) == 2
    (line,) = capfd.readouterr().err.splitlines()
    assert REFUSAL in line


@pytest.mark.parametrize(
    ("leader", "options"),
    [
        ({}, "--dry-run"),
        ({}, f"--leader-elect --lease-namespace={SYSTEM}"),
        ({"arguments": ["--namespaces=a"]}, "--namespaces=b"),
        ({"has_pod": False}, "--namespaces=b"),
        ({"age": 602}, ""),
        ({"holder": ""}, ""),
    ],
)
def test_it_starts_if_it_competes_with_no_leader(start, leader, options):
    assert start(cluster(**leader), options) == 0


@pytest.mark.parametrize(("ahead", "age", "code"), [(700, 0, 2), (-700, 602, 0)])
def test_the_clock_of_the_api_server_decides_whether_a_lease_is_live(start, monkeypatch, ahead, age, code):
    class WrongClock(SystemClock):
        def now(self):
            right = super().now()
            return replace(right, wall=right.wall + timedelta(seconds=ahead))

    monkeypatch.setattr(assembly, "LeaderLookup", lambda transport, _: LeaderLookup(transport, WrongClock()))
    assert start(cluster(age=age)) == code


def test_a_leader_whose_pod_cannot_be_read_may_serve_any_namespace(start):
    assert start(cluster(arguments=["--namespaces=a"]), "--namespaces=b", readable=["leases"]) == 2


def test_it_needs_no_permission_for_leases(start):
    assert start(cluster(), readable=["pods"]) == 0


def test_it_does_not_look_in_a_pod(start, monkeypatch):
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", "1")
    assert start(cluster()) == 0


def test_it_writes_nothing_during_an_outage_and_refuses_after_it(start, monkeypatch, capfd):
    rival = LeaderLookup.rival
    unsent = []

    async def rival_after_the_write(*arguments):
        if not unsent:
            raise unavailable("list", "leases", "no connection")
        return await rival(*arguments)

    class Writing(Scheduler):
        def __init__(self, **arguments):
            super().__init__(**arguments)
            self.given_transport = arguments["transport"]
            self.told_to_stop = asyncio.Event()

        async def run(self):
            write = Call(method="POST", path="/api/v1/namespaces", body=b"{}", timeout_seconds=30)
            with pytest.raises(TransportError) as refused:
                await self.given_transport.request(write)
            unsent.append(refused.value)
            await self.told_to_stop.wait()

        def stop(self):
            self.told_to_stop.set()

    monkeypatch.setattr(LeaderLookup, "rival", rival_after_the_write)
    assert start(cluster(), scheduler=Writing) == 2
    assert REFUSAL in capfd.readouterr().err
