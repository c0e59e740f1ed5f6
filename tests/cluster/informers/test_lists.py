"""A paginated list is applied completely or not at all."""

import json

import pytest
from virtual.calls import cut, line, one_by_one, status
from virtual.scheduler_cluster import SchedulerCluster

from kruntimes_core.cluster.client.transport import Response
from tests.cluster.informers.scene import started
from tests.cluster.played import scheduler_scene

NAMESPACE = "team-a"
GONE = {"kind": "Status", "code": 410, "reason": "Expired", "message": "too old resource version"}


def _many(site: SchedulerCluster) -> None:
    for number in range(30):
        site.run(f"a{number:02}", pod="py-0")
    for number in range(5):
        site.run(f"w{number}")


FIRST, LATER, UNLIMITED = (True, False), (True, True), (False, False)
"""Whether a request has a limit, and whether it has a token."""


def _pages(site: SchedulerCluster, plural: str = "runs") -> list[tuple[bool, bool]]:
    lists = [dict(call.query) for _, what, call in site.api.calls if what.kind == ("list", plural)]
    return [("limit" in query, "continue" in query) for query in lists]


@pytest.mark.parametrize(
    ("broken", "pages"),
    [
        (status(410, "Expired"), [FIRST, LATER, FIRST, LATER, UNLIMITED]),
        *(
            (broken, [FIRST, *[LATER] * 5])
            for broken in (status(429, retry_after="1"), status(500), cut(), Response(200, b"{}"))
        ),
    ],
)
@scheduler_scene()
async def test_a_failed_page_is_requested_again_and_only_expired_tokens_drop_the_limit(site, broken, pages):
    site.api.page_size = 10
    await started(site, runs=30)
    _many(site)
    await site.passes(1)
    stream = site.api.stream_of("runs")
    site.api.faults.append(one_by_one(("list", "runs"), None, broken, None, broken))
    stream.inject(line("ERROR", GONE))
    for _ in range(100):
        await site.passes(0.1)
        assert len(site.scheduler.engine.cache.targets(NAMESPACE)) == 30
        assert not any(site.pod_of(f"w{number}") for number in range(5))
    assert _pages(site)[1:] == pages
    assert site.scheduler.engine.sizes["runs"] == 35
    assert site.why_not_ready() == []


@scheduler_scene()
async def test_a_list_whose_page_fails_for_a_minute_begins_anew_with_a_limit(site):
    async def later_pages_fail(call):
        return status(500) if "continue" in dict(call.query) else None

    site.api.page_size = 10
    _many(site)
    site.api.faults.append(later_pages_fail)
    site.start()
    await site.passes(200)
    assert (_pages(site).count(FIRST), UNLIMITED in _pages(site)) == (4, False)
    site.api.faults.clear()
    await site.passes(5)
    assert site.scheduler.engine.sizes["runs"] == 35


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
