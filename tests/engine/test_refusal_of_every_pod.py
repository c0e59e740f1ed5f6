"""A `reserve` that cannot tell Pods apart is asked once for a Run, which then waits until its `retry_at`."""

from datetime import timedelta
from random import Random

import pytest

from harness import SteppedScheduler
from kruntimes_core import Reject
from kruntimes_core.engine.decisions import candidates_document
from kruntimes_core.explanation import Questions
from kruntimes_core.framework.runtime import Explainer
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.plugins import fake_plugin, profiles_of
from tests.engine.reserving_plugin import scheduler_of
from tests.engine.scheduling_queue.holds_and_shares.schedulers import backfill, holds, scheduler_with, submit
from tests.explanation.asking import ask, helps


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
    ("plugin", "calls", "plans"),
    [
        (limit(), 1, 1),
        (limit(1), 1, 1),
        (limit(-60), 1, 1),
        (limit(None), 1, 1),
        (limit(takes_pod=True), 5, 6),
    ],
    ids=["a minute", "a second", "in the past", "no retry_at", "takes pod"],
)
def test_only_a_rejection_that_cannot_depend_on_the_pod_skips_the_other_pods(plugin, calls, plans):
    scheduler = with_pods(plugin, 5)
    scheduler.run("limited")
    scheduler.settle()
    assert (scheduler.works["ReserveWork"], scheduler.cycles) == (calls, plans)
    stored = scheduler.engine.find(NAMESPACE, "limited").decision.turned_down
    assert len(stored) == plans - 1
    assert scheduler.texts("limited") == ["waiting for Limited"]


def test_the_work_ahead_of_another_tenant_does_not_grow_with_the_pods():
    scheduler = with_pods(limit(), 40)
    for number in range(10):
        scheduler.run(f"limited-{number}")
    scheduler.run("other")
    scheduler.settle()
    assert scheduler.pod_of("other") == "py-0"
    assert scheduler.works["ReserveWork"] == 11


def test_each_bind_that_ends_lets_one_more_run_pass_a_limit_on_binds_in_flight():
    binding = set()

    def reserve(run):
        return Reject("Busy") if binding else binding.add(run.name)

    plugin = fake_plugin(reasons=["Busy"], reserve=reserve, unreserve=lambda run: binding.discard(run.name))
    scheduler = with_pods(plugin, 5)
    names = [f"r{number}" for number in range(5)]
    for name in names:
        scheduler.run(name)
    scheduler.settle()
    binds = [
        write.name for write in scheduler.server.accepted if write.body["status"]["phase"] == "Scheduled"
    ]
    assert binds == names
    assert scheduler.works["ReserveWork"] == 5 + 4


def test_the_unreserve_of_a_refused_run_wakes_no_other():
    scheduler = with_pods(
        fake_plugin(reasons=["No"], reserve=lambda: Reject("No"), unreserve=lambda: None), 2
    )
    scheduler.run("a")
    scheduler.run("b")
    for _ in range(100):
        scheduler.step()
    assert scheduler.works["ReserveWork"] == 2


@pytest.mark.parametrize(
    ("seconds", "says_when", "hooks", "expected"),
    [
        (10, True, {}, [0, 10]),
        (10, True, {"stateful": True, "prefilter": lambda labels: 0}, [0, 10]),
        (400, True, {}, [0, 300, 400]),
        (0.01, True, {}, [0, 0.1]),
        (10, False, {}, [0, 1, 3, 7, 15]),
        (10, True, {"prefilter": lambda targets: 0}, [0, 1, 3, 7, 10]),
    ],
    ids=["retry_at", "stateful", "far away", "too soon", "no retry_at", "reads other Runs"],
)
def test_when_a_refused_run_is_tried_again(seconds, says_when, hooks, expected):
    asked = []

    def reserve(now):
        asked.append((now - began).total_seconds())
        retry_at = began + timedelta(seconds=seconds) if says_when else None
        return Reject("Limited", retry_at=retry_at) if asked[-1] < seconds else None

    scheduler = with_pods(fake_plugin(reasons=["Limited"], reserve=reserve, **hooks), 2)
    began = scheduler.now.wall
    scheduler.run("r")
    scheduler.settle()
    scheduler.pod("py-new")
    scheduler.advance(seconds + 6)
    assert asked == expected
    assert scheduler.pod_of("r") == "py-0"


def test_a_reload_ends_the_wait():
    scheduler = with_pods(limit(), 1)
    scheduler.run("limited")
    scheduler.advance(5)
    scheduler.engine.reload(profiles_of(fake_plugin(filter=lambda: None)), scheduler.now)
    scheduler.settle()
    assert scheduler.pod_of("limited") == "py-0"


def test_a_change_of_the_run_ends_the_wait():
    def reserve(run, now):
        return None if run.labels else Reject("Limited", retry_at=now + timedelta(minutes=1))

    scheduler = with_pods(fake_plugin(reasons=["Limited"], reserve=reserve), 1)
    scheduler.run("r")
    scheduler.advance(5)
    scheduler.change("r", metadata={"labels": {"tenant": "b"}})
    scheduler.settle()
    assert scheduler.pod_of("r") == "py-0"


