"""The count of missing Pods in a running scheduler: only on demand, after a change, and at a bounded rate."""

import asyncio
import json
from typing import Any

import pytest
from virtual.scheduler_cluster import SchedulerCluster, play

from kruntimes_core.cluster.observability.endpoints import PageError
from kruntimes_core.engine.events import ObjectsListed
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.model.watch import Source
from kruntimes_core.server.debug_pages import queue_page
from kruntimes_core.testing.plugins import active_plugin, fake_plugin, profiles_of
from scraping import scraped

GAUGE = "kruntimes_scheduler_missing_pods{"


def counts_shown(site: SchedulerCluster) -> list[str]:
    lines = scraped(site.scheduler.metrics).decode().splitlines()
    return [line.removeprefix(GAUGE) for line in lines if line.startswith(GAUGE)]


async def in_queue(site: SchedulerCluster) -> list[dict[str, Any]]:
    text, _ = await queue_page(site.scheduler, site.clock, {})
    return list(json.loads(text)["missingPods"])


@pytest.mark.heavy
def test_missing_pods_are_counted_only_if_the_count_is_read_and_the_cluster_changed(
    profiles: Profiles,
) -> None:
    invented: list[str] = []
    noting = fake_plugin(
        "Noting", filter=lambda pod: invented.append(pod.name) if "new" in pod.name else None
    )

    def counts() -> int:
        return invented.count("py-new-1")

    async def scene(site: SchedulerCluster) -> None:
        site.pod(runs=2)
        for number in range(7):
            site.run(f"r{number}")
        site.run("too-large", requests={"gpu": 1})
        site.start()
        await site.passes(5)
        assert not invented
        counts_shown(site)
        await site.passes(1)
        assert counts_shown(site) == ['runtime="py"} 3.0']
        once = counts()
        await site.passes(10)
        assert counts() == once
        for number in range(20):
            site.run(f"s{number}")
            await site.passes(0.1)
        await site.passes(1)
        assert counts_shown(site) == ['runtime="py"} 13.0']
        assert counts() <= 4 * once
        await site.passes(125)
        invented.clear()
        site.run("unseen")
        await site.passes(5)
        assert not invented
        (count,) = await in_queue(site)
        assert (count["pods"], count["runs"], count["notHelped"]) == (13, 26, 1)

    play(profiles_of(*profiles.all[0].plugins, noting), scene, runtime_label=True)


def test_a_changed_node_label_leads_to_a_new_count(profiles: Profiles) -> None:
    gpus = active_plugin("LabelFilter", {"rules": [{"nodes": "gpu"}]})

    def show(site: SchedulerCluster, labels: dict[str, str]) -> None:
        node = {"metadata": {"name": "n", "labels": labels}}
        site.scheduler.engine.handle(ObjectsListed(Source("nodes"), {"n": node}), site.clock.now())

    async def scene(site: SchedulerCluster) -> None:
        site.pod(runs=1, node="n")
        site.run("on", pod="py-0")
        site.run("r")
        site.start()
        counts = []
        for labels in ({"gpu": "yes"}, {}):
            await site.passes(0.5)
            show(site, labels)
            await site.passes(1.5)
            counts += [count["pods"] for count in await in_queue(site)]
        assert counts == [1, 0]

    play(profiles_of(*profiles.all[0].plugins, gpus), scene)


def test_there_is_no_missing_pods_gauge_without_the_runtime_label(profiles: Profiles) -> None:
    async def scene(site: SchedulerCluster) -> None:
        site.run("r")
        site.start()
        await site.passes(1)
        assert await in_queue(site)
        assert b"missing_pods" not in scraped(site.scheduler.metrics)

    play(profiles, scene)


def test_a_leader_that_stops_while_it_counts_does_not_show_an_empty_queue(profiles: Profiles) -> None:
    async def scene(site: SchedulerCluster) -> None:
        site.run("r")
        site.start()
        await site.passes(1)
        asking = asyncio.create_task(in_queue(site))
        await asyncio.sleep(0)
        await site.end_scheduler()
        with pytest.raises(PageError, match="not deciding"):
            await asking

    play(profiles, scene)
