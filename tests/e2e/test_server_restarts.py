"""API server and store are killed, started again and frozen under two schedulers, while Runs come and go."""

import time
from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack
from functools import partial
from pathlib import Path

import pytest

from realcluster.client import RUNS
from realcluster.leases import LeaseLog, seconds_between
from realcluster.scheduler import SchedulerProcess, running_scheduler
from realcluster.servers import Cluster
from tests.e2e.electing import LONG, SHORT, Figures, Join
from tests.e2e.traffic import Traffic

pytestmark = pytest.mark.benchmark

Away = Callable[[Cluster], AbstractContextManager[None]]

LONGEST_PAUSE_SECONDS = 4.0
"""Between two tries to list or watch (reference, kruntimes scheduler)."""
STARTING_SECONDS = 5.0
"""The Retry-After of a kube-apiserver that has not installed all its paths (its `notfoundhandler`)."""
CRASH_SECONDS = SHORT.lease + 2.0
MOST_LINES = 40
"""What a scheduler may log of one outage: each of what is wrong, when it begins, changes and ends."""


def came_back(
    what: str, cluster: Cluster, fault: float, traffic: Traffic, leases: LeaseLog, bound: float
) -> Figures:
    """Measure the recovery from an outage that began at `fault`, without the outage itself."""
    cluster.wait_until_ready()
    back = time.monotonic()
    bound_at = traffic.next_bind(cluster.version_of(RUNS))
    leases.wait(lambda record: record.heard_at > back)
    return Figures(
        f"{what}, away for {back - fault:.1f} s",
        leaderless=max(seconds_between(*leases.longest_silence(fault)) - (back - fault), 0.0),
        bound=bound,
        until_bind=bound_at - back,
    )


def is_ready(scheduler: SchedulerProcess) -> bool:
    return scheduler.get("probes", "/readyz") == (200, "ok\n")


def misses_the_lease(scheduler: SchedulerProcess) -> bool:
    return "[-]lease failed: cannot" in scheduler.get("probes", "/readyz")[1]


def outlasted(schedulers: list[SchedulerProcess], lines: list[int]) -> None:
    """Check that both schedulers survived the outage without excessive logging."""
    for scheduler, before in zip(schedulers, lines, strict=True):
        scheduler.wait_until(partial(is_ready, scheduler))
        assert scheduler.get("probes", "/livez")[0] == 200
        assert len(scheduler.lines) - before <= MOST_LINES, scheduler.lines[before:]
        assert scheduler.metric("oversold_pods_total") == 0


@pytest.mark.parametrize("server", ["kube-apiserver", "etcd"])
def test_the_leader_keeps_its_lease_through_a_quick_server_restart(
    cluster: Cluster, traffic: Traffic, join: Join, lease_log: LeaseLog, server: str
) -> None:
    schedulers = [join(LONG), join(LONG)]
    traffic.passes(8)
    holder, lines = lease_log.last.holder, [len(scheduler.lines) for scheduler in schedulers]
    fault = time.monotonic()
    with (cluster.server if server == "kube-apiserver" else cluster.etcd).killed():
        pass
    bound = LONG.retry + LONGEST_PAUSE_SECONDS + (STARTING_SECONDS if server == "kube-apiserver" else 0)
    figures = came_back(f"{server} restarted", cluster, fault, traffic, lease_log, bound)
    figures.check()
    traffic.passes(8)
    traffic.settle()
    outlasted(schedulers, lines)
    assert (lease_log.transitions, lease_log.last.holder) == (0, holder)
    assert [scheduler.metric("lease_terms_total") for scheduler in schedulers] == [1, 0]


def test_a_scheduler_that_starts_while_the_server_is_away_waits_for_it(
    cluster: Cluster, namespace: str, tmp_path: Path
) -> None:
    flags = (f"--namespaces={namespace}", f"--lease-namespace={namespace}", *SHORT.flags)
    with ExitStack() as running:
        with cluster.server.killed():
            scheduler = running.enter_context(running_scheduler(cluster, cluster.token, tmp_path, *flags))
            scheduler.says_like("cannot reach the API server at https://.*: no connection")
            scheduler.says_like("cannot list pods")
            status, why = scheduler.get("probes", "/readyz")
            assert (status, scheduler.get("probes", "/healthz")[0]) == (503, 200)
            assert "cannot list pods: the API server cannot be reached" in why
        cluster.wait_until_ready()
        scheduler.says("deciding")
        scheduler.wait_until(partial(is_ready, scheduler))


AWAY: dict[str, Away] = {
    "kube-apiserver killed": lambda cluster: cluster.server.killed(),
    "etcd killed": lambda cluster: cluster.etcd.killed(),
    "etcd frozen": lambda cluster: cluster.etcd.frozen(),
}


@pytest.mark.parametrize("away", AWAY.values(), ids=AWAY)
def test_one_scheduler_leads_again_after_an_outage_longer_than_the_lease(
    cluster: Cluster,
    traffic: Traffic,
    join: Join,
    lease_log: LeaseLog,
    away: Away,
    request: pytest.FixtureRequest,
) -> None:
    schedulers = [join(), join()]
    traffic.passes(8)
    lines = [len(scheduler.lines) for scheduler in schedulers]
    fault = time.monotonic()
    with away(cluster):
        schedulers[0].says("not leading any more")
        for scheduler in schedulers:
            scheduler.wait_until(partial(misses_the_lease, scheduler))
            scheduler.wait_until(lambda: time.monotonic() - lease_log.last.heard_at > SHORT.lease)
            assert scheduler.get("probes", "/livez")[0] == 200
    what = request.node.callspec.id
    bound = CRASH_SECONDS + (STARTING_SECONDS if what == "kube-apiserver killed" else 0)
    figures = came_back(what, cluster, fault, traffic, lease_log, bound)
    figures.check()
    traffic.passes(8)
    traffic.settle()
    outlasted(schedulers, lines)
    assert sum(scheduler.metric("leading") for scheduler in schedulers) == 1
    assert sum(scheduler.metric("lease_terms_total") for scheduler in schedulers) == 2
