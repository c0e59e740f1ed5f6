"""A small cluster for the tests of the live page, and the names that a page shows."""

import re
from collections.abc import Awaitable, Callable

from virtual.scheduler_cluster import SchedulerCluster, play

from kruntimes_core.framework.configuration import Configuration, build_profiles
from kruntimes_core.framework.plugin_registry import PluginRegistry


def in_cluster(scene: Callable[[SchedulerCluster], Awaitable[None]]) -> None:
    async def populated(site: SchedulerCluster) -> None:
        site.pod("py-10", capacity={"cpu": "1500m"})
        site.pod("py-2", runs=4, node="Rack-7")
        site.pod("sql-0", runtime="sql", namespace="other", ready=False)
        site.run("placed", requests={"cpu": 1})
        site.start()
        await site.passes(1)
        site.run("large", requests={"cpu": 9})
        site.run(
            "old", namespace="other", runtime="sql", metadata={"creationTimestamp": "2020-01-01T00:00:00Z"}
        )
        for name in ("next", "old"):
            site.run(name, requests={"cpu": 1})
        await site.passes(1)
        await scene(site)

    play(build_profiles(Configuration(), PluginRegistry()), populated)


def names_in(page: str) -> list[str]:
    """The names of Runs and Pods in the first table."""
    return re.findall(r">([\w-]+)</a>", page.partition("<tbody>")[2].partition("</tbody>")[0])
