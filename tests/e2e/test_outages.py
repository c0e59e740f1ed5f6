"""The scheduler reports and survives API server outages, network faults and revoked permissions."""

import pytest
from virtual.calls import status

from faultproxy.faults import Fault, Match
from faultproxy.proxy import FaultProxy
from kruntimes_core.cluster.client.transport import Response
from realcluster.access import RULES, change_rules
from realcluster.client import PODS, Client
from realcluster.fixtures import ServiceAccounts
from realcluster.servers import Cluster
from realcluster.workload import Workload, placed
from tests.e2e.impatient import IMPATIENT
from tests.e2e.schedulers import Start


@pytest.mark.parametrize("watching", ["runs", "pods", None])
def test_connections_that_fell_silent_are_given_up(
    work: Workload, proxy: FaultProxy, start: Start, watching: str | None
) -> None:
    work.pod("py-0", ready=False)
    start(by=proxy, program=IMPATIENT)
    proxy.black_hole(watching)
    work.run("r")
    work.beat("py-0")
    assert work.wait_for("r", placed)["assignedPod"] == "py-0"


def test_a_run_is_placed_although_the_connection_of_its_bind_fell_silent(
    work: Workload, proxy: FaultProxy, start: Start
) -> None:
    bind = proxy.disturb(Match("patch", "runs"), Fault(holds_request=True))
    work.pod("py-0", runs=1)
    work.run("r1")
    scheduler = start(by=proxy, program=IMPATIENT)
    bind.hit()
    proxy.black_hole()
    work.run("r2")
    work.wait_for("r1", placed)
    work.end(["r1"])
    work.wait_for("r2", placed)
    assert scheduler.metric("requests_total", request="bind", outcome="OutcomeUnknown") == 1


def _overloaded(proxy: FaultProxy, verb: str, plural: str, *replies: Response) -> None:
    for reply in replies:
        proxy.disturb(Match(verb, plural), Fault(forwarded=False, answer=reply))


def test_an_overloaded_server_fails_readiness_until_it_recovers(
    work: Workload, proxy: FaultProxy, start: Start
) -> None:
    work.pod("py-0")
    scheduler = start(by=proxy)
    busy, down = status(429, "TooManyRequests", retry_after="1"), status(503, "ServiceUnavailable")
    _overloaded(proxy, "watch", "runs", status(410, "Expired"))
    _overloaded(proxy, "list", "runs", busy, down, busy)
    _overloaded(proxy, "watch", "pods", *[status(500, "InternalError")] * 3)
    _overloaded(proxy, "patch", "runs", busy)
    proxy.streams("runs").cut()
    proxy.streams("pods").cut()
    scheduler.says("not deciding")
    scheduler.says_like("cannot list runs.kruntimes.io in .*: the API server responded with 429")
    code, why = scheduler.get("probes", "/readyz")
    assert code == 503
    assert "the API server does not respond as it should" in why
    work.run("r")
    work.wait_for("r", placed)
    assert scheduler.get("probes", "/readyz") == (200, "ok\n")
    assert proxy.count("list", "runs") == 5
    assert proxy.count("patch", "runs") == 2


def test_a_revoked_permission_is_reported_and_recovery_needs_no_restart(
    cluster: Cluster, work: Workload, proxy: FaultProxy, start: Start, service_account: ServiceAccounts
) -> None:
    account = service_account(RULES)
    scheduler = start(by=proxy, token=account.token)
    without_pods = [rule for rule in RULES if rule["resources"] != ["pods"]]
    change_rules(cluster, account, without_pods)
    refused = cluster.client(account.token)
    cluster.server.wait_until(lambda: _refused(refused, work.namespace), 20, "refusal of pods")
    proxy.streams("pods").cut()
    scheduler.says_like(f"cannot watch pods in {work.namespace}: forbidden: grant the verb")
    code, why = scheduler.get("probes", "/readyz")
    assert code == 503
    assert "cannot watch pods: forbidden" in why
    assert f"cannot watch pods in {work.namespace}: forbidden" in scheduler.get("debug", "/checks")[1]
    assert scheduler.get("probes", "/healthz")[0] == 200
    work.pod("py-0")
    work.run("r")
    assert work.phases() == {"r": ""}
    change_rules(cluster, account, RULES)
    work.wait_for("r", placed)
    assert scheduler.get("probes", "/readyz") == (200, "ok\n")


def _refused(client: Client, namespace: str) -> bool:
    return client.list(PODS, namespace).status == 403


def test_a_watch_in_which_nothing_happens_is_resumed_without_a_list(work, proxy, start):
    work.pod("py-0")
    start(by=proxy, program=IMPATIENT)
    for plural in ("runs", "persistentworkspaces"):
        proxy.streams(plural).wait_opened(3)
        assert proxy.count("list", plural) == 1
    work.run("r")
    work.wait_for("r", placed)
