"""Changes that a dry run's watches missed are not compared, and leak no reservation."""

from dataclasses import replace

import pytest
from virtual.calls import status, target
from virtual.scheduler_cluster import SchedulerCluster

from kruntimes_core.cluster.client.transport import Call, Response
from kruntimes_core.engine.events import RunObserved
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.harness import RUNS
from tests.cluster.dry_run.scene import PATIENCE_SECONDS, Beside, play_dry_run
from tests.cluster.played import dry_run_scene


async def lists_anew(site: SchedulerCluster) -> None:
    """Break all watches and expire their versions, so that the dry run lists again."""
    site.api.oldest = int(site.server.list("Run").version) + 1
    for stream in site.api.streams:
        stream.cut()
    await site.passes(10)


@dry_run_scene()
async def test_changes_that_only_a_list_shows_are_not_compared(site: SchedulerCluster, other: Beside) -> None:
    await other.starts_with("r1", "r2", pods={"py-0": 2})
    for stream in site.api.streams:
        stream.silence()
    other.binds("r1", "py-0")
    site.delete("r2")
    for stream in site.api.streams:
        stream.silence(False)
    await lists_anew(site)
    assert other.counts() == (0, 0, {"gap": 1, "gone": 1})
    assert other.comparer.unsent == 0


@dry_run_scene()
async def test_a_run_reported_as_left_waiting_is_forgotten_when_a_list_lacks_it(
    site: SchedulerCluster, other: Beside
) -> None:
    await other.starts_with("r1", pods={"py-0": 1}, seconds=PATIENCE_SECONDS + 2, uid="uid-1")
    assert other.counts() == (0, 1, {})
    for stream in site.api.streams:
        stream.silence()
    site.delete("r1")
    for stream in site.api.streams:
        stream.silence(False)
    await lists_anew(site)
    site.run("r1", uid="uid-1")
    await site.passes(1)
    other.binds("r1", "py-0")
    await site.passes(1)
    assert other.counts() == (1, 1, {})


def test_a_run_is_not_reported_as_left_waiting_while_the_dry_run_cannot_watch_pods(
    profiles: Profiles,
) -> None:
    async def no_pods(call: Call) -> Response | None:
        forbidden = target(call).plural == "pods"
        return status(403, "Forbidden", "pods is forbidden") if forbidden else None

    async def scene(site: SchedulerCluster, other: Beside) -> None:
        await other.starts_with("r1", pods={"py-0": 1})
        site.api.faults.append(no_pods)
        site.api.stream_of("pods").cut()
        await site.passes(PATIENCE_SECONDS + 2)
        assert any("forbidden" in why for why in site.why_not_ready())
        assert other.counts() == (0, 0, {"gap": 1})
        assert other.comparer.unsent == 0
        site.api.faults.clear()
        await site.passes(5)
        other.binds("r1", "py-0")
        await site.passes(1)
        assert other.counts() == (1, 0, {"gap": 1})

    play_dry_run(profiles, scene)


def test_a_bind_is_not_compared_while_the_dry_run_cannot_watch_pods(profiles: Profiles) -> None:
    async def no_pods(call: Call) -> Response | None:
        return status(500) if target(call).plural == "pods" else None

    async def scene(site: SchedulerCluster, other: Beside) -> None:
        await other.starts_with("r1", pods={"py-0": 1})
        site.api.faults.append(no_pods)
        site.api.stream_of("pods").cut()
        await site.passes(1)
        other.binds("r1", "py-0")
        await site.passes(1)
        assert other.counts() == (0, 0, {"gap": 1})
        assert other.comparer.unsent == 0

    play_dry_run(profiles, scene)


@pytest.mark.parametrize("pod", ["py-0", "py-1"])
@dry_run_scene()
async def test_a_bind_that_only_a_read_shows_is_not_compared(
    site: SchedulerCluster, other: Beside, pod: str
) -> None:
    await other.starts_with("r1", pods={"py-0": 1, "py-1": 1})
    for stream in site.api.streams:
        stream.silence()
    other.binds("r1", pod)
    # A version that cannot be ordered makes the engine read the Run.
    seen = site.server.decoder.run(site.server.get(RUNS, NAMESPACE, "r1"))
    site.scheduler.observed(RunObserved(replace(seen, version="odd")))
    await site.passes(1)
    assert site.api.count("get", "runs") == 1
    assert other.counts() == (0, 0, {"gap": 1})
    assert other.comparer.unsent == 0
