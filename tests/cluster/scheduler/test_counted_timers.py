"""How often the scheduler reads the clock, and sets and cancels timers, around a placement."""

from collections.abc import Callable

import pytest
from counting.effort import counted_timers
from virtual.scheduler_cluster import SchedulerCluster, play
from virtual.time import VirtualClock

from kruntimes_core.cluster.clock import Clock
from kruntimes_core.cluster.scheduler.scheduling_loop import SchedulingLoop
from kruntimes_core.engine.clock import Now
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.testing.builders import NOW

RUNS = 20


class CountedClock:
    """A `Clock` that knows how often it was read."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self.readings = 0

    def now(self) -> Now:
        """See `Clock`."""
        self.readings += 1
        return self._clock.now()


def counted(profiles: Profiles, runs: int, act: Callable[[SchedulerCluster, int], None]) -> tuple[int, int]:
    """Count clock reads and the scheduling loop's timers in 20 s, in which `runs` Runs arrive one by one."""
    counts: list[int] = []
    clock = CountedClock(VirtualClock(NOW))

    async def scene(site: SchedulerCluster) -> None:
        site.pod("py-0", runs=RUNS)
        site.start()
        await site.passes(1)
        before = clock.readings
        with counted_timers() as timers:
            for number in range(RUNS):
                if number < runs:
                    act(site, number)
                await site.passes(1)
        counts.extend((clock.readings - before, timers[SchedulingLoop]))

    play(profiles, scene, clock=clock)
    readings, timers = counts
    return readings, timers


def place(site: SchedulerCluster, number: int) -> None:
    site.run(f"r{number}")


def occupy(site: SchedulerCluster, number: int) -> None:
    site.run(f"r{number}", pod="py-9")


@pytest.mark.parametrize(
    ("act", "at_most"),
    [
        pytest.param(place, 13.5, id="placed"),
        pytest.param(occupy, 3.5, id="seen"),
    ],
)
def test_the_clock_is_read_a_few_times_for_a_run(
    profiles: Profiles, act: Callable[[SchedulerCluster, int], None], at_most: int
) -> None:
    """The clock is read for what an event or a decision needs, and not by every part for itself."""
    idle, _ = counted(profiles, 0, act)
    busy, _ = counted(profiles, RUNS, act)
    assert 0 < busy - idle <= at_most * RUNS


def test_the_scheduling_loop_sets_one_timer_a_second_however_much_happens(profiles: Profiles) -> None:
    """Setting and cancelling a timer for each event would cost more than one idle iteration a second."""
    _, timers = counted(profiles, RUNS, place)
    assert 0 < timers <= RUNS + 2
