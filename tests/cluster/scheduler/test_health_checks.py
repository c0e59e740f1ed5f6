"""A part that is stuck fails the liveness probe. An API server that does not respond does not fail it."""

import asyncio

import pytest
from virtual.calls import status, target
from virtual.scheduler_cluster import SchedulerCluster

from kruntimes_core.cluster.client.transport import Call, Response
from tests.cluster.played import scheduler_scene


def dead(site: SchedulerCluster) -> list[str]:
    return [check.name for check in site.scheduler.alive() if not check.passes]


@scheduler_scene()
async def test_an_api_server_outage_does_not_fail_the_liveness_probe(site: SchedulerCluster) -> None:
    site.start()
    await site.passes(1)

    async def down(call: Call) -> Response | None:
        return status(503, "ServiceUnavailable")

    site.api.faults.append(down)
    for stream in site.api.streams:
        stream.cut()
    await site.passes(300)
    assert dead(site) == []
    assert site.scheduler.leadership.why_not_go_on() is not None
    site.api.faults.clear()
    await site.passes(10)
    assert site.scheduler.leadership.why_not_go_on() is None


@scheduler_scene()
async def test_a_watch_that_hangs_fails_the_liveness_probe(site: SchedulerCluster) -> None:
    async def hangs(call: Call) -> Response | None:
        if target(call).verb == "watch" and target(call).plural == "pods":
            # Below the time limit that the transport should have kept.
            await asyncio.get_running_loop().create_future()
        return None

    site.api.faults.append(hangs)
    site.start()
    await site.passes(140)
    assert dead(site) == []
    await site.passes(20)
    assert dead(site) == ["watches"]
    assert "a list or watch is stuck: pods" in site.scheduler.leadership.why_not_go_on()


@scheduler_scene()
async def test_a_request_that_outlasts_its_time_limit_fails_the_liveness_probe(
    site: SchedulerCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    served = site.api.request

    async def endless(call: Call) -> Response:
        if call.method == "PATCH":
            await asyncio.get_running_loop().create_future()
        return await served(call)

    monkeypatch.setattr(site.api, "request", endless)
    site.pod("py-0", runs=1)
    site.run("r1")
    site.start()
    await site.passes(30)
    assert dead(site) == []
    await site.passes(5)
    assert dead(site) == ["api-dispatcher"]
    site.scheduler.dispatcher.abandon()
    await site.passes(0.1)
    assert dead(site) == []
