"""What a view costs. `KNOWN_RUNS=100000 tox -e browser -- -k cost -s` prints the figures."""

from __future__ import annotations

import asyncio
import gc
import os
import sys
import time
from collections.abc import Iterable
from inspect import iscoroutine

import pytest
from virtual.live_page import view
from virtual.site import Site

from kruntimes_core.engine.events import PodsListed, RunsListed, WorkspacesListed
from kruntimes_core.engine.runners import Runners
from kruntimes_core.framework.configuration import Configuration, build_profiles
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.model.decode import Decoder
from kruntimes_core.server.debug_pages import queue_page
from kruntimes_core.testing import pod_object, run_object
from kruntimes_core.testing.objects import Object

RUNS = int(os.environ.get("KNOWN_RUNS", "12000"))
"""No view looks at each Run, and 100,000 take 20 s to make."""
PODS, RUNTIMES, RUNNING, WAITING = 5_000, 20, 10_000, RUNS // 10
ANSWER = "/ui/run?run=team-a/run-0"
"""Here its plugins are called on the loop; a scheduler calls them on the plugin thread."""
ADDRESSES = ("/", "/?rows=groups", "/ui/pods", "/ui/pods?sort=load&search=pod", "/ui/decisions", ANSWER)


def run_of(number: int) -> Object:
    name, runtime = f"run-{number}", f"rt-{number % RUNTIMES}"
    if number < WAITING:
        return run_object(name, runtime=runtime, requests={"cpu": 1 + number // RUNTIMES % 10})
    phase = "Running" if number < WAITING + RUNNING else "Succeeded"
    return run_object(
        name, runtime=runtime, requests={"cpu": 4, "memory": "1Gi"}, pod=f"pod-{number % PODS}", phase=phase
    )


def large_site(runs: Iterable[Object]) -> Site:
    site, decoder, runners = Site(build_profiles(Configuration(), PluginRegistry())), Decoder(), Runners()
    engine, now = site.host.engine, site.clock.now()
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


async def milliseconds(site: Site, address: str) -> tuple[float, float]:
    """Processor time of one view: of all threads, and of the loop alone."""
    total, loop = time.process_time(), time.thread_time()
    page = asyncio.create_task(view(site, address))
    while not page.done():
        if not site.host.answers.submit_next(site.clock.now()):
            await asyncio.wait([page], timeout=0.02)
    assert {ANSWER: "What would help", "/": f"{RUNTIMES * 2} rows"}.get(
        address, "1 to 50 of"
    ) in page.result()
    return (time.process_time() - total) * 1000, (time.thread_time() - loop) * 1000


def decoding_milliseconds() -> float:
    """Processor time to decode all Pods once: a yardstick that follows the speed of the machine."""
    objects, began = [pod_object(f"pod-{n}") for n in range(PODS)], time.process_time()
    assert all(map(Decoder().pod, objects))
    return (time.process_time() - began) * 1000


def test_a_view_costs_less_than_decoding_the_pods_and_little_on_the_loop(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    # The test drives the engine itself: 100,000 Runs would take minutes through an API server.
    monkeypatch.setattr("kruntimes_core.cluster.scheduler.scheduler.Scheduler.deciding", True)

    async def measure() -> None:
        yardstick, site = decoding_milliseconds(), large_site(map(run_of, range(RUNS)))
        sys.stdout.write(f"\ndecoding the Pods: {yardstick:.1f} ms")
        for address in ADDRESSES:
            costs = sorted([await milliseconds(site, address) for _ in range(11)])
            sys.stdout.write(f"\n{address}: median {costs[5][0]:.1f} ms, {costs[5][1]:.1f} ms on the loop")
            # The best time: other work on the machine only adds to it.
            if address == ANSWER:
                assert costs[0][0] < yardstick / 2
            else:
                assert costs[0][0] < yardstick / 4
                assert costs[0][1] < yardstick / (40 if address.startswith("/ui") else 12)

    asyncio.run(measure())


def test_listing_the_runs_of_a_long_queue_gives_the_loop_back(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kruntimes_core.cluster.scheduler.scheduler.Scheduler.deciding", True)

    async def measure() -> None:
        site = large_site(run_object(f"run-{n}", requests={"cpu": 1 + n % 10}) for n in range(RUNS))
        gc.collect()  # or a full collection would fall into one of the slices
        request = queue_page(site.host, site.clock)({"runs": "10000"})
        assert iscoroutine(request)
        page, slices = asyncio.create_task(request), []
        while not page.done():
            began = time.thread_time()
            await asyncio.sleep(0)
            # Shorter turns only wait for the thread that renders.
            if (took := (time.thread_time() - began) * 1000) > 0.2:
                slices.append(took)
        sys.stdout.write(f"\n/queue: {sum(slices):.0f} ms on the loop, at most {max(slices):.1f} ms at once")
        assert page.result()[0].count('"name"') == 10_000
        assert max(slices) < sum(slices) * 0.7

    asyncio.run(measure())
