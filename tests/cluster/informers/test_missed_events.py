"""Changes made while a watch was down are noticed, and outdated lists are rejected."""

import json

import pytest
from virtual.calls import always, line, one_by_one, status
from virtual.scheduler_cluster import SchedulerCluster

from kruntimes_core.cluster.client.transport import Response
from kruntimes_core.testing.harness import PODS
from tests.cluster.informers.scene import started
from tests.cluster.played import scheduler_scene

NAMESPACE = "team-a"
GONE = {"kind": "Status", "code": 410, "reason": "Expired", "message": "too old resource version"}


@scheduler_scene()
async def test_a_run_deleted_while_the_watch_was_down_frees_its_capacity(site: SchedulerCluster) -> None:
    await started(site)
    site.run("x", pod="py-0")
    site.run("r1")
    await site.passes(1)
    assert site.pod_of("r1") is None
    site.api.oldest = 10**9
    for stream in site.api.streams:
        stream.cut()
    site.delete("x")
    await site.passes(1)
    site.api.oldest = 0
    await site.passes(5)
    assert site.pod_of("r1") == "py-0"
    assert site.scheduler.engine.find(NAMESPACE, "x") is None


@scheduler_scene()
async def test_a_pod_deleted_while_the_watch_was_down_is_not_chosen(site: SchedulerCluster) -> None:
    await started(site)
    site.pod("py-1", runs=5)
    await site.passes(1)
    site.api.faults.append(always(("watch", "pods"), status(503)))
    for stream in site.api.streams:
        stream.cut()
    site.delete("py-1", kind=PODS)
    site.run("r1")
    site.api.oldest = 10**9
    await site.passes(2)
    site.api.faults.clear()
    site.api.oldest = 0
    await site.passes(8)
    assert site.pod_of("r1") == "py-0"


@scheduler_scene()
async def test_a_list_older_than_the_cache_is_rejected(site: SchedulerCluster) -> None:
    await started(site)
    site.run("r1")
    await site.passes(1)
    old = Response(200, json.dumps({"metadata": {"resourceVersion": "2"}, "items": []}).encode())
    site.api.faults.append(one_by_one(("list", "runs"), *[old] * 3))
    stream = site.api.stream_of("runs")
    stream.inject(line("ERROR", GONE))
    await site.passes(1)
    assert "returned outdated data" in " ".join(site.why_not_ready())
    assert site.scheduler.engine.find(NAMESPACE, "r1") is not None
    site.run("r2")
    await site.passes(15)
    assert site.why_not_ready() == []
    assert site.pod_of("r2") is None


@scheduler_scene()
async def test_a_server_restored_to_an_older_state_fails_the_liveness_probe(
    site: SchedulerCluster,
) -> None:
    await started(site)
    stream = site.api.stream_of("runs")
    stream.inject(line("BOOKMARK", {"metadata": {"resourceVersion": "5000"}}))
    await site.passes(1)
    stream.cut()
    await site.passes(45)
    assert "returned outdated data" in " ".join(site.why_not_ready())
    assert site.scheduler.leadership.why_not_go_on() is None
    site.run("r1")
    await site.passes(65)
    assert site.log.count("returned outdated data") == 1
    assert [check.name for check in site.scheduler.alive() if not check.passes] == ["versions"]
    assert "the cache is ahead of the API server: runs" in site.scheduler.leadership.why_not_go_on()
    assert site.pod_of("r1") is None


@pytest.mark.parametrize(("seconds", "dead"), [(3, []), (30, ["versions"])])
@scheduler_scene()
async def test_liveness_fails_after_a_long_period_of_outdated_lists_even_if_versions_catch_up(
    site: SchedulerCluster, seconds: float, dead: list[str]
) -> None:
    await started(site)
    site.run("r1")
    await site.passes(1)
    old = Response(200, json.dumps({"metadata": {"resourceVersion": "2"}, "items": []}).encode())
    site.api.faults.append(always(("list", "runs"), old))
    stream = site.api.stream_of("runs")
    stream.inject(line("ERROR", GONE))
    await site.passes(seconds)
    assert "returned outdated data" in " ".join(site.why_not_ready())
    site.api.faults.clear()
    await site.passes(70)
    assert site.why_not_ready() == []
    assert [check.name for check in site.scheduler.alive() if not check.passes] == dead


@scheduler_scene()
async def test_a_watch_that_ends_without_a_bookmark_is_resumed_without_a_list(site: SchedulerCluster) -> None:
    await started(site)
    await site.passes(130)
    assert site.api.count("watch", "runs") == 4
    assert site.api.count("version", "runs") == 3
    assert site.api.count("version", "pods") == 0
    assert site.api.count("list", "runs") == 1


@scheduler_scene()
async def test_a_version_that_expired_during_an_outage_causes_a_list_without_backoff(
    site: SchedulerCluster,
) -> None:
    await started(site)
    for plural in ("runs", "pods", "persistentworkspaces"):
        site.api.faults.append(always(("watch", plural), status(503, retry_after="1")))
    for stream in site.api.streams:
        stream.cut()
    site.api.oldest = 10**9
    await site.passes(60)
    site.api.faults.clear()
    await site.passes(10)
    calls = [(at, what.verb) for at, what, _ in site.api.calls if what.plural == "runs"]
    listed = next(at for at, verb in calls if verb == "list" and at > 60)
    expired = max(at for at, verb in calls if verb == "watch" and at < listed)
    assert listed - expired < 0.3


@scheduler_scene()
async def test_lists_are_requested_without_a_resource_version(site: SchedulerCluster) -> None:
    await started(site)
    lists = [call for _, what, call in site.api.calls if what.verb == "list"]
    assert len(lists) == 3
    assert not any("resourceVersion" in dict(call.query) for call in lists)
