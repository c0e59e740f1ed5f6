"""A paginated list is applied completely or not at all."""

from __future__ import annotations

import json

import pytest
from virtual.calls import line, one_by_one, status
from virtual.scheduler_cluster import SchedulerCluster

from kruntimes_core.cluster.client.transport import MaybeSentError, Response
from tests.cluster.informers.scene import started
from tests.cluster.played import scheduler_scene

NAMESPACE = "team-a"
GONE = {"kind": "Status", "code": 410, "reason": "Expired", "message": "too old resource version"}


def _many(site: SchedulerCluster) -> None:
    for number in range(30):
        site.run(f"a{number:02}", pod="py-0")
    for number in range(5):
        site.run(f"w{number}")


@pytest.mark.parametrize("broken", [status(410, "Expired"), MaybeSentError("reset"), Response(200, b"{}")])
@scheduler_scene()
async def test_a_list_that_fails_on_a_later_page_is_discarded(
    site: SchedulerCluster, broken: Response | Exception
) -> None:
    site.api.page_size = 10
    await started(site, runs=30)
    _many(site)
    await site.passes(1)
    stream = site.api.stream_of("runs")
    # The first page comes, the second one breaks: twice, and then all is asked for at once.
    site.api.faults.append(one_by_one(("list", "runs"), None, broken, None, broken))
    stream.inject(line("ERROR", GONE))
    for _ in range(100):
        await site.passes(0.1)
        assert len(site.scheduler.engine.cache.targets(NAMESPACE)) == 1
        assert not any(site.pod_of(f"w{number}") for number in range(5))
    lists = [dict(call.query) for _, what, call in site.api.calls if what.kind == ("list", "runs")][-5:]
    assert [("limit" in query, "continue" in query) for query in lists] == [
        (True, False),
        (True, True),
        (True, False),
        (True, True),
        (False, False),
    ]
    assert site.scheduler.engine.sizes["runs"] == 35
    assert site.why_not_ready() == []


@scheduler_scene()
async def test_a_list_is_repeated_if_a_page_has_a_different_resource_version(site: SchedulerCluster) -> None:
    site.api.page_size = 10
    site.pod("py-0", runs=30)
    _many(site)
    other = Response(200, json.dumps({"metadata": {"resourceVersion": "999"}, "items": []}).encode())
    site.api.faults.append(one_by_one(("list", "runs"), None, other))
    site.start()
    await site.passes(3)
    assert "a different resourceVersion" in site.log
    assert site.scheduler.engine.sizes["runs"] == 35


@scheduler_scene()
async def test_a_list_with_one_object_per_page_is_read_completely(site: SchedulerCluster) -> None:
    site.api.page_size = 1
    site.pod("py-0", runs=31)
    _many(site)
    site.start()
    await site.passes(3)
    assert site.scheduler.engine.sizes["runs"] == 35
    assert sum(site.pod_of(f"w{number}") is not None for number in range(5)) == 1
