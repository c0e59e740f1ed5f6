"""Informers back off when the API server refuses, and report missing permissions and resources."""

from itertools import pairwise

import pytest
from virtual.calls import always, cut, line, one_by_one, status, target
from virtual.scheduler_cluster import SchedulerCluster

from kruntimes_core.cluster.client.transport import Call, Response
from kruntimes_core.testing.harness import RUNS
from tests.cluster.informers.scene import started
from tests.cluster.played import scheduler_scene

GONE = {"kind": "Status", "code": 410, "reason": "Expired", "message": "too old resource version"}


@scheduler_scene()
async def test_a_failing_watch_backs_off_and_recovers(site: SchedulerCluster) -> None:
    await started(site)
    site.api.faults.append(always(("watch", "runs"), status(500, "InternalError", "boom")))
    for stream in site.api.streams:
        stream.cut()
    before = site.api.count("watch", "runs")
    site.run("r1")
    await site.passes(60)
    assert 10 < site.api.count("watch", "runs") - before < 45
    assert any("cannot watch runs.kruntimes.io" in why and "boom" in why for why in site.why_not_ready())
    assert not site.scheduler.deciding
    site.api.faults.clear()
    await site.passes(5)
    assert site.pod_of("r1") == "py-0"
    assert site.why_not_ready() == []


@pytest.mark.parametrize(
    ("asked", "waited"), [("2", 2), ("3600", 30), ("nonsense", 0), ("Fri, 02 Jan 2026 03:04:25 GMT", 15)]
)
@scheduler_scene()
async def test_retry_after_is_honoured_within_a_cap(site: SchedulerCluster, asked: str, waited: int) -> None:
    site.api.faults.append(
        one_by_one(("list", "pods"), status(429, "TooManyRequests", "", retry_after=asked))
    )
    site.start()
    await site.passes(60)
    first, second = (when for when, what, _ in site.api.calls if what.kind == ("list", "pods"))
    assert waited - 6 <= second - first <= waited + 6
    assert second - first >= min(waited, 2)


BUSY = status(429, "TooManyRequests", retry_after="1")


async def pauses_after(site, verb, fates):
    """Start a scheduler whose first requests get these faults, and return the pause after each."""
    site.api.faults.append(one_by_one((verb, "runs"), *fates))
    site.start()
    await site.passes(4 * len(fates) + 1)
    times = [when for when, what, _ in site.api.calls if what.kind == (verb, "runs")]
    return [later - earlier for earlier, later in pairwise(times[: len(fates) + 1])]


@pytest.mark.parametrize("verb", ["list", "watch"])
@pytest.mark.parametrize("before", [[], [BUSY] * 6], ids=["healthy before", "overloaded before"])
@scheduler_scene()
async def test_the_backoff_of_an_outage_does_not_prolong_a_retry_after(site, verb, before):
    *_, in_the_outage, first, second = await pauses_after(site, verb, [*before, *[cut()] * 6, BUSY, BUSY])
    assert in_the_outage >= 2
    assert [first, second] == pytest.approx([1, 1], abs=0.05)


@pytest.mark.parametrize("asked", ["0", "1"])
@scheduler_scene()
async def test_repeated_retry_after_responses_increase_the_backoff(site, asked):
    pauses = await pauses_after(site, "list", [status(429, retry_after=asked)] * 6)
    assert pauses[0] < 1.05
    assert 2 <= pauses[-1] <= 4


@pytest.mark.parametrize("verb", ["list", "watch"])
@pytest.mark.parametrize("plural", ["pods", "runs"])
@scheduler_scene()
async def test_a_missing_permission_is_reported_and_scheduling_starts_when_it_is_granted(
    site: SchedulerCluster, verb: str, plural: str
) -> None:
    site.pod("py-0")
    site.run("r1")
    site.api.faults.append(always((verb, plural), status(403, "Forbidden", "user cannot")))
    site.start()
    await site.passes(10)
    (why,) = (why for why in site.why_not_ready() if "forbidden" in why)
    assert why.startswith(f"cannot {verb} {plural}")
    assert site.log.count("forbidden") == 1
    assert site.pod_of("r1") is None
    assert site.status("r1").get("message") is None
    site.api.faults.clear()
    await site.passes(5)
    assert site.pod_of("r1") == "py-0"


@scheduler_scene()
async def test_refused_credentials_make_the_scheduler_not_ready(site: SchedulerCluster) -> None:
    site.api.faults.append(always(("list", "runs"), status(401, "Unauthorized")))
    site.start()
    await site.passes(5)
    assert any("the credentials are not accepted" in why for why in site.why_not_ready())


@scheduler_scene()
async def test_workspaces_count_as_absent_until_their_resource_is_served(site: SchedulerCluster) -> None:
    site.api.missing.add("persistentworkspaces")
    await started(site, runs=2)
    site.run("r1")
    site.run("tied", workspace="ws")
    await site.passes(3)
    assert site.pod_of("r1") == "py-0"
    assert site.pod_of("tied") is None
    assert site.api.count("list", "persistentworkspaces") == 1
    site.api.missing.clear()
    site.workspace("ws", bound_pod="py-0")
    await site.passes(62)
    assert site.pod_of("tied") == "py-0"


