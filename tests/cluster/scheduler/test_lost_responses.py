"""A bind that was applied but got no response keeps its capacity for as long as its outcome is unknown."""

import pytest
from virtual.calls import applied_first, cut, one_by_one, status
from virtual.scheduler_cluster import SchedulerCluster

from kruntimes_core.cluster.client.transport import Response
from tests.cluster.played import scheduler_scene

READ = ("get", "runs")
LATE_SECONDS = 10.0


async def contested(site: SchedulerCluster) -> None:
    """Start a scheduler with one slot and a lagging watch of Runs."""
    site.pod("py-0", runs=1)
    site.api.lag_seconds["runs"] = LATE_SECONDS
    site.start()
    await site.passes(1)


def binds(site: SchedulerCluster, name: str) -> int:
    """How many writes for a Run were accepted that assigned it."""
    return site.server.invariants.binds[f"uid-{name}", 1]


@pytest.mark.parametrize("reads", [(), (status(503), cut())], ids=["a read tells", "two reads fail"])
@pytest.mark.parametrize("fate", [cut(), status(504, "Timeout")], ids=["cut", "504"])
@scheduler_scene()
async def test_a_bind_with_an_unknown_outcome_keeps_its_capacity(
    site: SchedulerCluster, fate: Response | Exception, reads: tuple[Response | Exception, ...]
) -> None:
    await contested(site)
    site.api.faults += [applied_first(site.api.serve, "r1", fate), one_by_one(READ, *reads)]
    site.run("r1", uid="uid-r1")
    site.run("r2", uid="uid-r2")
    for _ in range(60):
        await site.passes(0.5)
        assert site.pod_of("r2") is None
    assert site.pod_of("r1") == "py-0"
    assert binds(site, "r1") == 1
    assert site.api.count(*READ) > len(reads)
    # The doubt has ended: what ends the Run frees its capacity.
    site.api.lag_seconds.clear()
    site.end("r1")
    await site.passes(2)
    assert site.pod_of("r2") == "py-0"


@pytest.mark.parametrize("code", [400, 404, 409, 422, 499])
@scheduler_scene()
async def test_a_definite_refusal_frees_the_capacity_at_once(site: SchedulerCluster, code: int) -> None:
    await contested(site)
    refusal = status(code, {404: "NotFound", 409: "Conflict", 422: "Invalid"}.get(code, "BadRequest"))
    site.api.faults.append(one_by_one(("patch", "runs"), refusal, name="r1"))
    site.run("r1", uid="uid-r1")
    site.run("r2", uid="uid-r2")
    await site.passes(LATE_SECONDS + 2)
    assert site.pod_of("r2") == "py-0"
    assert site.pod_of("r1") is None
    await site.passes(60)
    assert binds(site, "r1") == 0
