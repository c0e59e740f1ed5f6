"""The scheduling loop yields to the event loop, even if none of its work has to wait."""

import asyncio

from virtual.scheduler_cluster import SchedulerCluster, play
from virtual.time import InlinePlanner

from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.cluster.scheduler.scheduling_loop import SchedulingLoop
from kruntimes_core.framework.configuration import Profiles

PIECES = 20


def test_other_tasks_run_while_the_remaining_work_is_finished_at_shutdown(profiles: Profiles) -> None:
    """The shutdown timeout and the renewal of the Lease both need the event loop."""
    turns = 0
    done: list[int] = []

    def background_work() -> bool:
        if len(done) == PIECES:
            return False
        done.append(turns)
        return True

    async def others() -> None:
        nonlocal turns
        while True:
            turns += 1
            await asyncio.sleep(0)

    async def scene(site: SchedulerCluster) -> None:
        beside = asyncio.create_task(others())
        pump = SchedulingLoop(
            engine=site.scheduler.engine,
            answers=site.scheduler.answers,
            plugin_worker=InlinePlanner(),
            dispatcher=site.scheduler.dispatcher,
            clock=site.clock,
            metrics=site.scheduler.metrics,
            log=Log(site.lines, site.clock),
            wakeup=asyncio.Event(),
            background_work=background_work,
        )
        await pump.finish_work()
        beside.cancel()

    play(profiles, scene)
    assert len(set(done)) == PIECES