def beside_a_full_pod(profiles, plugin):
    scheduler = SteppedScheduler(profiles_of(*profiles.all[0].plugins, plugin))
    scheduler.pod("py-0", runs=1)
    scheduler.pod("py-1", runs=1)
    scheduler.run("on", pod="py-1", phase="Running")
    scheduler.run("limited")
    scheduler.settle()
    return scheduler


@pytest.mark.parametrize("seconds", [60, None])
@pytest.mark.parametrize("later", ["nothing", "a Pod starts", "the Pods fill up"])
def test_why_advises_nothing_about_pods(profiles, seconds, later):
    scheduler = beside_a_full_pod(profiles, limit(seconds))
    if later == "a Pod starts":
        scheduler.pod("py-2", runs=1)
    if later == "the Pods fill up":
        scheduler.run("other")
    scheduler.settle()
    answer = ask(scheduler, "limited")
    assert (answer["reason"], helps(answer)) == ("Limited", [])
    assert {candidate["verdict"] for candidate in answer["candidates"]} == {"rejected"}
    assert answer["missingPods"]["pods"] == 0
    assert answer["missingPods"]["text"].endswith("does not help the waiting Runs")


@pytest.mark.parametrize(
    ("what_if", "outcome"),
    [
        ({"pods": ["like=py-1"]}, "Waiting"),
        ({"without": ["Limit"]}, "Scheduled"),
        ({"ifs": ["label.a=b"]}, "Scheduled"),
    ],
)
def test_a_what_if_keeps_the_refusal_unless_it_changes_the_run_or_drops_the_plugin(
    profiles, what_if, outcome
):
    assert ask(beside_a_full_pod(profiles, limit()), "limited", **what_if)["outcome"] == outcome


def test_a_new_pod_may_help_if_reserve_takes_pod(profiles):
    scheduler = beside_a_full_pod(profiles, limit(takes_pod=True))
    assert "the fleet: one more Pod like py-1 starts" in helps(ask(scheduler, "limited"))
    scheduler.run("other")
    scheduler.settle()
    assert "-1" not in ask(scheduler, "limited")["missingPods"]["text"]


def test_a_pod_that_fills_up_after_its_refusal_is_no_reason_to_change_the_run(profiles):
    scheduler = SteppedScheduler(profiles_of(*profiles.all[0].plugins, limit(takes_pod=True)))
    scheduler.pod("py-0", runs=1)
    scheduler.run("limited")
    scheduler.run("other")
    scheduler.settle()
    (action,) = ask(scheduler, "limited")["explanation"]["actions"]
    assert action["text"].startswith("Wait for the plugin Limit")


@pytest.mark.parametrize(
    ("takes_pod", "text"),
    [
        (False, "does not help the waiting Runs"),
        (True, "whether more Pods help the Runs that the plugin Limit blocks"),
    ],
)
def test_what_the_queue_says_about_more_pods(profiles, takes_pod, text):
    scheduler = beside_a_full_pod(profiles, limit(takes_pod=takes_pod))
    counting = Questions(scheduler.engine).missing_pods(NAMESPACE, "py", scheduler.now)
    count = counting.advance(counting.profile, lambda: False)
    assert count["pods"] == 0
    assert count["text"].endswith(text)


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


def candidates(scheduler, name):
    return candidates_document(scheduler.engine.find(NAMESPACE, name).decision, Explainer)


def test_a_stateful_limit_stores_nothing_for_each_pod():
    hooks = {"prefilter": lambda labels: 0, "reserve": lambda state: Reject("No")}
    scheduler = with_pods(fake_plugin(reasons=["No"], stateful=True, **hooks), 2)
    scheduler.run("r")
    scheduler.settle()
    assert scheduler.engine.find(NAMESPACE, "r").decision.verdicts is None
    assert [row["reason"] for row in candidates(scheduler, "r")] == ["No", "No"]


def test_a_held_pod_does_not_count_as_refused():
    scheduler = scheduler_with(backfill(), limit(), pods=["py-0", "py-1", "py-2"])
    for number in range(3):
        submit(scheduler, f"on-{number}", 4, timeout=600, pod=f"py-{number}")
    submit(scheduler, "large", 8)
    assert holds(scheduler) == {"large": "py-0"}
    submit(scheduler, "limited", 1, timeout=900)
    scheduler.settle()
    reasons = {row["pod"]: row["reason"] for row in candidates(scheduler, "limited")}
    assert reasons == {"py-0": "RoomHeld", "py-1": "Limited", "py-2": "Limited"}


def shown(profiles, seed, takes_pod):
    """Play a seeded scene, and return what users can see of its limited Runs, except the advice."""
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
    answers = [ask(scheduler, name) for name in names]
    groups = scheduler.engine.pending.groups(scheduler.now)
    return {
        "candidates": [candidates(scheduler, name) for name in names],
        "messages": [scheduler.texts(name) for name in names],
        "why": [(answer["reason"], answer["candidates"], answer["funnel"]) for answer in answers],
        "gauges": [(group.tier, group.reason, group.count, group.stalled) for group in groups],
    }


@pytest.mark.parametrize("seed", [6, *(pytest.param(seed, marks=pytest.mark.heavy) for seed in range(7, 60))])
def test_users_see_the_same_as_if_each_pod_had_been_tried(profiles, seed):
    assert shown(profiles, seed, takes_pod=False) == shown(profiles, seed, takes_pod=True)
