"""The summary of Pending Runs by cause is up to date, and does not need to visit each Run."""

import cProfile
from datetime import timedelta
from typing import Any

import pytest
from engine_scenes import BASE_MESSAGE, STALE_MESSAGE, full

from harness import SteppedScheduler
from kruntimes_core import Reject, Run
from kruntimes_core.engine.pending_runs import PendingGroup
from kruntimes_core.explanation.queue_document import needs_text, queue_document
from kruntimes_core.testing.builders import NAMESPACE, NOW
from kruntimes_core.testing.objects import affinity_object, condition_object, term_object, time_text
from kruntimes_core.testing.plugins import fake_plugin, profiles_of


def groups(scheduler: SteppedScheduler, **arguments: Any) -> list[PendingGroup]:
    return scheduler.engine.pending.groups(scheduler.now, **arguments)


def listed(scheduler: SteppedScheduler, most: int = 100) -> str:
    listing = scheduler.engine.pending.listing(scheduler.now)
    list(listing.find_first(most))
    return "".join(run.name for run in listing.runs)


def rows(scheduler: SteppedScheduler) -> list[tuple[str, str | None, str, int]]:
    return [(group.state, group.tier, group.reason, group.count) for group in groups(scheduler)]


def test_runs_are_queued_then_binding_or_waiting_and_then_gone(contested: SteppedScheduler) -> None:
    assert rows(contested) == [("queued", None, "", 2)]
    contested.work()
    assert rows(contested) == [("waiting", "now", "InsufficientCapacity", 1), ("binding", None, "", 1)]
    contested.delete("r2")
    contested.settle()
    assert queue_document(groups(contested), NOW)["summary"] == "no pending Runs"


def test_a_group_follows_the_pods_while_its_runs_keep_their_messages(scheduler: SteppedScheduler) -> None:
    full(scheduler)
    scheduler.run("second")
    scheduler.silence("py-0")
    scheduler.advance(16)
    (group,) = groups(scheduler)
    assert (group.count, group.message, group.outage) == (2, STALE_MESSAGE, True)
    assert scheduler.texts("second") == [BASE_MESSAGE]
    scheduler.delete("py-0", kind="Pod")
    scheduler.settle()
    assert rows(scheduler) == [("waiting", "now", "NoRuntimePods", 2)]


def test_it_is_an_outage_when_all_pods_have_ended(scheduler: SteppedScheduler) -> None:
    scheduler.pod("py-0", phase="Failed")
    scheduler.run("r")
    scheduler.settle()
    summary = queue_document(groups(scheduler), NOW)["summary"]
    assert summary.startswith("outage: all Runtime Pods of team-a/py have ended: replace them; 1 pending")
    scheduler.pod("py-1", phase="Pending")
    scheduler.settle()
    assert not groups(scheduler)[0].outage


def test_a_stale_large_pod_beside_a_small_one_gives_the_tier_now_and_no_outage(
    scheduler: SteppedScheduler,
) -> None:
    scheduler.pod("small")
    scheduler.run("r", requests={"runs": 2})
    scheduler.settle()
    assert rows(scheduler) == [("waiting", "never", "PodTooSmall", 1)]
    scheduler.pod("large", runs=2, beating=False)
    scheduler.run("x", pod="large")
    scheduler.relist("Run")
    scheduler.advance(16)
    assert rows(scheduler) == [("waiting", "now", "HeartbeatStale", 1)]
    assert not groups(scheduler)[0].outage


def test_a_run_counts_as_waiting_while_the_sweep_tries_it(scheduler: SteppedScheduler) -> None:
    scheduler.run("r")
    scheduler.settle()
    scheduler.pass_time(31)
    scheduler.take()
    assert rows(scheduler) == [("waiting", "now", "NoRuntimePods", 1)]


def test_the_oldest_is_by_creation_and_the_order_by_queue_key() -> None:
    scheduler = SteppedScheduler(profiles_of(fake_plugin(queue_key=lambda run: run.name)))
    for name, hours in (("b", 2), ("c", 3), ("a", 1)):
        scheduler.run(name, metadata={"creationTimestamp": time_text(NOW - timedelta(hours=hours))})
    scheduler.settle()
    (group,) = groups(scheduler)
    assert (group.oldest.name, group.age_seconds(NOW), listed(scheduler, 2)) == ("c", 3 * 3600, "ab")
    scheduler.delete("c")
    scheduler.settle()
    assert groups(scheduler)[0].oldest.name == "b"


