"""An overload loses no Run, leaves nothing behind, and does not stop the scheduler's other duties."""

import pytest

from kruntimes_core import InvalidRun, Reject
from kruntimes_core.engine.clock import ticks
from kruntimes_core.engine.engine import Settings
from kruntimes_core.testing.plugins import active_plugin, fake_plugin
from tests.engine.busy.driver import BusyScheduler, with_supplied
from tests.engine.busy.rules import BY_NAME, backfill, pools
from tests.engine.busy.scenes import add_changing_pool, add_stuck_runs


@pytest.mark.parametrize("holds", [False, True])
def test_the_retries_end_with_the_changes(holds):
    scheduler = overloaded_for_two_seconds(holds)
    scheduler.until(4)
    scheduler.plans.clear()

    scheduler.until(8)

    assert not scheduler.plans


@pytest.mark.parametrize("holds", [False, True])
def test_runs_that_are_deleted_during_an_overload_leave_the_queue_empty(holds):
    scheduler = overloaded_for_two_seconds(holds)

    for name in scheduler.submitted_at:
        scheduler.delete(name)
    scheduler.until(700)

    assert scheduler.engine.sizes["queue"] == 0
    assert scheduler.engine.sizes["unschedulable"] == 0


def overloaded_for_two_seconds(holds):
    plugins = [pools(BY_NAME), backfill()] if holds else [pools(BY_NAME)]
    scheduler = BusyScheduler(with_supplied(*plugins))
    add_changing_pool(scheduler, seconds=2)
    add_stuck_runs(scheduler)
    scheduler.until(2)
    assert scheduler.busy_seconds > 1.9
    return scheduler


@pytest.mark.parametrize("competing", [False, pytest.param(True, marks=pytest.mark.heavy)])
def test_reloads_lost_leases_and_pauses_during_an_overload_lose_no_run(competing):
    def profiles():
        if competing:
            return with_supplied(pools(), backfill(), active_plugin("FairShare"))
        return with_supplied(pools())

    scheduler = BusyScheduler(profiles())
    engine = scheduler.engine
    add_changing_pool(scheduler, seconds=7)
    add_stuck_runs(scheduler, 20)
    scheduler.stream("other", per_second=6, seconds=7, labels={"pool": "b"}, lasts=1)

    for outage_seconds in (0.003, 0.2):
        scheduler.advance(1.005)
        engine.reload(profiles(), scheduler.now)
        scheduler.advance(1.005)
        engine.stand_down(scheduler.now)
        scheduler.advance(outage_seconds)
        engine.lead(scheduler.now)
        scheduler.advance(1.005)
        engine.suspend("team-a", scheduler.now)
        scheduler.advance(outage_seconds)
        engine.resume("team-a", scheduler.now)
    scheduler.until(13)  # before the first sweep, which would find a lost Run

    assert len(scheduler.started("other")) == 42
    assert engine.sizes["unschedulable"] == 20
    assert engine.sizes["queue"] == 0
    assert not any(waiting.awake or waiting.in_cycle for waiting in engine.queue.unschedulable.classes())


def test_a_validating_prefilter_fails_a_run_behind_an_equal_one_at_the_next_change():
    def prefilter(run, snapshot):
        if run.name == "hasty" and (snapshot.now - run.created).total_seconds() > 5:
            raise InvalidRun("TooLate", "waited too long")

    scheduler = BusyScheduler(with_supplied(fake_plugin(reasons=["TooLate"], prefilter=prefilter)))
    scheduler.pool("a")
    add_changing_pool(scheduler, per_second=1, seconds=7, runtime="js")
    for name in ("first", "patient", "hasty"):
        scheduler.submit(name)

    scheduler.until(4)
    assert scheduler.status("hasty")["phase"] == "Pending"
    scheduler.until(7)
    assert scheduler.status("hasty")["phase"] == "Failed"
    assert scheduler.status("patient")["phase"] == "Pending"


@pytest.mark.parametrize("stuck", [0, 15])
def test_the_sweep_and_the_correction_of_messages_go_on(stuck):
    def admit(state):
        # No event tells the scheduler that the gate has opened.
        return Reject("Closed") if state and scheduler.second < 2 else None

    gate = fake_plugin("Gate", reasons=["Closed"], prefilter=lambda labels: "gate" in labels, admit=admit)
    settings = Settings(sweep_interval=ticks(4), correction_delay=ticks(4), message_delay=ticks(100))
    scheduler = BusyScheduler(with_supplied(pools(), gate), plan_seconds=0.02, settings=settings)
    add_changing_pool(scheduler, seconds=10)
    scheduler.submit("gated", labels={"pool": "b", "gate": ""})
    add_stuck_runs(scheduler, stuck)
    for name in ("first", "second"):
        scheduler.submit(name, runtime="js", labels={"pool": "missing"})
    scheduler.until(2)

    scheduler.pool("j", runtime="js")
    scheduler.until(10)

    assert 4 <= scheduler.bound_at["gated"] <= 8
    assert "OtherPool" in scheduler.engine.find("team-a", "second").waiting_text
