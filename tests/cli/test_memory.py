"""The garbage collector rarely scans all the objects of a scheduler."""

import asyncio
import gc
import mmap
import platform
import weakref
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path

import pytest
from virtual.time import run_virtual

import needs
from harness import installed_profiles
from kruntimes_core.bench.engine.driver import EngineSetup, Stopwatch, prepared
from kruntimes_core.bench.engine.shape import Shape
from kruntimes_core.bench.engine.workloads import WORKLOADS, Timed
from kruntimes_core.cluster import garbage_collection
from kruntimes_core.cluster.garbage_collection import freeze_regularly
from kruntimes_core.engine.engine import Settings
from kruntimes_core.engine.events import PodsListed, RunsListed

FULL = 2


@pytest.fixture
def collected() -> Iterator[list[int]]:
    """Record the generations that are collected, and restore the collector's settings afterwards."""
    generations: list[int] = []

    def note(phase: str, info: dict[str, int]) -> None:
        if phase == "stop":
            generations.append(info["generation"])

    gc.unfreeze()  # a scheduler that an earlier test ran in this process has frozen objects
    thresholds = gc.get_threshold()
    gc.callbacks.append(note)
    yield generations
    gc.callbacks.remove(note)
    gc.set_threshold(*thresholds)
    gc.unfreeze()


def test_objects_are_frozen_once_scheduling_begins_and_again_later(collected: list[int]) -> None:
    async def main() -> list[int]:
        deciding = asyncio.Event()
        frozen = []
        resting = asyncio.create_task(freeze_regularly(deciding.is_set))
        await asyncio.sleep(5)
        frozen.append(gc.get_freeze_count())
        deciding.set()
        await asyncio.sleep(5)
        frozen.append(gc.get_freeze_count())
        learnt = [[number] for number in range(2_000)]
        await asyncio.sleep(120)
        frozen.append(gc.get_freeze_count() - len(learnt) // 2)
        resting.cancel()
        return frozen

    before, listed, later = run_virtual(main())
    assert before == 0
    assert 0 < listed < later
    assert FULL not in collected


class Cyclic:
    """Refers to itself, as a transport of asyncio does."""

    def __init__(self) -> None:
        self.itself = self


@pytest.mark.heavy
def test_frozen_garbage_is_eventually_freed_by_a_full_collection(collected: list[int]) -> None:
    async def main() -> tuple[bool, bool, int]:
        resting = asyncio.create_task(freeze_regularly(lambda: True))
        connection = Cyclic()
        gone = weakref.ref(connection)
        await asyncio.sleep(200)
        del connection
        await asyncio.sleep(200)
        kept = gone() is not None
        collections = len(collected)
        await asyncio.sleep(400)
        full = collected[collections:].count(FULL)
        resting.cancel()
        return kept, gone() is None, full

    assert run_virtual(main()) == (True, True, 1)


def test_a_slow_full_collection_is_made_rarely(monkeypatch: pytest.MonkeyPatch) -> None:
    """A full collection pauses the process, for a quarter of a second with 100,000 Runs."""
    made: list[float] = []

    async def main() -> None:
        loop = asyncio.get_running_loop()

        def slow() -> float:
            made.append(loop.time())
            return 0.25

        monkeypatch.setattr(garbage_collection, "collect_frozen_objects", slow)
        resting = asyncio.create_task(freeze_regularly(lambda: True))
        await asyncio.sleep(2 * 3600)
        resting.cancel()

    run_virtual(main())
    between = [later - earlier for earlier, later in pairwise(made)]
    assert between
    assert min(between) >= 2_500


@pytest.mark.parametrize(("queue_seconds", "expected_seconds"), [(3_000, 3_000), (1e9, 600 + 86_400)])
def test_a_full_collection_waits_for_the_end_of_a_long_queue_but_not_for_ever(
    collected: list[int], monkeypatch: pytest.MonkeyPatch, queue_seconds: float, expected_seconds: float
) -> None:
    """With 30,000 waiting Runs it would pause the process for more than a second."""
    for name in ("freeze_objects", "release_free_memory"):
        monkeypatch.setattr(garbage_collection, name, lambda: None)

    async def main() -> float:
        loop = asyncio.get_running_loop()
        began, made = loop.time(), asyncio.Event()
        monkeypatch.setattr(garbage_collection, "collect_frozen_objects", lambda: made.set() or 0.0)
        resting = asyncio.create_task(
            freeze_regularly(lambda: True, lambda: 30_000 if loop.time() - began < queue_seconds else 0)
        )
        await asyncio.wait_for(made.wait(), 100_000)
        resting.cancel()
        return loop.time() - began

    assert run_virtual(main()) == pytest.approx(expected_seconds, abs=61)


def test_the_gc_thresholds_keep_the_young_generations_small(collected: list[int]) -> None:
    async def main() -> None:
        resting = asyncio.create_task(freeze_regularly(lambda: False))
        await asyncio.sleep(1)
        resting.cancel()

    run_virtual(main())
    first, second, _ = gc.get_threshold()
    assert first * (second + 1) <= 25_000


@pytest.mark.slow
@pytest.mark.parametrize(
    "name", ["placements", "burst", "affinity", "preferences", "new-states", "freed-slot"]
)
def test_the_engine_leaves_no_cyclic_garbage(name: str) -> None:
    (workload,) = (one for one in WORKLOADS if one.name == name and isinstance(one, Timed))
    shape = Shape(pods=8, runs=10, known=40, waiting=10, requests=3, cohorts=3)
    site, watch = workload.prepare(shape, EngineSetup(installed_profiles(), Settings())), Stopwatch()
    workload.repeat(site, watch)
    gc.collect()
    workload.repeat(site, watch)
    assert gc.collect() == 0


@pytest.mark.heavy
def test_deleted_runs_and_pods_are_freed_without_a_garbage_collection() -> None:
    site = prepared(Shape(pods=8, known=200, waiting=50), EngineSetup(installed_profiles(), Settings()))
    gc.collect()
    site.runs.clear()
    site.tell(RunsListed(observations=(), version="999999"))
    site.tell(PodsListed(observations=(), version="999999"))
    site.settle()
    assert site.engine.sizes["runs"] == 0
    assert gc.collect() == 0


@needs.PROC
@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="only glibc has malloc_trim")
def test_freed_buffers_go_back_to_the_system_within_a_minute(collected: list[int]) -> None:
    def resident() -> int:
        return int(Path("/proc/self/statm").read_text().split()[1]) * mmap.PAGESIZE

    async def main() -> int:
        resting = asyncio.create_task(freeze_regularly(lambda: True))
        await asyncio.sleep(1)
        buffers = [bytearray(b"x") * 100_000 for _ in range(400)]
        full = resident()
        del buffers[::2]  # the others keep the heap from shrinking by itself
        await asyncio.sleep(60)
        resting.cancel()
        return full - resident()

    assert run_virtual(main()) > 10_000_000
