"""The scheduler's work for one change, including API calls, does not grow with the size of the cluster."""

from collections.abc import Callable

import pytest
from counting.actions import LINES
from counting.effort import counted_lines
from virtual.scheduler_cluster import SchedulerCluster, play

from kruntimes_core.framework.configuration import Profiles

SIZE = 150
_SERVER = (
    "kruntimes_core.testing",
    "kruntimes_core.planner",
    "kruntimes_core.fake_cluster",
    "virtual.direct",
    "virtual.transport",
)
Act = Callable[[SchedulerCluster], None]


def lines(profiles: Profiles, act: Act, *, pods: int, ended: int, waiting: int) -> int:
    """Count the scheduler's lines that run in the three seconds after a change, between two heartbeats."""
    counted: list[int] = []

    async def scene(site: SchedulerCluster) -> None:
        site.pod("free", runs=5)
        for number in range(pods):
            site.pod(f"py-{number}", runs=1)
            site.run(f"x{number}", pod=f"py-{number}")
        for number in range(ended):
            site.run(f"e{number}", pod="py-0", phase="Succeeded")
        for number in range(waiting):
            site.run(f"w{number}", requests={"gpu": "1"})
        site.start()
        await site.passes(11)
        # What is met for the first time is asked about all Pods; the second one is as any other.
        site.run("first")
        await site.passes(0.5)
        with counted_lines(_SERVER) as so_far:
            act(site)
            await site.passes(3)
            counted.append(so_far())

    play(profiles, scene)
    return counted[0]


def nothing(site: SchedulerCluster) -> None:
    """Nothing happens."""


def place(site: SchedulerCluster) -> None:
    """Create a Run that fits."""
    site.run("new")


def end(site: SchedulerCluster) -> None:
    """A Run ends for whose capacity nobody waits."""
    site.end("first")


@pytest.mark.slow
@pytest.mark.parametrize("act", [nothing, place, end])
@pytest.mark.parametrize("dimension", ["pods", "ended", "waiting"])
def test_the_work_for_one_change_does_not_grow_when_pods_or_runs_double(
    profiles: Profiles, act: Act, dimension: str
) -> None:
    sizes = {"pods": SIZE, "ended": SIZE, "waiting": SIZE}
    small = lines(profiles, act, **sizes)
    large = lines(profiles, act, **sizes | {dimension: 2 * SIZE})
    assert 0 < large <= small * LINES
