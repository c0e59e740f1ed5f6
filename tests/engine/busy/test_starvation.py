"""A long queue does not keep a Run from a Pod that is free for it."""

import pytest

from kruntimes_core.testing.objects import affinity_object, term_object
from kruntimes_core.testing.plugins import active_plugin
from tests.engine.busy.driver import BusyScheduler, with_supplied
from tests.engine.busy.rules import BY_NAME, BY_STATE, pools, scorer
from tests.engine.busy.scenes import (
    LONGEST_WAIT_SECONDS,
    SECONDS,
    add_changing_pool,
    add_stuck_runs,
    play_until_bound,
    play_with_neighbour,
    two_profiles,
)

RULES = {name: [pools(name)] for name in (BY_STATE, "prefilter(run)", BY_NAME, "run,snapshot", "stateful")}
RULES["a scorer's prefilter(snapshot)"] = [pools(), scorer("prefilter(labels,snapshot)")]
WAITING = 60


def add_queue_for_full_pods(scheduler):
    scheduler.pool("a", pods=4, runs=2)
    for number in range(WAITING):
        scheduler.submit(f"queue-{number}", labels={"pool": "a"}, lasts=2)


def add_others(scheduler, **labels):
    scheduler.stream("other", per_second=4, seconds=SECONDS, labels=labels, lasts=1)


def add_followers(scheduler):
    """Submit Runs that each need the Pod of their own job, which is full."""
    scheduler.pool("a", runs=WAITING)
    for number in range(WAITING):
        job = {"job": str(number)}
        scheduler.run(f"leader-{number}", labels=job, pod="a-0", pod_uid="")
        scheduler.submit(f"queue-{number}", affinity=affinity_object(required=[term_object(job)]))


def started_numbers(scheduler):
    return [int(name.removeprefix("queue-")) for name in scheduler.started("queue")]


def assert_the_queue_moves_nearly_in_order(scheduler):
    started = started_numbers(scheduler)
    early = [number for number in started if number > len(started)]
    assert len(started) >= 20
    assert len(early) <= len(started) // 10


@pytest.mark.heavy
@pytest.mark.parametrize("rule", RULES)
def test_a_queue_for_full_pods_leaves_the_scheduler_mostly_idle(rule):
    scheduler = BusyScheduler(with_supplied(*RULES[rule]), plan_seconds=0.005)
    add_queue_for_full_pods(scheduler)
    first_pass_seconds = WAITING * scheduler.plan_seconds

    assert play_with_neighbour(scheduler) <= 2 * first_pass_seconds
    assert scheduler.busy_seconds <= first_pass_seconds + SECONDS / 10
    started = started_numbers(scheduler)
    assert len(started) >= 20
    assert started == list(range(len(started)))


@pytest.mark.heavy
@pytest.mark.parametrize("rule", RULES)
def test_a_queue_for_a_full_pool_does_not_starve_a_free_pool(rule):
    scheduler = BusyScheduler(with_supplied(*RULES[rule]))
    add_queue_for_full_pods(scheduler)
    scheduler.pool("b", runs=99)
    add_others(scheduler, pool="b")
    scheduler.churn("b-0", per_second=5, seconds=SECONDS)

    assert play_with_neighbour(scheduler) <= LONGEST_WAIT_SECONDS
    assert scheduler.longest_wait("other") <= LONGEST_WAIT_SECONDS
    assert_the_queue_moves_nearly_in_order(scheduler)


@pytest.mark.heavy
def test_a_short_queue_for_a_second_pool_moves_beside_a_long_one():
    scheduler = BusyScheduler(with_supplied(pools(BY_NAME)))
    add_queue_for_full_pods(scheduler)
    scheduler.pool("b", pods=2, runs=2)
    for number in range(12):
        scheduler.submit(f"second-{number}", labels={"pool": "b"}, lasts=2)

    assert play_with_neighbour(scheduler, seconds=9) <= LONGEST_WAIT_SECONDS
    assert len(scheduler.started("second")) == 12
    assert_the_queue_moves_nearly_in_order(scheduler)


