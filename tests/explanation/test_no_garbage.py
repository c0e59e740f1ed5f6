"""The scheduler seldom collects reference cycles, so the queue of an explanation must not leave any."""

import gc

import pytest

from tests.engine.scheduling_queue.holds_and_shares.schedulers import (
    backfill,
    fair_share,
    scheduler_with,
    submit,
)
from tests.explanation.asking import ask


@pytest.mark.heavy
def test_the_queue_on_which_an_explanation_replays_the_future_is_freed_at_once():
    scheduler = scheduler_with(backfill(), fair_share())
    submit(scheduler, "on", 4, timeout=100, pod="py-0")
    for name, cpu in [("holder", 8), ("second", 7), ("r", 6), ("last", 5)]:
        submit(scheduler, name, cpu)
    scheduler.settle()
    gc.collect()
    gc.set_debug(gc.DEBUG_SAVEALL)
    try:
        ask(scheduler, "r")
        gc.collect()
        kinds = {type(one) for one in gc.garbage}
    finally:
        gc.set_debug(0)
        gc.garbage.clear()
    assert [kind for kind in kinds if kind.__module__.startswith("kruntimes_core.engine")] == []
