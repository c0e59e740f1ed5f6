"""A sweep tries only a few of the classes that cannot start, and still each class that can."""

from contextlib import contextmanager

import pytest
from counting.crowd import Crowd

from harness import defer_request
from kruntimes_core import Reject
from kruntimes_core.engine.scheduling_queue import sweep
from kruntimes_core.model.metadata import UNSCHEDULABLE
from kruntimes_core.testing import make_affinity, matching
from kruntimes_core.testing.plugins import active_plugin, fake_plugin, profiles_of

PER_SWEEP = 2
CAPACITY = {"cpu": 8, "memory": 1_000}
LIMIT = {"limits": {"a": {"runs": 2}}}
QUOTA = {"limits": {"tenant": {"a": {"runs": 2}}}}


@pytest.fixture(autouse=True)
def few_per_sweep(monkeypatch):
    monkeypatch.setattr(sweep, "TRIES_PER_SWEEP", PER_SWEEP)


def settle_messages(crowd):
    crowd.settle()
    crowd.scheduler.advance(2)
    crowd.settle()


def long_queue(*plugins, classes=12, shares=None, **fields):
    """Return a scheduler with a full Pod, for which Runs with different requests wait."""
    supplied = [
        active_plugin("RuntimePodAvailability"),
        active_plugin("RunAffinity"),
        active_plugin("Backfill", {"afterSeconds": 0}),
        active_plugin("FairShare", shares),
        active_plugin("PrioritySort"),
    ]
    crowd = Crowd(profiles_of(*supplied, *plugins))
    crowd.see_pod("py-0", 9, capacity=CAPACITY)
    for name in "xy":
        crowd.see_run(
            name, pod="py-0", request={"cpu": 4}, timeout=3_600, labels={"tenant": "a", "app": name}
        )
    for number in range(classes):
        crowd.see_run(f"w{number}", request={"cpu": 8, "memory": 1 + number}, **fields)
    settle_messages(crowd)
    return crowd


def swept(crowd):
    """Let the time between two sweeps pass, and return the number of plans."""
    before = crowd.scheduler.cycles
    for _ in range(6):
        crowd.beat()
        crowd.scheduler.advance(5)
        crowd.settle()
    return crowd.scheduler.cycles - before


def is_always_tried(crowd, name):
    """Return whether a sweep would try the Run although it is the turn of all other classes."""
    engine = crowd.scheduler.engine
    classes = engine.queue.unschedulable.classes()
    own = engine.find("team-a", name).equivalence_class
    for waiting in classes:
        waiting.skipped_sweeps = int(waiting is not own)
    choice = sweep.Sweep()
    choice.begin(classes, engine.cache, engine.queue.holds, crowd.scheduler.now.wall)
    return not choice.skips(own, engine.cache)


@contextmanager
def lost_wakeups(crowd):
    unschedulable = crowd.scheduler.engine.queue.unschedulable
    with pytest.MonkeyPatch.context() as lossy:
        for event in ("pod_changed", "usage_changed", "targets_changed"):
            lossy.setattr(unschedulable, event, lambda *change: None)
        yield
        crowd.settle()


def drained_pod(crowd):
    crowd.see_pod("py-1", capacity=CAPACITY, annotations={UNSCHEDULABLE: "true"})


def scattered_capacity(crowd):
    crowd.see_pod("py-1", capacity={"cpu": 8})
    crowd.see_pod("py-2", capacity={"cpu": 1, "memory": 1_000})


def held_capacity(crowd):
    crowd.end("x")
    for number in range(len(crowd.runs)):
        crowd.see_run(f"s{number}", request={"cpu": 1, "memory": 1 + number}, timeout=7_200)


@pytest.mark.parametrize("change", [None, drained_pod, scattered_capacity, held_capacity])
def test_a_sweep_makes_no_more_plans_in_a_longer_queue(change):
    plans = []
    for classes in (6, 18):
        crowd = long_queue(classes=classes)
        if change is not None:
            change(crowd)
        crowd.settle()
        swept(crowd)
        plans.append(swept(crowd))
    assert plans[0] == plans[1]


