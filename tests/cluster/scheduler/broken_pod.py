"""Lets a Pod fail so many Runs that a scheduler in virtual time pauses it."""

from itertools import count

from virtual.scheduler_cluster import SchedulerCluster

from kruntimes_core.fake_cluster.runtimes import run_life
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.harness import RUNS

FAILURES = 20
NUMBERS = count()


def lose_execution(run, now):
    return run_life.fail(run, now, "ExecutionLost", "runtime execution not found")


def end_on_first_pod(site: SchedulerCluster, runs: int, end=lose_execution) -> None:
    """Let this many Runs start on py-0, and end at once."""
    for _ in range(runs):
        name = f"ended-{next(NUMBERS)}"
        site.run(name, pod="py-0", phase="Scheduled")
        for step in (run_life.start, end):
            site.change(name, status=step(site.server.get(RUNS, NAMESPACE, name), site.clock.now().wall))


async def break_first_pod(site: SchedulerCluster) -> None:
    """Start with two Pods, and let the first fail its Runs."""
    site.pod("py-0", runs=2)
    site.pod("py-1", runs=1)
    site.start()
    await site.passes(1)
    end_on_first_pod(site, FAILURES)
    await site.passes(1)
