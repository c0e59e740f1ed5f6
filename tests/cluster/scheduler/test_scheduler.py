"""A whole scheduler places Runs, wakes waiting Runs, and reloads its profiles."""

import asyncio
from collections.abc import Collection

from virtual.calls import target
from virtual.scheduler_cluster import SchedulerCluster, play
from virtual.time import InlinePlanner

from kruntimes_core import Reject
from kruntimes_core.cluster.client.transport import Call, Response
from kruntimes_core.framework.profile import Profile
from kruntimes_core.testing.plugins import fake_plugin, profiles_of
from scraping import scraped
from tests.cluster.played import scheduler_scene


@scheduler_scene()
async def test_runs_are_bound_wait_and_are_woken(site: SchedulerCluster) -> None:
    site.pod("py-0", runs=1)
    site.run("r1")
    site.run("r2")
    site.start()
    await site.passes(1)
    assert site.pod_of("r1") == "py-0"
    assert site.status("r2")["message"] == 'waiting for available runtime pods for runtime "py"'
    site.end("r1")
    await site.passes(1)
    assert site.pod_of("r2") == "py-0"
    assert site.why_not_ready() == []


def test_waiting_runs_are_retried_after_a_reload() -> None:
    closed = fake_plugin("Shut", filter=lambda pod: Reject("Closed"), reasons=["Closed"])

    async def scene(site: SchedulerCluster) -> None:
        site.pod("py-0", runs=1)
        site.run("r")
        site.start()
        await site.passes(1)
        assert site.pod_of("r") is None
        site.scheduler.reload(profiles_of(fake_plugin("Open", filter=lambda pod: None, reasons=["Full"])))
        await site.passes(1)
        assert site.pod_of("r") == "py-0"
        shown = scraped(site.scheduler.metrics).decode()
        assert 'pending_run_wakeups_total{source="reload"} 1.0' in shown
        assert 'filter_rejections_total{plugin="Open",reason="Full"} 0.0' in shown
        assert 'filter_rejections_total{plugin="Shut",reason="Closed"} 1.0' in shown

    play(profiles_of(closed), scene)


class Keeping(InlinePlanner):
    """A plugin worker that records which profiles it is asked to keep."""

    def __init__(self) -> None:
        super().__init__()
        self.kept: list[Collection[Profile]] = []
        self.others_at_work = False

    def keep(self, profiles: Collection[Profile]) -> bool:
        self.kept.append(profiles)
        return not self.others_at_work


def test_plugins_of_a_former_profile_stay_while_it_has_a_reservation() -> None:
    worker, former = Keeping(), profiles_of(fake_plugin("Former", filter=lambda pod: None))
    later = profiles_of(fake_plugin("Later", filter=lambda pod: None))

    async def slow(call: Call) -> Response | None:
        if target(call).verb == "patch":
            await asyncio.sleep(3)
        return None

    async def scene(site: SchedulerCluster) -> None:
        site.api.faults.append(slow)
        site.pod("py-0", runs=1)
        site.run("r")
        site.start()
        await site.passes(1)
        site.scheduler.reload(later)
        assert worker.kept == [[*later.all, *former.all]]
        await site.passes(61)
        assert site.pod_of("r") == "py-0"
        assert worker.kept[1:] == [[*later.all]]
        await site.passes(120)
        assert len(worker.kept) == 2

    play(former, scene, plugin_worker=worker)


def test_a_former_profile_with_a_call_under_way_is_ended_later() -> None:
    worker, later = Keeping(), profiles_of(fake_plugin("Later", filter=lambda pod: None))

    async def scene(site: SchedulerCluster) -> None:
        site.start()
        await site.passes(1)
        worker.others_at_work = True
        site.scheduler.reload(later)
        worker.others_at_work = False
        await site.passes(200)
        assert worker.kept == [[*later.all]] * 2

    play(profiles_of(fake_plugin("Former", filter=lambda pod: None)), scene, plugin_worker=worker)