@pytest.mark.heavy
@pytest.mark.parametrize("verb", ["list", "watch"])
@scheduler_scene()
async def test_without_permission_to_read_workspaces_only_runs_that_use_one_wait(
    site: SchedulerCluster, verb: str
) -> None:
    site.api.faults.append(always((verb, "persistentworkspaces"), status(403, "Forbidden")))
    site.workspace("ws", bound_pod="py-0")
    await started(site, runs=3)
    site.run("r1")
    site.run("tied", workspace="ws")
    site.run("astray", workspace="none")
    await site.passes(600)
    assert (site.pod_of("r1"), site.pod_of("tied"), site.why_not_ready()) == ("py-0", None, [])
    assert "grant it list and watch on persistentworkspaces" in site.status("tied")["message"]
    assert all(check.passes for check in site.scheduler.alive())
    assert any(f"cannot {verb} persistentworkspaces" in check.note for check in site.scheduler.ready())
    assert (site.log.count("forbidden"), site.api.count("patch", "runs")) == (2, 3)
    assert site.api.count("list", "persistentworkspaces") < 30
    site.api.faults.clear()
    await site.passes(62)
    assert site.pod_of("tied") == "py-0"
    assert site.status("astray")["message"] == "waiting for its persistent workspace to be created"
    assert not any("forbidden" in check.note for check in site.scheduler.ready())
    assert site.scheduler.engine.counters.rescues == 0


@scheduler_scene(namespaces=["team-a", "team-b"])
async def test_losing_permission_to_watch_workspaces_in_one_namespace_does_not_affect_another(
    site: SchedulerCluster,
) -> None:
    denied = always(("watch", "persistentworkspaces"), status(403, "Forbidden"))

    async def in_team_b(call: Call) -> Response | None:
        return await denied(call) if target(call).namespace == "team-b" else None

    for namespace in ("team-a", "team-b"):
        site.pod("py-0", namespace=namespace, uid=f"pod-in-{namespace}")
        site.workspace("ws", namespace=namespace, bound_pod="py-0")
    site.start()
    await site.passes(1)
    site.api.faults.append(in_team_b)
    await site.passes(60)
    for namespace in ("team-a", "team-b"):
        site.run("tied", namespace=namespace, uid=f"run-in-{namespace}", workspace="ws")
    await site.passes(3)
    assert site.pod_of("tied") == "py-0"
    assert "may not read" in site.status("tied", "team-b")["message"]
    assert "not deciding" not in site.log


@scheduler_scene()
async def test_a_missing_run_crd_is_reported_and_not_treated_as_an_empty_cluster(
    site: SchedulerCluster,
) -> None:
    site.api.missing.add("runs")
    site.start()
    await site.passes(5)
    assert any("install the CRDs" in why for why in site.why_not_ready())
    assert not site.scheduler.deciding


@scheduler_scene(namespaces=["team-a", "team-b"])
async def test_each_configured_namespace_is_watched_independently(site: SchedulerCluster) -> None:
    for namespace in ("team-a", "team-b", "team-c"):
        site.pod("py-0", namespace=namespace, uid=f"uid-of-pod-in-{namespace}")
        site.run("r1", namespace=namespace, uid=f"uid-in-{namespace}")
    denied = always(("list", "pods"), status(403, "Forbidden"))

    async def in_team_b(call: Call) -> Response | None:
        return await denied(call) if target(call).namespace == "team-b" else None

    site.api.faults.append(in_team_b)
    site.start()
    await site.passes(3)
    assert [site.pod_of("r1", namespace) for namespace in ("team-a", "team-b")] == ["py-0", None]
    site.api.faults.clear()
    await site.passes(6)
    placed = [site.pod_of("r1", namespace) for namespace in ("team-a", "team-b", "team-c")]
    assert placed == ["py-0", "py-0", None]
    assert all(what.namespace for _, what, _ in site.api.calls)


@scheduler_scene(namespaces=["team-a", "team-b"])
async def test_a_list_of_one_namespace_keeps_the_cached_runs_of_the_others(site: SchedulerCluster) -> None:
    for namespace in ("team-a", "team-b"):
        site.pod("py-0", namespace=namespace)
        site.run("x", namespace=namespace, pod="py-0")
    site.start()
    await site.passes(1)
    stream = next(one for one in site.api.streams if one.plural == "runs")
    stream.inject(line("ERROR", GONE))
    await site.passes(2)
    assert site.scheduler.engine.sizes["runs"] == 2
    assert site.server.list(RUNS).objects


@pytest.mark.parametrize("broken", [True, False])
@scheduler_scene()
async def test_refused_workspaces_count_as_a_brief_outage_only_after_a_broken_watch(site, broken):
    await started(site)
    site.api.faults.append(always(("watch", "persistentworkspaces"), status(403, "Forbidden")))
    stream = site.api.stream_of("persistentworkspaces")
    (stream.cut if broken else stream.end)()
    await site.passes(5)
    assert site.scheduler.deciding is not broken
    await site.passes(15)
    assert (site.scheduler.deciding, site.why_not_ready()) == (True, [])
