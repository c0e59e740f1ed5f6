"""A replica takes the Lease only after seeing it unchanged for its duration, by the replica's own clock."""

import asyncio
import re
from typing import Any

import pytest
from virtual.calls import status, target

from kruntimes_core.cluster.client.transport import Call, Response
from scraping import scraped
from tests.cluster.leader_election.replicated_cluster import ReplicatedCluster
from tests.cluster.leader_election.wire import LEASE_NAMESPACE
from tests.cluster.played import election_scene

GO = {
    "holderIdentity": "kruntimes-scheduler-5d9c7b6f4-x2k8p_0f8c2f7e-1b2c-4d3e-8f90-a1b2c3d4e5f6",
    "leaseDurationSeconds": 15,
    "acquireTime": "2025-12-24T18:00:00.123456Z",
    "renewTime": "2026-01-02T03:04:05.000001Z",
    "leaseTransitions": 6,
}
"""What a Go elector writes."""


async def renewed(site: ReplicatedCluster, seconds: float) -> None:
    """Let a Go elector renew for some time."""
    end = asyncio.get_running_loop().time() + seconds
    number = 0
    while asyncio.get_running_loop().time() < end:
        number += 1
        site.leases.write(renewTime=f"2026-01-02T03:04:06.{number:06}Z")
        await site.passes(2)


@election_scene()
async def test_a_record_is_written_as_go_electors_write_it(site: ReplicatedCluster) -> None:
    await site.pair()
    await site.passes(4)
    spec = site.leases.spec
    assert spec.keys() == GO.keys()
    assert (spec["holderIdentity"], spec["leaseDurationSeconds"]) == ("first", 15)
    assert spec["leaseTransitions"] == 0
    times = [spec["acquireTime"], spec["renewTime"]]
    assert all(re.fullmatch(r"2026-01-02T03:04:\d\d\.\d{6}Z", time) for time in times)
    assert times[0] < times[1]
    assert site.longest_without_lease_write("first") == pytest.approx(2, abs=0.01)


@election_scene()
async def test_a_go_programs_lease_is_honoured_and_then_taken_over(site: ReplicatedCluster) -> None:
    site.leases.write(**GO)
    ours = site.replica("ours")
    await renewed(site, 60)
    assert not ours.leading
    assert ours.why_not_ready() == []
    assert site.leases.spec["leaseTransitions"] == 6
    waited = await site.until(lambda: ours.leading, 17)
    assert waited >= 15 - 2
    assert site.leases.spec["leaseTransitions"] == 7
    assert site.leases.spec["acquireTime"] > "2026-01-02T03:05"


@election_scene()
async def test_a_lease_that_a_go_program_released_is_taken_at_once(site: ReplicatedCluster) -> None:
    site.leases.write(**GO)
    ours = site.replica("ours")
    await renewed(site, 10)
    site.leases.write(holderIdentity="", leaseDurationSeconds=1)
    await site.until(lambda: ours.leading, 0.6)
    assert site.leases.spec["leaseTransitions"] == 7
    assert site.leases.spec["leaseDurationSeconds"] == 15


@pytest.mark.parametrize(("seconds", "least"), [(3, 3), (40, 40), (None, 15)])
@election_scene()
async def test_a_standby_waits_for_the_duration_that_is_written_in_the_lease(
    site: ReplicatedCluster, seconds: int | None, least: float
) -> None:
    site.leases.write(**{**GO, "leaseDurationSeconds": seconds})
    ours = site.replica("ours")
    waited = await site.until(lambda: ours.leading, least + 2)
    assert waited >= least


@pytest.mark.parametrize("renew_time", [None, "1999-01-01T00:00:00.000000Z", "2099-01-01T00:00:00.000000Z"])
@election_scene()
async def test_the_renew_time_in_a_lease_does_not_decide_when_it_expires(
    site: ReplicatedCluster, renew_time: str | None
) -> None:
    site.leases.write(**{**GO, "renewTime": renew_time})
    ours = site.replica("ours")
    waited = await site.until(lambda: ours.leading, 17)
    assert waited >= 15


@pytest.mark.heavy
@pytest.mark.parametrize("skew", [600, -600])
@election_scene()
async def test_a_standby_with_clock_skew_takes_the_lease_only_after_the_leader_crashes(
    site: ReplicatedCluster, skew: float
) -> None:
    first = site.replica("first")
    await site.passes(5)
    second = site.replica("second", skew_seconds=skew)
    await site.passes(120)
    assert site.leaders() == ["first"]
    await first.crash()
    waited = await site.until(lambda: second.leading, 17)
    assert waited >= 13
    assert site.leases.spec["leaseTransitions"] == 1


@pytest.mark.heavy
@pytest.mark.parametrize(("standby_skew", "binds"), [(0, 1), (20, 0)])
@election_scene()
async def test_stopping_a_leader_with_a_fast_clock_helps_if_the_standbys_clock_is_right(
    site: ReplicatedCluster, standby_skew: float, binds: int
) -> None:
    """The runbook HeartbeatsStale gives this advice."""
    site.pod("py-0")
    first = site.replica("first", skew_seconds=20)
    await site.passes(5)
    second = site.replica("second", skew_seconds=standby_skew)
    site.more_runs(1)
    await site.passes(30)
    assert (first.leading, len(site.traffic.binds)) == (True, 0)
    await first.stop()
    await site.passes(3)
    assert (second.leading, len(site.traffic.binds)) == (True, binds)


