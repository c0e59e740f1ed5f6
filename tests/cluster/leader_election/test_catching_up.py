"""A new leader with many Runs proves that its cache is current, and lists them only if it cannot."""

import asyncio
from dataclasses import replace
from itertools import cycle

import pytest
from virtual.calls import always, cut, one_by_one, status, target, without_role
from virtual.transport import Stream

from kruntimes_core.cluster.client.resources import RUNS
from kruntimes_core.cluster.informers import reflector
from scraping import scraped
from tests.cluster.played import election_scene

FEW = 5


def start(site, name, **options):
    replica = site.replica(name, **options)
    replica.scheduler._informers.few_runs = FEW
    return replica


async def pair(site, stored=FEW + 1):
    for number in range(stored):
        site.run(f"ended-{number}", phase="Succeeded")
    first = start(site, "first")
    await site.passes(10)
    second = start(site, "second")
    await site.passes(1)
    assert (first.scheduler.deciding, second.leading) == (True, False)
    return first, second


def is_later_page(call):
    return target(call).kind == ("list", "runs") and "continue" in dict(call.query)


def lists(site, namespace=None):
    """Return how many lists of Runs were begun."""
    return sum(
        what.kind == ("list", "runs") and what.namespace == namespace and not is_later_page(call)
        for _, what, call in site.api.calls
    )


def interrupt_every_list(site):
    """Give lists two pages, of which the second fails once."""
    site.api.page_size = FEW
    fates = cycle([status(429), None])

    async def fault(call):
        return next(fates) if is_later_page(call) else None

    site.api.faults.append(fault)


async def take_over(site, first, second):
    """Return how many lists of Runs the takeover needed."""
    before = lists(site)
    await first.stop()
    await site.until(lambda: second.scheduler.deciding, 5)
    return lists(site) - before


async def assert_a_takeover_finds_the_restored_run(site, leader, standby, name):
    """The standby believes that this Run has ended. As the leader it must list, and leave its slot alone."""
    assert not standby.scheduler.engine.find("team-a", name).observation.active
    assert await take_over(site, leader, standby) == 1
    site.run("new")
    await site.passes(5)
    assert site.pod_of("new") is None


@pytest.mark.parametrize(("stored", "expected"), [(FEW, (3, 1)), (FEW + 1, (2, 0))])
@election_scene()
async def test_a_cold_start_and_a_takeover_list_again_only_if_the_runs_are_few(site, stored, expected):
    first, second = await pair(site, stored)
    assert (lists(site), await take_over(site, first, second)) == expected


@election_scene()
async def test_runs_that_came_and_went_by_the_watch_count_towards_the_size(site):
    first, second = await pair(site, 0)
    site.more_runs(FEW + 2)
    site.delete("r0001")
    await site.passes(1)
    assert await take_over(site, first, second) == 0
    third = start(site, "third")
    await site.passes(1)
    site.delete("r0002")
    await site.passes(1)
    assert await take_over(site, second, third) == 1


@pytest.mark.parametrize(("lag", "listed"), [(2, 0), (60, 1)])
@election_scene()
async def test_a_new_leader_whose_watch_lags_sees_the_last_bind_before_it_decides(site, lag, listed):
    first, second = await pair(site)
    site.run("r1")
    site.run("r2")
    await site.passes(1)
    site.api.lag_seconds["runs"] = lag
    site.pod("py-0", runs=1)
    await site.until(lambda: site.pod_of("r1"), 1)
    site.api.lag_seconds["runs"] = lag - 1
    assert await take_over(site, first, second) == listed
    assert second.scheduler.engine.find("team-a", "r1").observation.active
    assert second.scheduler.leadership.catch_up_seconds == pytest.approx(min(lag, 3), abs=0.1)
    await site.passes(10)
    assert site.pod_of("r2") is None


@election_scene()
async def test_a_watch_that_ends_before_it_has_reached_the_version_of_the_server_proves_nothing(
    site, monkeypatch
):
    async def chunks(stream, usual=Stream.chunks):
        if stream.plural != "runs":  # a new watch of Runs ends without an event or an error
            async for chunk in usual(stream):
                yield chunk

    first, second = await pair(site)
    site.run("r1")
    site.run("r2")
    await site.passes(1)
    for stream in site.api.streams:
        stream.silence(stream.plural == "runs")
    site.pod("py-0", runs=1)
    await site.until(lambda: site.pod_of("r1"), 1)
    with monkeypatch.context() as patch:
        patch.setattr(Stream, "chunks", chunks)
        assert await take_over(site, first, second) == 1
    assert second.scheduler.engine.find("team-a", "r1").observation.active
    await site.passes(10)
    assert site.pod_of("r2") is None


@pytest.mark.parametrize("verb", ["version", "watch"])
@election_scene()
async def test_the_runs_are_listed_if_a_request_of_the_proof_fails(site, verb):
    first, second = await pair(site)
    site.api.faults.append(one_by_one((verb, "runs"), status(500)))
    assert await take_over(site, first, second) == 1


@election_scene()
async def test_the_runs_are_listed_after_a_restore_that_the_versions_do_not_show(site):
    site.pod("py-0", runs=1)
    first, second = await pair(site)
    site.run("old", pod="py-0")
    backup = site.backup()
    site.end("old")
    await site.passes(0.5)
    reached = site.server.api.store.version
    site.restore(backup, bump=False)
    while site.server.api.store.version < reached + 20:
        site.beat_all()
        site.leases.write(leaseTransitions=site.server.api.store.version)
    await site.passes(3)
    await assert_a_takeover_finds_the_restored_run(site, first, second, "old")


