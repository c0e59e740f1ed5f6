"""What a view of the live page costs, in lines of code. `tox -e benchmarks` also compares times."""

import asyncio
import sys
import time
from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from inspect import iscoroutine
from unittest.mock import patch

import pytest
from counting.effort import counted_lines
from virtual.live_page import view
from virtual.scheduler_cluster import SchedulerCluster

from kruntimes_core.engine.events import PodsListed, RunsListed, WorkspacesListed
from kruntimes_core.engine.runners import Runners
from kruntimes_core.framework.configuration import Configuration, build_profiles
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.model.decode import Decoder
from kruntimes_core.model.fields import ObjectDict
from kruntimes_core.server.debug_pages import queue_page
from kruntimes_core.testing import pod_object, run_object
from timed import TIMED

RUNS = 12_000
PODS, RUNTIMES, RUNNING, WAITING = 5_000, 20, 10_000, RUNS // 10
ANSWER = "/ui/run?run=team-a/run-0"
"""Here its plugins are called on the loop; a scheduler calls them on the plugin thread."""
ADDRESSES = ("/", "/?rows=groups", "/ui/pods", "/ui/pods?sort=load&search=pod", "/ui/decisions", ANSWER)
USUAL_LINES_OF_THE_ANSWER = 475_000
USUAL_LINES_OF_THE_LARGEST_TABLE = 85_000
USUAL_SHARE_OF_THE_SLOWEST_VIEW = 0.25
MARGIN = 1.25
"""An ordinary change, such as a statement that is split in two, must not fail the test."""


def run_of(number: int) -> ObjectDict:
    name, runtime = f"run-{number}", f"rt-{number % RUNTIMES}"
    if number < WAITING:
        return run_object(name, runtime=runtime, requests={"cpu": 1 + number // RUNTIMES % 10})
    phase = "Running" if number < WAITING + RUNNING else "Succeeded"
    return run_object(
        name, runtime=runtime, requests={"cpu": 4, "memory": "1Gi"}, pod=f"pod-{number % PODS}", phase=phase
    )


def large_site(runs: Iterable[ObjectDict]) -> SchedulerCluster:
    site, decoder, runners = (
        SchedulerCluster(build_profiles(Configuration(), PluginRegistry())),
        Decoder(),
        Runners(),
    )
    engine, now = site.scheduler.engine, site.clock.now()
    capacity = {"runs": "4", "cpu": "8500m", "memory": "16Gi"}
    pods = (
        pod_object(f"pod-{n}", runtime=f"rt-{n % RUNTIMES}", capacity=capacity, probed_at=now.wall)
        for n in range(PODS)
    )
    engine.handle(PodsListed(observations=tuple(filter(None, map(decoder.pod, pods)))), now)
    engine.handle(WorkspacesListed(observations=()), now)
    engine.handle(RunsListed(observations=tuple(map(decoder.run, runs))), now)
    engine.lead(now)
    while work := engine.take(now):
        engine.finish(work, work.execute(runners), now)
    return site


async def show(site: SchedulerCluster, address: str) -> None:
    page = asyncio.create_task(view(site, address))
    while not page.done():
        if not site.scheduler.answers.submit_next(site.clock.now()):
            await asyncio.wait([page], timeout=0.02)
    assert {ANSWER: "What would help", "/": f"{RUNTIMES * 2} rows"}.get(
        address, "1 to 50 of"
    ) in page.result()


async def milliseconds(site: SchedulerCluster, address: str, clock: Callable[[], float]) -> float:
    """Return the time of one view, by the clock of all threads or by that of the loop alone."""
    began = clock()
    await show(site, address)
    return (clock() - began) * 1000


async def longest_step(site: SchedulerCluster) -> float:
    """The most processor milliseconds for which an explanation keeps the loop or the plugins from a Run."""
    page, steps = asyncio.create_task(view(site, ANSWER)), []
    while not page.done():
        began = time.thread_time()
        if not site.scheduler.answers.submit_next(site.clock.now()):
            await asyncio.sleep(0)
        steps.append(time.thread_time() - began)
    return max(steps) * 1000


def decoding_milliseconds() -> float:
    """The yardstick for times: how long it takes to decode all Pods once."""
    objects, began = [pod_object(f"pod-{n}") for n in range(PODS)], time.process_time()
    assert all(map(Decoder().pod, objects))
    return (time.process_time() - began) * 1000


async def share_of_decoding(measure: Callable[[], Awaitable[float]]) -> float:
    """Divide a time by that of decoding the Pods. Both are measured in turns, as a machine's speed varies."""
    times = []
    yardsticks = []
    for _ in range(11):
        # The first view builds the rows of the queue in short slices, and the next ones reuse them.
        times += [await measure() for _ in range(3)]
        yardsticks.append(decoding_milliseconds())
    # The best times count: other work on the machine only adds to them.
    return min(times) / min(yardsticks)


@pytest.fixture(autouse=True)
def deciding(monkeypatch: pytest.MonkeyPatch) -> None:
    # The tests drive the engine themselves: so many Runs would take minutes through an API server.
    monkeypatch.setattr("kruntimes_core.cluster.scheduler.scheduler.Scheduler.deciding", True)


@pytest.mark.slow
@pytest.mark.benchmark
def test_a_view_costs_less_than_decoding_the_pods_and_blocks_the_event_loop_only_briefly() -> None:
    async def measure() -> None:
        site = large_site(map(run_of, range(RUNS)))
        for address in ADDRESSES:
            await show(site, address)  # the first view compiles the templates
            # The clock stands still. Otherwise a slower machine would need more slices, and so more lines.
            with patch.object(site.clock, "now", return_value=site.clock.now()), counted_lines() as lines:
                await show(site, address)
            sys.stdout.write(f"\n{address}: {lines()} lines on the loop")
            usual = USUAL_LINES_OF_THE_ANSWER if address == ANSWER else USUAL_LINES_OF_THE_LARGEST_TABLE
            assert lines() < usual * MARGIN
            if TIMED and address == ANSWER:
                # It is computed in slices between placements, so its total time delays nothing.
                longest = await share_of_decoding(partial(longest_step, site))
                sys.stdout.write(f", {longest:.3f} of decoding in its longest step")
                assert longest < 1 / 12
            elif TIMED:
                total = await share_of_decoding(partial(milliseconds, site, address, time.process_time))
                loop = await share_of_decoding(partial(milliseconds, site, address, time.thread_time))
                sys.stdout.write(f", {total:.3f} of decoding, {loop:.3f} on the loop")
                assert total < USUAL_SHARE_OF_THE_SLOWEST_VIEW * MARGIN
                assert loop < 1 / (32 if address.startswith("/ui") else 12)

    asyncio.run(measure())


@pytest.mark.slow
def test_listing_the_runs_of_a_long_queue_yields_to_the_event_loop() -> None:
    async def measure() -> None:
        site = large_site(run_object(f"run-{n}", requests={"cpu": 1 + n % 10}) for n in range(RUNS))
        request = queue_page(site.scheduler, site.clock, {"runs": "10000"})
        assert iscoroutine(request)
        page, slices = asyncio.create_task(request), []
        with counted_lines() as lines:
            while not page.done():
                before = lines()
                await asyncio.sleep(0)
                slices.append(lines() - before)
        assert page.result()[0].count('"name"') == 10_000
        assert max(slices) < sum(slices) * 0.7

    asyncio.run(measure())