@pytest.mark.parametrize("seconds", [3600, -3600])
@election_scene()
async def test_a_leader_keeps_leading_when_its_wall_clock_jumps(
    site: ReplicatedCluster, seconds: float
) -> None:
    first, second = await site.pair()
    first.clock.jump(seconds)
    await site.passes(60)
    assert site.leaders() == ["first"]
    assert (first.elector.terms, second.elector.terms) == (1, 0)


@election_scene()
async def test_a_replica_whose_identity_is_a_prefix_of_the_holders_does_not_lead(
    site: ReplicatedCluster,
) -> None:
    ten = site.replica("host-10")
    await site.passes(5)
    one = site.replica("host-1")
    await site.passes(60)
    assert (ten.leading, one.leading) == (True, False)


@election_scene()
async def test_a_restarted_process_waits_for_its_previous_lease_to_expire(site: ReplicatedCluster) -> None:
    before = site.replica("pod-a_1")
    await site.until(lambda: before.leading, 5)
    await before.crash()
    await site.passes(3)
    after = site.replica("pod-a_2")
    waited = await site.until(lambda: after.leading, 17)
    assert waited >= 15
    assert site.leases.spec["leaseTransitions"] == 1


@election_scene()
async def test_three_replicas_that_start_at_once_elect_one_leader(site: ReplicatedCluster) -> None:
    replicas = [site.replica(f"host_{number}") for number in range(3)]
    await site.passes(60)
    assert len(site.leaders()) == 1
    assert sorted(one.elector.terms for one in replicas) == [0, 0, 1]
    assert site.leases.spec["leaseTransitions"] == 0


@election_scene()
async def test_if_two_replicas_race_for_a_free_lease_one_gets_a_conflict(site: ReplicatedCluster) -> None:
    site.leases.write(**{**GO, "holderIdentity": ""})
    both = [site.replica(name) for name in ("one", "two")]

    async def slow(call: Call) -> Response | None:
        if target(call).verb == "put":
            await asyncio.sleep(1)
        return None

    for one in both:
        one.lease_wire.after.append(slow)
    await site.passes(2.5)
    assert len(site.leaders()) == 1
    assert sum(one.elector.lock.outcomes["update", "conflict"] for one in both) == 1


@election_scene()
async def test_a_replica_leads_even_if_the_response_to_its_takeover_was_lost(site: ReplicatedCluster) -> None:
    """The write succeeded, which the replica learns when it next reads the Lease."""
    site.leases.write(**{**GO, "holderIdentity": ""})
    lost: list[Any] = []

    async def loses(call: Call) -> Response | None:
        if target(call).verb == "put" and not lost:
            lost.append(await site.api.request(call))
            return status(504, "Timeout")
        return None

    ours = site.replica("ours")
    ours.lease_wire.after.append(loses)
    await site.until(lambda: ours.leading, 3)
    assert lost[0].status == 200
    assert site.leases.spec["leaseTransitions"] == 7


@election_scene()
async def test_a_standby_reads_twice_a_second_and_writes_nothing(site: ReplicatedCluster) -> None:
    site.pod("py-0", runs=1)
    _, second = await site.pair()
    before = second.elector.lock.outcomes["get", "done"]
    site.more_runs(3)
    await site.passes(60)
    assert second.elector.lock.outcomes["get", "done"] - before == pytest.approx(120, abs=3)
    assert [one for one in site.traffic.sent if one.replica == "second"] == []
    assert second.why_not_ready() == []
    assert second.scheduler.engine.sizes["runs"] == 3


@election_scene()
async def test_probes_say_who_leads(site: ReplicatedCluster) -> None:
    first, second = await site.pair()

    def note(replica: Any) -> list[str]:
        return [check.note for check in replica.scheduler.ready() if check.name == "lease"]

    assert note(first) == ["leading"]
    assert note(second) == ["standby; held by 'first'"]
    shown = [scraped(one.scheduler.metrics).decode() for one in (first, second)]
    assert ["kruntimes_scheduler_leading 1.0" in text for text in shown] == [True, False]


@pytest.mark.parametrize(("verb", "why"), [("get", "cannot get"), ("post", "cannot create")])
@election_scene()
async def test_a_missing_permission_is_reported_and_granting_it_needs_no_restart(
    site: ReplicatedCluster, verb: str, why: str
) -> None:
    ours = site.replica("ours")

    async def forbidden(call: Call) -> Response | None:
        said = 'User "ours" cannot do resource "leases"'
        return status(403, "Forbidden", said) if target(call).verb == verb else None

    ours.lease_wire.after.append(forbidden)
    await site.passes(15)
    assert not ours.leading
    (problem,) = ours.why_not_ready()
    leases = f"leases.coordination.k8s.io in {LEASE_NAMESPACE}"
    assert problem.startswith(f"{why} {leases}: forbidden: grant the verb")
    assert (ours.log.count(why), ours.log.count("grant the verb")) == (2, 1)
    ours.lease_wire.after.clear()
    await site.until(lambda: ours.leading, 5)
    assert ours.why_not_ready() == []


@election_scene()
async def test_a_missing_lease_namespace_is_reported(site: ReplicatedCluster) -> None:
    ours = site.replica("ours")

    async def missing(call: Call) -> Response | None:
        body = b'{"kind": "Status", "reason": "NotFound", "details": {"kind": "namespaces", "name": "x"}}'
        return Response(404, body)

    ours.lease_wire.after.append(missing)
    await site.passes(10)
    (problem,) = ours.why_not_ready()
    assert "there is no such namespace: create it, or give --lease-namespace" in problem