@pytest.mark.parametrize(("hooks", "order"), [({}, "dbeac"), ({"queue_key": lambda run: run.name}, "abcde")])
def test_runs_are_listed_in_the_order_in_which_they_will_be_placed(hooks: dict[str, Any], order: str) -> None:
    scheduler = SteppedScheduler(
        profiles_of(fake_plugin(prefilter=lambda request: request, filter=lambda state: None, **hooks))
    )
    for number, name in enumerate("dbeac"):
        scheduler.run(name, requests={"runs": 1 + number % 2})
    scheduler.settle()
    assert (len(groups(scheduler)), listed(scheduler)) == (2, order)
    scheduler.pod(runs=10)
    scheduler.settle()
    assert "".join(made.run.name for made in scheduler.engine.journal.latest if made.pod) == order


def test_runs_in_backoff_are_listed_last_each_with_its_own_time(scheduler: SteppedScheduler) -> None:
    status = {"attempt": 2, "conditions": [condition_object("Running", False, since=NOW)]}
    for name, backoff in (("a", "20s"), ("b", "10s")):
        scheduler.run(name, spec={"retryPolicy": {"backoff": backoff}}, status=status)
    scheduler.run("c")
    scheduler.settle()
    listing = scheduler.engine.pending.listing(scheduler.now)
    list(listing.find_first(3))
    waits = [(run.name, run.next_try and (run.next_try - NOW).seconds) for run in listing.runs]
    assert waits == [("c", None), ("b", 10), ("a", 20)]


def test_a_run_that_fails_again_is_listed_with_the_end_of_its_new_backoff() -> None:
    scheduler = SteppedScheduler(profiles_of(fake_plugin("Broken", prefilter=lambda run: 1 / 0)))
    scheduler.pod("py-0")
    scheduler.run("r")
    scheduler.advance(20)
    listing = scheduler.engine.pending.listing(scheduler.now)
    list(listing.find_first(1))
    (run,) = listing.runs
    assert run.next_try > scheduler.now.wall


def test_a_listing_shows_one_moment_although_the_engine_goes_on(scheduler: SteppedScheduler) -> None:
    for name in "abc":
        scheduler.run(name)
    scheduler.settle()
    listing = scheduler.engine.pending.listing(scheduler.now)
    steps = listing.find_first(10)
    next(steps)
    scheduler.delete("b")
    scheduler.run("d")
    scheduler.pod()
    scheduler.settle()
    list(steps)
    assert [(run.name, listing.groups[run.group].reason) for run in listing.runs] == [
        (name, "NoRuntimePods") for name in "abc"
    ]


def test_runs_with_a_class_each_are_one_group_if_they_need_the_same() -> None:
    opens = NOW + timedelta(hours=1)

    def closed(run: Run) -> Reject:
        return Reject("Closed", retry_at=opens)

    scheduler = SteppedScheduler(profiles_of(fake_plugin(reasons=["Closed"], filter=closed)))
    scheduler.pod()
    for name, runs in (("a", 1), ("b", 1), ("c", 2)):
        scheduler.run(name, requests={"runs": runs})
    scheduler.settle()
    assert rows(scheduler) == [("waiting", "never", "Closed", 1), ("waiting", "now", "Closed", 2)]
    entry = scheduler.engine.find(NAMESPACE, "b")
    assert entry is not None
    cause, next_try = scheduler.engine.pending.cause_of(entry, scheduler.now)
    assert (cause.reason, next_try) == ("Closed", opens)
    assert groups(scheduler)[1].next_try == opens
    assert groups(scheduler, namespace="another") == []


def test_summarizing_many_runs_costs_no_more_calls_than_a_few(scheduler: SteppedScheduler) -> None:
    def calls(runs: int) -> int:
        for number in range(runs):
            scheduler.run(f"r{runs}-{number}", requests={"cpu": 1 + number % 3})
        scheduler.settle()
        with cProfile.Profile() as profile:
            assert len(groups(scheduler)) == len(scheduler.engine.pending.listing(scheduler.now).groups) == 3
        return sum(entry.callcount for entry in profile.getstats())

    assert calls(3) >= calls(300)


def test_the_needs_text_shows_the_request_required_affinity_and_workspace(
    scheduler: SteppedScheduler,
) -> None:
    affinity = affinity_object(required=[term_object({"app": "db"})], required_anti=[term_object({"a": "b"})])
    scheduler.run("r", requests={"gpu": 2, "memory": "4Gi"}, affinity=affinity, workspace="ws")
    scheduler.settle()
    assert (
        needs_text(groups(scheduler)[0].oldest)
        == "gpu=2, memory=4Gi, with app=db, not with a=b, workspace ws"
    )


def test_a_large_selector_is_not_written_out(scheduler: SteppedScheduler) -> None:
    scheduler.run(
        "r", affinity=affinity_object(required=[term_object({f"key-{n:02}": "v" for n in range(50)})])
    )
    scheduler.settle()
    assert needs_text(groups(scheduler)[0].oldest) == "with <a selector of 650 bytes>"
