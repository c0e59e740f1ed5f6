"""What the replays of one explanation cost."""

import pytest

from harness import SteppedScheduler, watched
from kruntimes_core import Reject
from kruntimes_core.explanation import Questions, replay
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.framework.runtime import HoldsView, Runner
from kruntimes_core.model.snapshot import Pods
from kruntimes_core.testing import make_run
from kruntimes_core.testing.builders import NAMESPACE, NOW
from kruntimes_core.testing.plugins import fake_plugin, profiles_of
from tests.explanation.asking import ask, helps
from tests.explanation.crowds import sharing_profiles

LONG_AGO = {"startTime": "2020-01-01T00:00:00Z"}


def test_a_run_that_reserve_refuses_on_one_pod_takes_few_plans() -> None:
    picky = fake_plugin(
        "Picky", reasons=["No"], reserve=lambda pod: Reject("No") if pod.name == "free" else None
    )
    noting, calls = watched(profiles_of(*sharing_profiles().all[0].plugins, picky))
    scheduler = SteppedScheduler(noting)
    scheduler.pod("free", runs=1)
    scheduler.pod("full", runs=1)
    scheduler.run("on-full", pod="full")
    scheduler.run("r")
    scheduler.settle()
    calls.clear()
    answer = ask(scheduler)
    assert not answer["help"]["queueTooLong"]
    assert helps(answer)[0] == "wait: the Runs on full end"
    assert calls.count("admit") < 40  # Each plan calls it once.


def crowded(runs: int, profiles: Profiles) -> SteppedScheduler:
    """Busy Pods, and a queue of Runs that all differ, with `r` last. Only new Runs are expected to end."""
    scheduler = SteppedScheduler(profiles)
    for number in range(8):
        scheduler.pod(f"py-{number}", runs=4, capacity={"cpu": 8, "memory": 10**6})
        scheduler.run(f"on-{number}", pod=f"py-{number}", requests={"cpu": 6}, status=LONG_AGO)
    for number in range(runs):
        scheduler.run(f"q{number}", requests={"cpu": 4 + number % 3, "memory": 1 + number})
    scheduler.run("r", requests={"cpu": 6})
    scheduler.settle()
    return scheduler


def test_long_replays_with_holds_share_a_budget_and_leave_the_short_advice(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(replay, "_FREE_PLANS", 5)
    monkeypatch.setattr(replay, "SPARE_PLANS", 150)
    noting, calls = watched(sharing_profiles())
    scheduler = crowded(24, noting)
    calls.clear()
    answer = ask(scheduler)
    assert calls.count("admit") < 150 + 2 * 3 * 24
    assert answer["help"]["queueTooLong"]
    assert helps(answer) == ["change the Run: it requests cpu=2 instead of 6"]
    assert [answer["missingPods"][key] for key in ("runs", "complete")] == [25, False]


def test_a_plan_counts_the_pods_that_it_examines_for_a_hold() -> None:
    profile = sharing_profiles().all[0]
    snapshot = crowded(0, sharing_profiles()).engine.cache.snapshot(NAMESPACE, "py", NOW)
    run = make_run("large", request={"cpu": 8})
    runner = Runner(profile)
    turn = HoldsView(run=run, group=None, order=(), version=0, held={}, may_hold=None)
    runner.plan(run, snapshot, holds=turn)
    assert runner.visits >= len(snapshot.pods)


def test_counting_missing_pods_does_not_list_all_pods_for_each_run(
    profiles: Profiles, monkeypatch: pytest.MonkeyPatch
) -> None:
    listed: list[Pods] = []
    iterate = Pods.__iter__
    monkeypatch.setattr(Pods, "__iter__", lambda pods: listed.append(pods) or iterate(pods))

    def pods_listed(runs: int) -> int:
        scheduler = crowded(runs, profiles)
        count = Questions(scheduler.engine).missing_pods(NAMESPACE, "py", scheduler.now)
        listed.clear()
        count.advance(count.profile, lambda: False)
        return sum(len(pods) > 8 for pods in listed)

    assert pods_listed(20) == pods_listed(5)
