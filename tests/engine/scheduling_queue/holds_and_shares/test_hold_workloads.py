"""A small workload for each rule of holds. Pods have 8 cpu."""

import pytest

from tests.engine.scheduling_queue.holds_and_shares.schedulers import backfill, fair_share
from tests.engine.scheduling_queue.holds_and_shares.streams import played, runs


def test_a_run_that_fits_no_pod_does_not_prevent_other_holds():
    streams = runs("typo", [0], 1, cpu=80), runs("a", [0], 900, cpu=5), runs("b", range(1, 120, 2), 7, cpu=1)
    result = played(120, [fair_share(), backfill()], *streams, runs("a", [30], 5, cpu=8), pods=2, cpu=8)
    assert result.waits("a")[-1] < 30


def test_a_pod_with_short_runs_is_held_rather_than_one_with_a_long_timeout():
    streams = runs("long", [0], 3_000, 3_600, cpu=6), runs("small", range(1, 200, 8), 12, cpu=3)
    result = played(200, [backfill()], *streams, runs("large", [60], 5, cpu=8), pods=2, cpu=8)
    assert result.waits("large")[0] < 30


def test_a_hold_outlasts_runs_that_are_normally_longer_than_give_up_seconds():
    streams = runs("small", range(0, 5_000, 100), 600, cpu=2), runs("large", [2_050], 5, cpu=8)
    result = played(5_000, [backfill(giveUpSeconds=60)], *streams, pods=2, cpu=8)
    assert result.waits("large")[0] <= 600


@pytest.mark.parametrize("timeout", [None, 50_000])
def test_a_hold_does_not_block_small_runs_for_long_beside_a_run_that_lasts_hours(timeout):
    streams = runs("stays", [0], 50_000, timeout, cpu=1), runs("small", range(20, 4_000, 70), 5, cpu=1)
    result = played(4_000, [backfill()], *streams, runs("large", [10], 5, cpu=8), cpu=8)
    assert max(result.waits("small")) <= 300


def test_one_long_run_in_the_history_does_not_lengthen_a_hold():
    past = runs("past", [0], 9_000, cpu=1) + runs("past", range(12), 5, cpu=1)
    streams = past, runs("stays", [8_900], 50_000, cpu=1), runs("small", range(9_020, 12_000, 70), 5, cpu=1)
    result = played(12_000, [backfill()], *streams, runs("large", [9_010], 5, cpu=8), cpu=8)
    assert max(result.waits("small")) <= 300


def test_a_large_run_gets_a_hold_if_it_fits_beside_a_run_that_lasts_hours():
    streams = runs("stays", [0], 50_000, cpu=1), runs("small", range(400, 520, 2), 7, 20, cpu=1)
    result = played(520, [backfill()], *streams, runs("large", [430], 5, cpu=7), cpu=8)
    assert result.waits("large")[0] <= 20


def test_two_holds_let_two_large_runs_wait_at_the_same_time():
    def waits(holds):
        streams = runs("small", range(0, 300, 5), 50, cpu=1), runs("large", [61, 61], 200, cpu=8)
        return played(300, [backfill(maxHolds=holds)], *streams, pods=3, cpu=8).waits("large")

    assert max(waits(2)) <= 50 < max(waits(1))
