"""Common setup for the informer tests."""

from virtual.scheduler_cluster import SchedulerCluster


async def started(site: SchedulerCluster, runs: int = 1) -> None:
    """Create one Pod with `runs` slots, and start a scheduler that is then ready."""
    site.pod("py-0", runs=runs)
    site.start()
    await site.passes(1)
    assert site.why_not_ready() == []


def streams(site: SchedulerCluster, plural: str) -> list[object]:
    """The watches of a resource that are open."""
    return [stream for stream in site.api.streams if stream.plural == plural]
