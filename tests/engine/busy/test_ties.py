"""A Run that a change of another Pod ties to a held Pod is woken, and holds cost nothing elsewhere."""

from kruntimes_core.engine.scheduling_queue import capacity_offer
from kruntimes_core.testing.objects import affinity_object, term_object
from kruntimes_core.testing.plugins import active_plugin
from tests.engine.busy.driver import BusyScheduler, with_supplied
from tests.engine.busy.rules import backfill

RUNNING = {"pod_uid": "", "spec": {"timeout": "600s"}}
SERVER = {"role": "server"}


def with_a_free_slot_on_a_held_pod(targets):
    """Let the Run `call`, whose affinity needs these labels, wait while a slot on a held Pod becomes free."""
    scheduler = BusyScheduler(with_supplied(backfill()), plan_seconds=0)
    scheduler.pod("held", runs=9, capacity={"cpu": "4"}, beating=False)
    scheduler.pod("other", runs=9, capacity={"cpu": "2"}, beating=False)
    scheduler.run("server-1", pod="held", labels=SERVER, requests={"cpu": "3"}, **RUNNING)
    scheduler.run("short", pod="held", requests={"cpu": "1"}, **RUNNING)
    scheduler.run("server-2", pod="other", labels=SERVER | {"only": "other"}, **RUNNING)
    scheduler.run("filler", pod="other", requests={"cpu": "2"}, **RUNNING)
    scheduler.submit("large", requests={"cpu": "4"})
    # This Run waits for both Pods, so the search for holds ends before `call`, and does not wake it.
    scheduler.submit("medium", requests={"cpu": "2"})
    scheduler.advance(1)
    affinity = affinity_object(required=[term_object(targets)])
    scheduler.submit("call", requests={"cpu": "1"}, affinity=affinity, spec={"timeout": "3600s"})
    scheduler.advance(1)
    scheduler.plans.clear()
    scheduler.end("short")
    scheduler.advance(1)
    assert scheduler.engine.find("team-a", "large").holder
    assert not scheduler.bound_at
    return scheduler


def test_a_run_starts_at_once_when_the_other_pod_loses_its_target():
    scheduler = with_a_free_slot_on_a_held_pod(SERVER)

    scheduler.end("server-2")
    scheduler.until_idle()

    assert scheduler.pod_of("call") == "held"


def test_a_slot_on_a_held_pod_costs_no_plan_for_a_run_whose_targets_are_elsewhere():
    scheduler = with_a_free_slot_on_a_held_pod({"only": "other"})

    assert not scheduler.plans["call"]


def test_a_slot_that_is_freed_elsewhere_does_not_put_the_held_pods_on_offer(monkeypatch):
    scheduler = BusyScheduler(with_supplied(active_plugin("Backfill", {"afterSeconds": 0, "maxHolds": 3})))
    scheduler.pool("h", pods=3, runs=9, capacity={"cpu": "4"})
    scheduler.pool("s")
    scheduler.run("short", pod="s-0", labels=SERVER, **RUNNING)
    for number in range(3):
        scheduler.run(f"long-{number}", pod=f"h-{number}", requests={"cpu": "3"}, **RUNNING)
        scheduler.submit(f"large-{number}", requests={"cpu": "4"})
    scheduler.submit("small", requests={"memory": "1Ki"})
    scheduler.submit("call", requests={"gpu": "1"}, affinity=affinity_object(required=[term_object(SERVER)]))
    scheduler.until_idle()
    assert len(scheduler.engine.holds) == 3
    looked_at = []
    may_use = capacity_offer._may_use
    monkeypatch.setattr(
        capacity_offer, "_may_use", lambda pod, *rest: looked_at.append(pod.name) or may_use(pod, *rest)
    )

    scheduler.end("short")
    scheduler.until_idle()

    assert scheduler.pod_of("small") == "s-0"
    assert set(looked_at) == {"s-0"}
