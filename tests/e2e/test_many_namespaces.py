"""A leader with many namespaces keeps its Lease and places its Runs, on the CPU that the chart requests."""

import time
from contextlib import closing, nullcontext
from dataclasses import replace

import pytest

import needs
from embedded.bodies import pod_body, run_body
from realcluster.access import ELECTING_RULES, RULES, make_namespace
from realcluster.balancer import balancer_of
from realcluster.client import PODS, RUNS, KeptClient
from realcluster.scheduler import running_scheduler
from realcluster.workload import now_text
from tests.e2e.electing import LONG
from tests.e2e.impatient import IMPATIENT
from tests.e2e.throttling import tenth_of_a_core
from timed import TIMED

NAMESPACES = 100 if TIMED else 12


def namespace_with_a_run(client):
    namespace = make_namespace(client)
    client.create(PODS, pod_body(annotations={"kruntimes.io/capacity.runs": "1"}), namespace)
    beat = {"type": "kruntimes.io/RuntimedReady", "status": "True", "lastProbeTime": now_text()}
    status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}, beat]}
    client.patch(PODS, "py-0", {"status": status}, namespace, "status")
    client.create(RUNS, run_body(), namespace)
    return namespace


@needs.PROC
@pytest.mark.benchmark
def test_a_leader_of_many_namespaces_keeps_its_lease(cluster, namespace, service_account, tmp_path):
    token = service_account([*RULES, *ELECTING_RULES], cluster_wide=True).token
    with closing(KeptClient(cluster.client())) as client:
        names = [namespace_with_a_run(client) for _ in range(NAMESPACES)]
    flags = [f"--namespaces={','.join(names)}", f"--lease-namespace={namespace}"]
    flags += ["--leader-elect"] if TIMED else LONG.flags
    server = cluster.client()

    def is_placed(name):
        return server.get(RUNS, "r1", name).body.get("status", {}).get("phase") == "Scheduled"

    with running_scheduler(cluster, token, tmp_path, *flags) as scheduler:
        scheduler.says("listening")
        began = time.monotonic()
        with tenth_of_a_core(scheduler) if TIMED else nullcontext():
            scheduler.says("deciding", 240)
            for name in names:
                scheduler.wait_until(lambda name=name: is_placed(name), 60)
        print(f"{NAMESPACES} namespaces: all placed after {time.monotonic() - began:.0f} s")  # noqa: T201
        assert scheduler.metric("lease_terms_total") == 1
        assert not scheduler.said("not leading any more")


def test_the_idle_watches_of_many_namespaces_reuse_their_connections(cluster, service_account, tmp_path):
    """A TLS handshake for each new watch would multiply the CPU time of an idle scheduler."""
    account = service_account(RULES, cluster_wide=True)
    with closing(KeptClient(cluster.client())) as client:
        flag = f"--namespaces={','.join(make_namespace(client) for _ in range(30))}"

    def watches():
        """The audit log has each watch twice: when it opens, and when it ends."""
        return sum(one.verb == "watch" for one in cluster.audit.of(account.namespace, account.name)) // 2

    with balancer_of(cluster.url) as balancer:
        counted = replace(cluster, url=balancer.url)
        with running_scheduler(counted, account.token, tmp_path, flag, program=IMPATIENT) as scheduler:
            scheduler.says("deciding")
            scheduler.wait_until(lambda: watches() >= 150, 90)
            connections, before = balancer.accepted, watches()
            scheduler.wait_until(lambda: watches() >= before + 180, 90)
            assert balancer.accepted - connections < (watches() - before) / 3
