"""A `reserve` that cannot tell Pods apart is asked only once if its rejection lasts."""

from datetime import timedelta
from random import Random

import pytest

from harness import SteppedScheduler
from kruntimes_core import Reject
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.plugins import fake_plugin, profiles_of
from tests.engine.reserving_plugin import scheduler_of
from tests.engine.scheduling_queue.holds_and_shares.schedulers import backfill, holds, scheduler_with, submit
from tests.explanation.asking import ask


def limit(seconds=60, takes_pod=False):
    """Return a plugin that rejects the Runs whose name begins with `limited`."""

    def reserve(run, now):
        if not run.name.startswith("limited"):
            return None
        return Reject("Limited", "5 a minute", None if seconds is None else now + timedelta(seconds=seconds))

    def with_pod(pod, run, now):
        return reserve(run, now)

    return fake_plugin("Limit", reasons=["Limited"], reserve=with_pod if takes_pod else reserve)


def with_pods(plugin, pods):
    scheduler = scheduler_of(plugin)
    for number in range(pods):
        scheduler.pod(f"py-{number}")
    return scheduler


@pytest.mark.parametrize(
    ("plugin", "calls"),
    [
        (limit(1.001), 1),
        (limit(1), 5),
        (limit(-60), 5),
        (limit(None), 5),
        (limit(takes_pod=True), 5),
    ],
    ids=["more than a second", "a second", "in the past", "no retry_at", "takes pod"],
)
def test_only_a_lasting_rejection_that_cannot_depend_on_the_pod_skips_the_other_pods(plugin, calls):
    scheduler = with_pods(plugin, 5)
    scheduler.run("limited")
    scheduler.settle()
    assert (scheduler.works["ReserveWork"], scheduler.cycles) == (calls, calls + 1)
    assert scheduler.texts("limited") == ["waiting for Limited"]


def test_the_work_ahead_of_another_tenant_does_not_grow_with_the_pods():
    scheduler = with_pods(limit(), 40)
    for number in range(10):
        scheduler.run(f"limited-{number}")
    scheduler.run("other")
    scheduler.settle()
    assert scheduler.pod_of("other") == "py-0"
    assert scheduler.works["ReserveWork"] == 11


def test_a_limit_on_binds_in_flight_can_end_while_the_other_pods_are_tried():
    verdicts = [Reject("Busy"), Reject("Busy"), None]
    scheduler = with_pods(fake_plugin(reasons=["Busy"], reserve=lambda: verdicts.pop(0)), 5)
    scheduler.run("r")
    scheduler.settle()
    assert (scheduler.pod_of("r"), scheduler.works["ReserveWork"]) == ("py-2", 3)


def test_the_run_backs_off_and_starts_at_the_retry_at():
    asked = []

    def reserve(now):
        asked.append((now - began).total_seconds())
        return Reject("Limited", retry_at=began + timedelta(seconds=10)) if asked[-1] < 10 else None

    scheduler = with_pods(fake_plugin(reasons=["Limited"], reserve=reserve), 5)
    began = scheduler.now.wall
    scheduler.run("r")
    scheduler.advance(11)
    assert asked == [0, 1, 3, 7, 10]
    assert scheduler.pod_of("r") == "py-0"


def test_a_reload_during_the_cycle_forgets_the_rejection():
    scheduler = with_pods(limit(), 2)
    scheduler.run("limited")
    scheduler.observe()
    scheduler.finish(scheduler.take())
    scheduler.finish(scheduler.take())
    assert scheduler.works["ReserveWork"] == 1
    scheduler.engine.reload(profiles_of(fake_plugin(filter=lambda: None)), scheduler.now)
    scheduler.settle()
    assert scheduler.pod_of("limited") == "py-0"


def test_a_held_pod_does_not_count_as_refused():
    scheduler = scheduler_with(backfill(), limit(), pods=["py-0", "py-1", "py-2"])
    for number in range(3):
        submit(scheduler, f"on-{number}", 4, timeout=600, pod=f"py-{number}")
    submit(scheduler, "large", 8)
    assert holds(scheduler) == {"large": "py-0"}
    submit(scheduler, "limited", 1, timeout=900)
    scheduler.settle()
    refusals = scheduler.engine.find(NAMESPACE, "limited").decision.turned_down
    reasons = {pod: refusal.reject.reason for pod, refusal in refusals.items()}
    assert reasons == {"py-0": "RoomHeld", "py-1": "Limited", "py-2": "Limited"}


def shown(profiles, seed, takes_pod):
    """Play a seeded scene, and return all that users can see of its limited Runs, and their refusals."""
    random = Random(seed)
    more = [limit(takes_pod=takes_pod)]
    if seed % 2:
        more.append(backfill())
    if seed % 3 == 0:
        more.append(fake_plugin("Keeps", stateful=True, filter=lambda pod: None))
    scheduler = SteppedScheduler(profiles_of(*profiles.all[0].plugins, *more))
    for number in range(random.randint(2, 6)):
        name = f"py-{number}"
        odd = [{"ready": False}, {"beating": False}, {"annotations": {"kruntimes.io/unschedulable": "true"}}]
        scheduler.pod(name, runs=4, **random.choice([{}, {}, {}, *odd]))
        for active in range(random.choice([1, 2, 4] if seed % 2 else [0, 0, 4])):
            scheduler.run(f"on-{number}-{active}", pod=name, phase="Running", spec={"timeout": "1h"})
    scheduler.advance(40)
    scheduler.run("large", requests={"runs": 4})
    scheduler.advance(1)
    names = [f"limited-{number}" for number in range(2)]
    for name in names:
        scheduler.run(name, requests={"runs": random.randint(1, 2)})
    scheduler.advance(5)
    decisions = [scheduler.engine.find(NAMESPACE, name).decision for name in names]
    groups = scheduler.engine.pending.groups(scheduler.now)
    return {
        "refusals": [dict(decision.turned_down) for decision in decisions],
        "messages": [scheduler.texts(name) for name in names],
        # Beside a hold, the replays of `why` take seconds for such a Run.
        "why": None if seed % 2 else [ask(scheduler, name) for name in names],
        "gauges": [(group.tier, group.reason, group.count, group.stalled) for group in groups],
    }


@pytest.mark.parametrize("seed", [6, *(pytest.param(seed, marks=pytest.mark.heavy) for seed in range(7, 60))])
def test_users_see_the_same_as_if_each_pod_had_been_tried(profiles, seed):
    assert shown(profiles, seed, takes_pod=False) == shown(profiles, seed, takes_pod=True)
