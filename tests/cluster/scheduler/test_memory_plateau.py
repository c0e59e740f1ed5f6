"""However many Runs are created and deleted, the memory of a scheduler stops growing."""

import asyncio
import gc
from functools import partial

import pytest
from plateau import MakeRun, rounds_of, with_affinity
from virtual.time import run_virtual

from kruntimes_core.engine.pending_runs import PendingGroup
from kruntimes_core.framework.runtime import prefilter, result_cache
from kruntimes_core.model import frozen, selectors
from tests.engine.large_selectors import megabytes

RUNS = 40
"""In each round."""
_SMALL_BUDGET = 2_000


@pytest.fixture(autouse=True)
def _small_caches(monkeypatch: pytest.MonkeyPatch) -> None:
    """The caches are full after a few Runs instead of after tens of thousands."""
    for owner, budget in (
        (prefilter, "RESULT_BYTES"),
        (prefilter, "STATE_BYTES"),
        (result_cache, "STATE_BYTES"),
        (selectors, "RESULT_BYTES"),
        (selectors._COMPILED, "budget"),
        (frozen, "REMEMBERED_TEXTS_BYTES"),
    ):
        monkeypatch.setattr(owner, budget, _SMALL_BUDGET)


def _bytes_kept_of_each_run(make_run: MakeRun, write_status: int) -> float:
    async def main() -> float:
        async with rounds_of(make_run, pods=3) as rounds:
            rounds.server.write_status = write_status
            rounds.scheduler.engine.journal.most = 1
            await rounds.play(RUNS)
            before = megabytes(rounds.scheduler)
            for _ in range(3):
                await rounds.play(RUNS)
            assert rounds.server.binds == (0 if write_status == 403 else 4 * RUNS * 3 // 4)
            return (megabytes(rounds.scheduler) - before) * 1_000_000 / (3 * RUNS)

    return run_virtual(main())


@pytest.mark.parametrize("values", [1, 50, 400])
def test_nothing_is_kept_of_deleted_runs_once_the_caches_are_full(values: int) -> None:
    assert _bytes_kept_of_each_run(partial(with_affinity, values=values), 200) < 150


@pytest.mark.parametrize("write_status", [403, 500], ids=["refused", "outcome unknown"])
def test_failed_writes_are_forgotten_although_nobody_reads_the_metrics(write_status: int) -> None:
    assert _bytes_kept_of_each_run(partial(with_affinity, values=1), write_status) < 150


def test_the_line_about_waiting_runs_keeps_no_run_until_the_next_one() -> None:
    def rows() -> int:
        gc.collect()
        return sum(type(one) is PendingGroup for one in gc.get_objects())

    async def main() -> None:
        async with rounds_of(partial(with_affinity, values=1), pods=0) as rounds:
            before = rows()
            await rounds.server.send("ADDED", 0)
            await asyncio.sleep(65)
            await rounds.server.send("DELETED", 0)
            await asyncio.sleep(45)
            assert rows() <= before

    run_virtual(main())
