"""A replica logs who the leader is: once at first, and again when the leader changes."""

from scraping import scraped
from tests.cluster.leader_election.replica import Replica
from tests.cluster.leader_election.replicated_cluster import ReplicatedCluster
from tests.cluster.leader_election.wire import LEASE_NAMESPACE
from tests.cluster.played import election_scene

TEXTS = ("standing by", "new leader elected", "leading ", "not leading any more")


def said(replica: Replica) -> list[str]:
    """Its lines about who leads, without the time."""
    lines = [line.split(maxsplit=2)[2] for line in replica.log.splitlines() if " INFO " in line]
    return [line for line in lines if line.startswith(TEXTS)]


@election_scene()
async def test_a_standby_says_once_who_leads_and_since_when(site: ReplicatedCluster) -> None:
    _, second = await site.pair()
    acquired = site.leases.spec["acquireTime"]
    await site.passes(60)
    assert said(second) == [f"standing by namespace={LEASE_NAMESPACE} holder=first since={acquired}"]


@election_scene()
async def test_a_standby_logs_a_new_leader_or_its_own_takeover(site: ReplicatedCluster) -> None:
    first, second = await site.pair()
    third = site.replica("third")
    await site.passes(2)
    await first.stop()
    await site.until(lambda: second.leading or third.leading, 3)
    await site.passes(5)
    taker, other = (second, third) if second.leading else (third, second)
    assert [line.split(" namespace=")[0] for line in said(taker)] == ["standing by", "leading"]
    assert said(other)[1:] == [
        f"new leader elected namespace={LEASE_NAMESPACE} holder={taker.identity}"
        f" since={site.leases.spec['acquireTime']}"
    ]


@election_scene()
async def test_a_leader_that_lost_the_lease_logs_the_new_holder(site: ReplicatedCluster) -> None:
    first = site.replica("first")
    await site.passes(5)
    assert first.leading
    site.leases.write(holderIdentity="usurper")
    await site.passes(5)
    standing_by = said(first)[-1]
    assert standing_by.startswith(f"standing by namespace={LEASE_NAMESPACE} holder=usurper")


@election_scene()
async def test_the_log_omits_the_time_if_the_lease_has_no_acquire_time(site: ReplicatedCluster) -> None:
    site.leases.write(holderIdentity="odd", leaseDurationSeconds=15, acquireTime=None)
    ours = site.replica("ours")
    await site.passes(2)
    assert said(ours) == [f"standing by namespace={LEASE_NAMESPACE} holder=odd"]


@election_scene()
async def test_a_replica_that_finds_the_lease_free_logs_no_standby_line(site: ReplicatedCluster) -> None:
    ours = site.replica("ours")
    await site.until(lambda: ours.leading, 17)
    assert [line.split()[0] for line in said(ours)] == ["leading"]


@election_scene()
async def test_the_metrics_show_the_leader_its_terms_and_its_requests(site: ReplicatedCluster) -> None:
    first, _ = await site.pair()
    shown = scraped(first.scheduler.metrics).decode()
    for line in ("_leading 1.0", "_lease_terms_total 1.0", '{outcome="done",verb="create"} 1.0'):
        assert f"{line}\n" in shown
