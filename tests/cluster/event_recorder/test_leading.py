"""Only the leader sends Events, and only during its term."""

import asyncio

import pytest
from virtual.calls import status, target
from virtual.scheduler_cluster import SchedulerCluster, play

from kruntimes_core.cluster.client.transport import Call, NotSentError, Response
from kruntimes_core.cluster.dry_run.comparer import DryRunSettings
from kruntimes_core.cluster.event_recorder.event import EventLane, EventOutcome, EventReason
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.testing.builders import make_pod, make_run
from tests.cluster.event_recorder.scene import AFTER, REPEAT, EventWay
from tests.cluster.leader_election.replicated_cluster import ReplicatedCluster
from tests.cluster.played import election_scene


async def refuse_renewals(call: Call) -> Response | None:
    """No renewal of the Lease works."""
    return status(500, "InternalError", "no") if target(call).verb == "put" else None


async def two(site: ReplicatedCluster) -> tuple[EventWay, EventWay]:
    """Start a leader and a standby, and return their transports for Events."""
    first, second = EventWay(), EventWay()
    site.replica("first", events=first.sink())
    await site.passes(5)
    site.replica("second", events=second.sink())
    await site.passes(1)
    assert site.leaders() == ["first"]
    return first, second


@election_scene()
async def test_a_standby_sends_no_events_and_reports_waiting_runs_once_it_leads(
    site: ReplicatedCluster,
) -> None:
    first, second = await two(site)
    site.run("r1")
    await site.passes(AFTER + 2)
    assert first.said() == [("r1", "FailedScheduling", 1)]
    assert second.calls == []
    await site.replicas[0].stop()
    await site.passes(3)
    assert site.leaders() == ["second"]
    await site.passes(AFTER + 2)
    assert second.said() == [("r1", "FailedScheduling", 1)]
    assert first.said() == [("r1", "FailedScheduling", 1)]


@election_scene()
async def test_a_standby_that_sees_a_pod_overcommitted_leaves_it_to_the_leader(
    site: ReplicatedCluster,
) -> None:
    site.pod("py-0", runs=1)
    first, second = await two(site)
    site.run("r1", pod="py-0")
    site.run("r2", pod="py-0")
    await site.passes(7)
    assert "RuntimePodOversold" in [reason for _, reason, _ in first.said()]
    assert second.calls == []
    counts = site.replicas[1].scheduler.event_recorder
    assert counts is not None
    assert counts.counts == {}


@pytest.mark.slow
@election_scene()
async def test_nothing_is_sent_after_the_renew_deadline(site: ReplicatedCluster) -> None:
    first, _ = await two(site)
    leader = site.replicas[0]
    for number in range(200):
        site.run(f"r{number:03}", runtime=f"rt-{number}")
    await site.passes(AFTER + 2)
    assert first.calls
    leader.lease_wire.after.append(refuse_renewals)
    while leader.leading:
        await site.passes(0.05)
    lost = asyncio.get_running_loop().time()
    await site.passes(30)
    assert max(at for at, _ in first.calls) <= lost
    # There was more to say until the very end.
    assert max(at for at, _ in first.calls) > lost - 1


@pytest.mark.heavy
@election_scene()
async def test_a_leader_that_was_suspended_past_the_deadline_sends_no_event(site: ReplicatedCluster) -> None:
    first, _ = await two(site)
    for number in range(200):
        site.run(f"r{number:03}", runtime=f"rt-{number}")
    await site.passes(AFTER + 2)
    sent = len(first.calls)
    site.replicas[0].clock.sleep_through(11)
    site.replicas[0].lease_wire.after.append(refuse_renewals)
    await site.passes(5)
    assert len(first.calls) == sent


@pytest.mark.parametrize(
    ("arrives", "outcome"), [(True, EventOutcome.CREATED), (False, EventOutcome.DROPPED)]
)
@election_scene()
async def test_an_event_in_flight_at_the_end_of_a_term_does_not_count_as_failed(
    site: ReplicatedCluster, arrives: bool, outcome: EventOutcome
) -> None:
    first, _ = await two(site)
    leader = site.replicas[0]

    async def sleeps(call: Call) -> Response | None:
        leader.clock.sleep_through(11)
        if not arrives:
            raise NotSentError("no connection")
        return None

    first.faults.append(sleeps)
    site.run("r1")
    await site.passes(AFTER + 1)
    recorder = leader.scheduler.event_recorder
    assert recorder is not None
    assert recorder.counts == {(EventReason.FAILED_SCHEDULING, outcome): 1}


@election_scene()
async def test_losing_the_lease_drops_queued_events_but_keeps_the_series_of_a_waiting_run(
    site: ReplicatedCluster,
) -> None:
    first, _ = await two(site)
    leader = site.replicas[0]
    await site.replicas[1].stop()
    site.run("r1")
    await site.passes(AFTER + 1)
    recorder = leader.scheduler.event_recorder
    assert recorder is not None
    for number in range(100):
        recorder.sources.overcommitted(make_pod("py-0"), make_run(f"x{number}"))
    leader.lease_wire.after.append(refuse_renewals)
    while leader.leading:
        await site.passes(0.05)
    await site.passes(3)
    leader.lease_wire.after.clear()
    await site.until(lambda: leader.scheduler.deciding, 30)
    assert recorder.lengths[EventLane.AT_ONCE] == 0
    await site.passes(REPEAT)
    assert first.of("r1")[0]["series"]["count"] == 2


@pytest.mark.parametrize("dry", [True, False])
def test_a_dry_run_sends_no_events(profiles: Profiles, dry: bool) -> None:
    way = EventWay()

    async def scene(site: SchedulerCluster) -> None:
        site.start()
        site.run("r1")
        await site.passes(3 * AFTER)
        assert bool(way.calls) is not dry

    play(profiles, scene, events=way.sink(), dry_run=DryRunSettings() if dry else None)