def test_the_skipped_classes_are_spread_between_the_plans():
    crowd = long_queue(shares=LIMIT, labels={"tenant": "a"})
    for _ in range(4):
        crowd.beat()
        crowd.scheduler.pass_time(7)
    classes = crowd.scheduler.engine.queue.unschedulable.classes()
    skipped = []
    while (work := crowd.scheduler.engine.take(crowd.scheduler.now)) is not None:
        skipped.append(sum(waiting.skipped_sweeps for waiting in classes))
        crowd.scheduler.finish(work)
    assert skipped == [0, 5]


def test_classes_at_a_limit_take_turns():
    crowd = long_queue(shares=LIMIT, labels={"tenant": "a"})
    assert [swept(crowd) for _ in range(3)] == [PER_SWEEP] * 3
    crowd.calls.clear()
    for _ in range(6):
        swept(crowd)
    assert crowd.calls.count("admit") == 12
    classes = crowd.scheduler.engine.queue.unschedulable.classes()
    assert sorted(waiting.skipped_sweeps for waiting in classes) == sorted([*range(6)] * PER_SWEEP)


@pytest.mark.parametrize(
    "fields",
    [
        {"timeout": 60},
        {"timeout": 7_200, "labels": {"priority": "1"}},
        {"timeout": 7_200, "affinity": make_affinity(required=[matching(app="y")])},
    ],
    ids=["ends in time", "passes the hold", "is tied"],
)
def test_a_lost_wakeup_for_a_held_pod_is_found_by_the_next_sweep(fields):
    crowd = long_queue()
    crowd.see_run("first", request={"cpu": 3}, labels={"priority": "2"})
    crowd.see_run("late", request={"cpu": 4}, **fields)
    settle_messages(crowd)
    assert not is_always_tried(crowd, "late")
    with lost_wakeups(crowd):
        crowd.end("x")
    assert crowd.placed("late") is None
    assert is_always_tried(crowd, "late")


@pytest.mark.parametrize("resource", ["gpu", "disk"])
def test_a_lost_wakeup_for_a_new_pod_is_found_by_the_next_sweep(resource):
    crowd = long_queue()
    crowd.see_run("late", request={resource: 1})
    settle_messages(crowd)
    with lost_wakeups(crowd):
        for name in ("gpu", "disk"):
            crowd.see_pod(name, capacity={name: 1})
    swept(crowd)
    assert (crowd.placed("late"), crowd.scheduler.engine.counters.rescues) == (resource, 1)


@pytest.mark.parametrize("plugin", ["FairShare", "Quota"])
def test_a_lost_wakeup_at_a_limit_is_found_by_the_next_sweep(plugin):
    crowd = long_queue(shares=LIMIT) if plugin == "FairShare" else long_queue(active_plugin("Quota", QUOTA))
    crowd.see_pod("py-1")
    crowd.see_run("late", labels={"tenant": "a"})
    settle_messages(crowd)
    assert not is_always_tried(crowd, "late")
    with lost_wakeups(crowd):
        crowd.end("x")
    swept(crowd)
    assert crowd.placed("late") is not None


def test_outside_data_of_admit_is_noticed_by_the_next_sweep_although_the_pods_are_full():
    closed = [True]

    def admit(state, namespace_usage):
        namespace_usage.of("tenant", "a")
        return Reject("Closed") if state and closed else None

    gate = fake_plugin("Gate", reasons=["Closed"], prefilter=lambda labels: "gated" in labels, admit=admit)
    crowd = long_queue(gate)
    crowd.see_run("late", request={"cpu": 4}, timeout=60, labels={"gated": "yes"})
    settle_messages(crowd)
    closed.clear()
    swept(crowd)
    assert crowd.scheduler.engine.find("team-a", "late").equivalence_class.message.plugin != "Gate"


def test_a_run_that_does_not_show_its_message_is_always_tried():
    crowd = long_queue()
    crowd.scheduler.transport = defer_request
    crowd.see_run("late", request={"cpu": 8})
    settle_messages(crowd)
    assert is_always_tried(crowd, "late")


def test_a_run_that_has_or_claims_a_pod_is_always_tried():
    crowd = long_queue()
    assert [is_always_tried(crowd, f"w{number}") for number in range(3)] == [True, True, False]


def test_every_run_is_always_tried_if_a_plugin_may_read_anything():
    crowd = long_queue(fake_plugin("Reading", filter=lambda snapshot: None))
    assert is_always_tried(crowd, "w11")
