"""A round of offers that exceeds the time limit reports the plugin and loses no Run."""

from __future__ import annotations

import asyncio
import threading

import pytest

from kruntimes_core.engine import plugin_work
from kruntimes_core.engine.decisions import Outcome
from kruntimes_core.framework.runtime import PluginFailure, Unschedulable
from kruntimes_core.plugin_execution.worker_and_watchdog import ThreadPluginWorker
from tests.engine.capacity_offer import ALL, CapacityOffer
from tests.plugin_execution.scene import executed, planning


@pytest.fixture(autouse=True)
def whole_batches(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let each batch reach the plan that hangs. With so short a limit, a busy machine would hurry it."""
    monkeypatch.setattr(plugin_work, "is_hurried", lambda: False)


async def settle(planner: ThreadPluginWorker, scene: CapacityOffer) -> None:
    """Do all work on the planner, and send all requests."""
    while True:
        scene.scheduler.observe()
        work = scene.scheduler.engine.take(scene.scheduler.now)
        if work is not None:
            scene.scheduler.engine.finish(work, await executed(planner, work), scene.scheduler.now)
        elif not scene.scheduler.send():
            return


def spin() -> None:
    while True:
        pass


def test_an_interrupted_round_reports_the_failure_for_the_run_whose_plan_hung() -> None:
    scene = CapacityOffer()
    scene.fail(2, "filter", spin)
    scene.gpus(1)

    async def play(planner: ThreadPluginWorker) -> None:
        outcomes = await executed(planner, scene.offered())
        assert [type(outcome) for outcome in outcomes] == [Unschedulable, Unschedulable, PluginFailure]
        error = outcomes[-1].error
        assert (error.plugin, error.hook, error.overtime) == ("Moody", "filter", True)

    planning(play)


def test_the_other_runs_of_an_interrupted_round_are_placed() -> None:
    scene = CapacityOffer()
    scene.fail(2, "filter", spin)
    scene.gpus(1)

    async def play(planner: ThreadPluginWorker) -> None:
        await settle(planner, scene)
        assert scene.placed == ["c1-0"]
        # Each of the three Runs times out in a batch, and then again alone.
        assert scene.errors == {("Moody", "filter"): 6}
        assert scene.with_outcome(Outcome.BACKOFF) == ["c2-0", "c2-1", "c2-2"]

    planning(play)


def test_no_run_is_lost_when_a_round_of_offers_hangs() -> None:
    scene = CapacityOffer()
    release = threading.Event()
    scene.fail(2, "filter", lambda: release.wait(30))
    scene.gpus(1)

    async def play(planner: ThreadPluginWorker) -> None:
        await settle(planner, scene)
        assert planner.stuck == {"Moody": 1}
        assert scene.placed == []
        # The plugin is left alone until it returns, and no Run is decided without it.
        assert scene.with_outcome(Outcome.BACKOFF) == ALL
        release.set()
        while planner.stuck:
            await asyncio.sleep(0)
        scene.scheduler.pass_time(60)
        scene.scheduler.beat_all()
        await settle(planner, scene)
        assert scene.placed == ["c1-0"]
        assert scene.waiting == [name for name in ALL if name != "c1-0"]
        assert scene.messages_written == len(ALL)

    planning(play)