@election_scene()
async def test_the_runs_are_listed_after_a_restore_between_two_pages_of_the_last_list(site):
    async def restore_before_the_second_page(call):
        if not is_later_page(call):
            return
        site.api.faults.clear()
        reached = site.server.api.store.version
        site.restore(backup, bump=False)
        while site.server.api.store.version < reached:
            site.beat_all()
        raise cut()

    site.api.page_size = FEW
    site.pod("py-0", runs=1)
    first, second = await pair(site)
    await second.stop()
    site.run("active", pod="py-0")
    backup = site.backup()
    site.end("active")
    site.api.faults.append(restore_before_the_second_page)
    third = start(site, "third")
    await site.passes(3)
    await assert_a_takeover_finds_the_restored_run(site, first, third, "active")


@election_scene()
async def test_a_list_of_several_pages_is_not_repeated_if_none_of_them_failed(site):
    site.api.page_size = FEW
    first, second = await pair(site)
    assert await take_over(site, first, second) == 0


@election_scene()
async def test_a_new_leader_decides_although_its_own_list_is_interrupted_too(site):
    interrupt_every_list(site)
    first, second = await pair(site)
    await site.passes(2)
    assert await take_over(site, first, second) == 1


@election_scene()
async def test_the_runs_are_listed_if_the_lease_is_taken_while_a_list_hangs(site):
    async def hang_once(call):
        if target(call).kind == ("list", "runs"):
            site.api.faults.clear()
            await asyncio.sleep(50)

    first, second = await pair(site)
    (runs,) = (one for one in second.scheduler._informers.reflectors if one.handler.resource is RUNS)
    runs.handler = replace(runs.handler, behind=lambda: True)  # a list follows a watch that did not break
    site.api.faults.append(hang_once)
    await site.until(lambda: not site.api.faults, 45)
    assert await take_over(site, first, second) == 1


@election_scene()
async def test_a_standby_lists_more_and_more_rarely_while_every_list_is_interrupted(site, monkeypatch):
    async def watches_until_a_list():
        before = lists(site)
        for watches in range(1, 10):
            await site.passes(reflector.STREAM_SECONDS)
            if lists(site) > before:
                return watches
        return None

    monkeypatch.setattr(reflector, "_STANDBY_LIST_SECONDS", 15.0)
    monkeypatch.setattr(reflector, "_LONGEST_STANDBY_LIST_SECONDS", 70.0)
    interrupt_every_list(site)
    await pair(site)
    await site.passes(10)
    assert [await watches_until_a_list() for _ in range(2)] == [1, 2]
    site.api.faults.clear()
    assert await watches_until_a_list() == 2
    for stream in site.api.streams:
        stream.cut()
    await site.passes(5)
    assert await watches_until_a_list() == 1


@pytest.mark.heavy
@pytest.mark.parametrize("end", ["cut", "end"])
@election_scene()
async def test_a_standby_lists_after_a_broken_watch_but_at_most_every_few_minutes(site, end):
    first, second = await pair(site)
    for _ in range(4):
        for stream in site.api.streams:
            getattr(stream, end)()
        await site.passes(55)
    assert (lists(site), first.elector.terms) == (3, 1)
    await site.passes(600)
    assert lists(site) == 3
    assert await take_over(site, first, second) == 0


@election_scene()
async def test_the_pages_of_a_paused_namespace_from_before_the_takeover_are_dropped(site):
    async def later_pages_fail(call):
        return status(429) if "continue" in dict(call.query) else None

    site.api.page_size = 1
    site.more_runs(2)
    first = site.replica("first", namespaces=["team-a", "other"])
    await site.passes(5)
    second = site.replica("second", namespaces=["team-a", "other"])
    second.wire.after.append(later_pages_fail)
    await site.passes(1)
    site.pod("py-0", runs=1)
    await site.until(lambda: site.pod_of("r0001"), 1)
    site.api.lag_seconds["runs"] = 30
    await take_over(site, first, second)
    second.wire.after.clear()
    await site.until(lambda: not second.scheduler.paused, 5)
    assert second.scheduler.engine.find("team-a", "r0001").observation.active


@election_scene()
async def test_with_namespaces_only_the_smallest_are_listed(site):
    sizes = {"a": 2, "b": 3, "c": 4}
    for namespace, size in sizes.items():
        for number in range(size):
            site.run(f"r{number}", namespace=namespace, uid=f"{namespace}-{number}", phase="Succeeded")
    only = start(site, "only", namespaces=list(sizes))
    await site.until(lambda: only.scheduler.deciding, 10)
    assert [lists(site, namespace) for namespace in sizes] == [2, 2, 1]


@election_scene()
async def test_a_former_leader_is_ready_again_after_a_refused_write(site):
    site.pod("py-0")
    first, second = await site.pair()
    first.wire.after.append(without_role("team-a", "runs"))
    site.run("r")
    await site.passes(15)
    assert "cannot patch runs/status" in " ".join(first.why_not_ready())
    first.wire.after.clear()
    site.api.faults.append(always(("patch", "runs"), status(500)))
    site.api.faults.append(lambda call: refuse_renewal(call, "first"))
    await site.until(lambda: second.leading, 20)
    site.api.faults.clear()
    await site.passes(1)
    assert first.why_not_ready() == []
    missing = 'missing_permissions{resource="runs/status.kruntimes.io",verb="patch"} 0.0'
    assert missing in scraped(first.scheduler.metrics).decode()


async def refuse_renewal(call, holder):
    is_renewal = target(call).kind == ("put", "leases") and f'"{holder}"'.encode() in call.body
    return status(500) if is_renewal else None