@pytest.mark.heavy
@pytest.mark.parametrize("idle_profile", [False, True])
def test_jobs_that_each_wait_for_their_own_affinity_starve_nobody(idle_profile):
    scheduler = BusyScheduler(two_profiles([], []) if idle_profile else with_supplied(), plan_seconds=0.005)
    add_followers(scheduler)
    add_changing_pool(scheduler, per_second=20)
    add_others(scheduler)

    assert play_with_neighbour(scheduler) <= LONGEST_WAIT_SECONDS
    assert scheduler.longest_wait("other") <= LONGEST_WAIT_SECONDS
    assert not scheduler.started("queue")


def test_a_tenant_at_its_limit_starves_nobody():
    scheduler = BusyScheduler(with_supplied(active_plugin("FairShare", {"limits": {"big": {"runs": 8}}})))
    scheduler.pool("a", runs=99)
    for number in range(WAITING):
        requests = {"memory": f"{number + 1}Ki"}
        scheduler.submit(f"queue-{number}", labels={"tenant": "big"}, requests=requests, lasts=2)
    add_others(scheduler, tenant="small")

    assert play_with_neighbour(scheduler) <= LONGEST_WAIT_SECONDS
    assert scheduler.longest_wait("other") <= LONGEST_WAIT_SECONDS
    assert_the_queue_moves_nearly_in_order(scheduler)


@pytest.mark.heavy
def test_a_stream_of_new_runs_does_not_keep_an_old_one_from_a_freed_slot():
    scheduler = BusyScheduler(with_supplied(pools()))
    scheduler.pool("b", runs=999)
    scheduler.pool("c")
    scheduler.submit("first", labels={"pool": "c"})
    add_stuck_runs(scheduler)
    scheduler.submit("old", labels={"pool": "c"})
    scheduler.stream("new", per_second=45, seconds=SECONDS, labels={"pool": "b"}, lasts=1)
    scheduler.until(SECONDS - LONGEST_WAIT_SECONDS)

    scheduler.end("first")
    scheduler.until(SECONDS)

    assert "old" in scheduler.bound_at
    assert scheduler.longest_wait("new") <= LONGEST_WAIT_SECONDS


@pytest.mark.parametrize("idle_profile", [False, True])
def test_a_few_stuck_runs_with_a_slow_filter_starve_nobody(idle_profile):
    plugins = [pools(seconds=0.04)]
    scheduler = BusyScheduler(two_profiles(plugins, []) if idle_profile else with_supplied(*plugins))
    add_changing_pool(scheduler)
    add_stuck_runs(scheduler, 10)
    scheduler.stream("other", per_second=2, seconds=SECONDS, labels={"pool": "b"})

    assert play_with_neighbour(scheduler, runtime="py") <= LONGEST_WAIT_SECONDS


@pytest.mark.parametrize("signature", [BY_STATE, "snapshot"])
def test_a_run_whose_filter_is_slower_than_the_changes_starves_nobody(signature):
    scheduler = BusyScheduler(with_supplied(pools(signature, slow_pool_seconds=0.2)))
    scheduler.pool("slow")
    add_changing_pool(scheduler, runtime="js")
    scheduler.submit("slow", labels={"pool": "slow"})

    assert play_with_neighbour(scheduler, runtime="py") <= LONGEST_WAIT_SECONDS


def test_keys_of_groups_that_are_always_due_starve_nobody():
    scheduler = BusyScheduler(with_supplied(active_plugin("FairShare")), key_seconds=0.15)
    add_changing_pool(scheduler, per_second=15)
    scheduler.submit("huge", requests={"memory": "99Gi"})

    assert play_with_neighbour(scheduler) <= LONGEST_WAIT_SECONDS
    assert scheduler.busy_seconds > 0.9 * SECONDS


def test_a_run_of_a_slow_profile_gets_its_queue_key_from_an_overloaded_one():
    quick = [pools("snapshot"), active_plugin("PrioritySort")]
    slow = [pools("snapshot", seconds=0.008), active_plugin("PrioritySort")]
    scheduler = BusyScheduler(two_profiles(quick, slow), plan_seconds=0.009)
    for runtime in ("py", "js"):
        add_changing_pool(scheduler, runtime, runtime=runtime)
        add_stuck_runs(scheduler, 20, runtime)
    scheduler.until(1)

    scheduler.submit("fresh", runtime="js", labels={"pool": "js"})
    play_until_bound(scheduler, "fresh", LONGEST_WAIT_SECONDS)

    assert "fresh" in scheduler.bound_at
