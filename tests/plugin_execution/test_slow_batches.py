"""A batch of slow items ends early, so that they do not add up to a timeout, which would cost the caches."""

import asyncio
import io
import time
from collections import Counter
from contextlib import closing
from functools import partial

import pytest

from harness import SteppedScheduler
from kruntimes_core import Reject
from kruntimes_core.cluster.clock import SystemClock
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.engine.plugin_work import plugins_of
from kruntimes_core.engine.runners import Runners
from kruntimes_core.framework.profile import CurrentCall, is_hurried
from kruntimes_core.framework.runtime import Unschedulable
from kruntimes_core.plugin_execution.command_watchdog import AttendedCalls
from kruntimes_core.plugin_execution.worker_and_watchdog import ThreadPluginWorker
from kruntimes_core.testing.plugins import fake_plugin, profiles_of, supplied_plugins
from tests.engine.capacity_offer import CLASSES, CapacityOffer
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


def settle(loop, worker, scheduler):
    """Do all work on the worker, and send all requests."""
    while True:
        scheduler.observe()
        work = scheduler.engine.take(scheduler.now)
        if work is not None:
            result = loop.run_until_complete(executed(worker, work))
            scheduler.engine.finish(work, result, scheduler.now)
        elif not scheduler.send():
            return


def test_many_new_pods_cost_a_slow_filter_one_call_for_each_class_and_pod(loop, worker):
    calls = Counter()

    def slow(state, pod):
        calls[state, pod.name] += 1
        loop.spend(0.2)
        return Reject("OtherPool") if state else None

    plugin = fake_plugin(prefilter=lambda labels: labels.get("pool"), filter=slow, reasons=["OtherPool"])
    scheduler = SteppedScheduler(profiles_of(*supplied_plugins(), plugin))
    for number in range(10):
        scheduler.run(f"waiting-{number}", labels={"pool": str(number)})
    settle(loop, worker, scheduler)

    # The ten retries take 8 s together, and the limit is 5 s.
    for number in range(4):
        scheduler.pod(f"py-{number}")
    settle(loop, worker, scheduler)
    # The results for those Pods are still cached when another one comes.
    scheduler.pod("py-4")
    settle(loop, worker, scheduler)

    assert list(calls.values()) == [1] * 50
    assert not scheduler.engine.counters.plugin_errors


def test_quick_plans_do_not_add_up_to_a_slow_call(loop, worker):
    def rejecting(state, pod):
        loop.spend(0.2)
        return Reject("OtherPool")

    plugin = fake_plugin(prefilter=lambda labels: labels["pool"], filter=rejecting, reasons=["OtherPool"])
    scheduler = SteppedScheduler(profiles_of(plugin))
    for number in range(10):
        scheduler.run(f"waiting-{number}", labels={"pool": str(number)})
    settle(loop, worker, scheduler)
    scheduler.pod("py-0")
    settle(loop, worker, scheduler)
    assert loop.seconds == pytest.approx(2)
    assert not worker.slow_calls.counts


def test_the_batch_after_a_slow_one_is_whole(loop, worker):
    scene = CapacityOffer()
    scene.fail(CLASSES[0], "filter", partial(loop.spend, 0.6))
    scene.gpus(1)
    work = scene.offered()
    assert len(loop.run_until_complete(executed(worker, work))) == 1
    # The slow result is cached now.
    assert len(loop.run_until_complete(executed(worker, work))) == len(CLASSES)


@pytest.mark.heavy
def test_a_command_ends_a_slow_batch_too():
    def until_hurried():
        while not is_hurried():
            time.sleep(0.01)

    scene = CapacityOffer()
    scene.fail(CLASSES[0], "filter", until_hurried)
    scene.gpus(1)
    work = scene.offered()
    current = CurrentCall()
    with closing(AttendedCalls(current)) as calls:
        outcomes = calls.call(lambda: current.call(plugins_of(work), partial(work.execute, Runners())))
    assert [type(outcome) for outcome in outcomes] == [Unschedulable]
