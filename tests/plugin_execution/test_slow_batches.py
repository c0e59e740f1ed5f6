"""A batch of slow items ends early, so that they do not add up to a timeout, which would cost the caches."""

import asyncio
import io
import time
from contextlib import closing
from functools import partial

import pytest

from kruntimes_core.cluster.clock import SystemClock
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.engine.events import ObjectsListed
from kruntimes_core.engine.plugin_work import plugins_of
from kruntimes_core.engine.runners import Runners
from kruntimes_core.framework.profile import CurrentCall, is_hurried
from kruntimes_core.plugin_execution.command_watchdog import AttendedCalls
from kruntimes_core.plugin_execution.worker_and_watchdog import ThreadPluginWorker
from tests.engine.scheduling_queue.wakeups.watched_nodes import (
    NODES,
    gpu_of,
    needs_gpu,
    node,
    scheduler_with,
    watching,
)
from tests.plugin_execution.scene import executed


class ChargedLoop(asyncio.SelectorEventLoop):
    """An event loop for real threads, whose time passes only when a plugin spends some."""

    seconds = 0.0

    def time(self):
        return self.seconds

    def spend(self, seconds):
        """Let time pass for a plugin's thread, and return once the timers that are due have fired."""

        async def advance():
            self.seconds += seconds
            # Timers fire at the end of the loop's next turn.
            await asyncio.sleep(0)
            await asyncio.sleep(0)

        asyncio.run_coroutine_threadsafe(advance(), self).result()


@pytest.fixture
def loop():
    with closing(ChargedLoop()) as loop:
        yield loop


@pytest.fixture
def worker(loop):
    with closing(ThreadPluginWorker(Log(io.StringIO(), SystemClock()), moment_seconds=0)) as worker:
        yield worker


def calls_of_keep(spend, nodes):
    """Return the work that calls `keep` for some Nodes. Each call begins with `spend`."""

    def keep(obj):
        spend()
        return gpu_of(obj)

    scheduler = scheduler_with(watching(keep=keep, filter=needs_gpu))
    scheduler.tell(ObjectsListed(NODES, {f"n{number}": node(f"n{number}") for number in range(nodes)}))
    return scheduler.take()


def test_quick_items_do_not_add_up_to_a_slow_call(loop, worker):
    work = calls_of_keep(partial(loop.spend, 0.2), nodes=10)
    loop.run_until_complete(executed(worker, work))
    assert len(work.values) == 3
    assert not worker.slow_calls.counts


def test_the_batch_after_a_slow_one_is_whole(loop, worker):
    slow = calls_of_keep(partial(loop.spend, 0.6), nodes=4)
    quick = calls_of_keep(lambda: None, nodes=4)
    for work in (slow, quick):
        loop.run_until_complete(executed(worker, work))
    assert (len(slow.values), len(quick.values)) == (1, 4)


@pytest.mark.heavy
def test_a_command_ends_a_slow_batch_too():
    def until_hurried():
        while not is_hurried():
            time.sleep(0.01)

    work = calls_of_keep(until_hurried, nodes=4)
    current = CurrentCall()
    with closing(AttendedCalls(current)) as calls:
        calls.call(lambda: current.call(plugins_of(work), partial(work.execute, Runners())))
    assert len(work.values) == 1
