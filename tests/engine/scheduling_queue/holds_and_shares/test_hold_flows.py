"""Which Runs with a smaller queue key pass a hold."""

import pytest

from harness import SteppedScheduler
from kruntimes_core.testing.plugins import active_plugin, fake_plugin
from tests.engine.scheduling_queue.holds_and_shares.schedulers import backfill, holds, placed, with_plugins


def after_the_gpu_is_free(order, *waiting):
    """Return the Runs that are placed. The Runs in `waiting` ask for the GPU before `large` gets its hold."""
    scheduler = SteppedScheduler(with_plugins(backfill(), order))
    scheduler.pod("py-0", runs=8, capacity={"cpu": "8", "gpu": "1"})
    scheduler.run("has-gpu", requests={"cpu": 1, "gpu": 1}, spec={"timeout": "50s"}, pod="py-0")
    scheduler.run("beside", requests={"cpu": 1}, spec={"timeout": "50s"}, pod="py-0")
    for name, cpu, labels in waiting:
        scheduler.run(name, requests={"cpu": cpu, "gpu": 1}, spec={"timeout": "1h"}, labels=labels)
    scheduler.run("large", requests={"cpu": 8})
    assert holds(scheduler) == {"large": "py-0"}
    scheduler.end("has-gpu")
    return placed(scheduler)


def test_an_earlier_run_of_the_holders_flow_does_not_pass_the_hold():
    assert after_the_gpu_is_free(active_plugin("FairQueue"), ("earlier", 1, {})) == []


@pytest.mark.parametrize("cpu", [1, 2], ids=["an equal request", "another request"])
def test_a_run_of_another_flow_passes_the_hold_although_a_blocked_run_is_ahead_of_it(cpu):
    waiting = ("earlier", 1, {}), ("other", cpu, {"tenant": "other"})
    assert after_the_gpu_is_free(active_plugin("FairQueue"), *waiting) == ["other"]


def test_without_flows_a_run_with_a_smaller_queue_key_passes_the_hold():
    by_name = fake_plugin("ByName", queue_key=lambda run: run.name)
    assert after_the_gpu_is_free(by_name, ("earlier", 1, {})) == ["earlier"]
