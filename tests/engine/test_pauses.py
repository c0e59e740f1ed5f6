"""A Pod that fails its Runs at once is paused, and a Pod that only gets bad Runs is not."""

from __future__ import annotations

from datetime import timedelta
from itertools import pairwise
from random import Random

import pytest

from failing_pods import FailingRuntime, Job, stream
from harness import SteppedScheduler, defer_request
from kruntimes_core import Reject
from kruntimes_core.engine.cache import outliers
from kruntimes_core.engine.engine import Settings
from kruntimes_core.fake_cluster.runtimes import run_life
from kruntimes_core.framework.configuration import Configuration
from kruntimes_core.model.pod import failures_of, offers_capacity
from kruntimes_core.testing import affinity_object, term_object
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.harness import PODS, RUNS
from kruntimes_core.testing.plugins import fake_plugin
from tests.engine.random_histories.checked import IdleCheckedScheduler
from tests.engine.random_histories.plugins import backfill, with_plugin

GPU = {"requests": {"gpu": 1}}
TIED = {"affinity": affinity_object(required=[term_object({"app": "box"})])}
AVOIDING = {"affinity": affinity_object(required_anti=[term_object({"app": "box"})])}
LONG = Job(seconds=10_000)
heavy = pytest.mark.heavy


def with_paused_pod(*, fill=True, **options):
    """Return a Runtime in which py-0 has just been paused. With `fill`, its other Pods are full."""
    runtime = FailingRuntime(broken={"py-0"}, **options)
    for _ in range(30):
        if not runtime.paused():
            runtime.submit([Job()])
            runtime.scheduler.advance(0.5)
    assert runtime.paused() == ["py-0"]
    runtime.submit([LONG] * 12 if fill else [])
    return runtime


def reason_of(runtime, name):
    return runtime.scheduler.engine.find(NAMESPACE, name).decision.reason


def fail_on(runtime, pod, number, step=run_life.fail, **fields):
    """Let Runs that another scheduler has bound to a Pod start and end there at once."""
    for _ in range(number):
        name = f"other-{runtime.scheduler.server.api.store.version}"
        runtime.scheduler.run(name, spec={"cancelRequested": False, **fields})
        bound = {"phase": "Scheduled", "assignedPod": pod, "assignedPodUID": f"uid-{pod}"}
        runtime.scheduler.change(name, status=bound)
        runtime.step(name, run_life.start)
        runtime.step(name, step)
        runtime.scheduler.settle()
    return name


# Broken Pods


@pytest.mark.parametrize(
    ("broken", "jobs", "most"),
    [
        pytest.param(1, [Job()] * 60, 12, id="60 together"),
        pytest.param(1, [Job(0.4 * n) for n in range(60)], 12, id="60 from a slow loop"),
        pytest.param(1, [Job()] * 600, 20, id="600 together", marks=heavy),
        pytest.param(1, stream(1, 2_000, seconds=10, load=0.4), 30, id="a stream", marks=heavy),
        pytest.param(2, stream(1, 2_000, seconds=10, load=0.4), 60, id="two broken", marks=heavy),
        pytest.param(1, [Job(10 * n) for n in range(200)], 30, id="one at a time", marks=heavy),
    ],
)
def test_a_broken_pod_fails_few_sound_runs(broken, jobs, most):
    runtime = FailingRuntime(broken=["py-0", "py-1"][:broken]).play(jobs)
    assert 0 < len(runtime.lost) <= most


def test_one_setting_turns_pauses_off():
    assert not Settings.of(Configuration.model_validate({"pauseFailingPods": False})).pause_failing_pods
    assert len(FailingRuntime(broken={"py-0"}, pauses=False).play([Job()] * 60).lost) > 40


def test_the_pod_gets_one_run_after_each_pause_and_the_pause_doubles_up_to_five_minutes():
    runtime = with_paused_pod()
    last = len(runtime.lost) - 1
    runtime.submit([Job()] * 12)
    runtime.scheduler.advance(1_000)
    pauses = [round(later - earlier) for earlier, later in pairwise(runtime.lost[last:])]
    assert pauses == [5, 10, 20, 40, 80, 160, 300, 300]


@pytest.mark.parametrize(("seconds", "over_after"), [(1, 1), (1_000, 5)], ids=["succeeds", "lasts"])
def test_a_run_that_succeeds_or_lasts_ends_the_pause(seconds, over_after):
    runtime = with_paused_pod()
    runtime.broken.clear()
    names = runtime.submit([Job(seconds=seconds), LONG, LONG, LONG])
    runtime.scheduler.advance(4.8 + over_after - 0.1)
    assert [runtime.scheduler.pod_of(name) for name in names] == ["py-0", None, None, None]
    assert reason_of(runtime, names[1]) == "PodPaused"
    runtime.scheduler.advance(0.2)
    assert {runtime.scheduler.pod_of(name) for name in names} == {"py-0"}
    assert runtime.failures() is None


def test_a_paused_pod_stays_available_and_the_waiting_run_says_why():
    runtime = with_paused_pod()
    [name] = runtime.submit([Job()])
    assert runtime.scheduler.pods()["py-0"].available
    assert runtime.scheduler.status(name)["message"].endswith("is on a pod that fails its runs")


def test_the_pod_gets_another_run_if_its_one_run_is_deleted_before_its_bind():
    runtime = with_paused_pod()
    runtime.scheduler.disturb("first", *[defer_request] * 2)
    runtime.scheduler.advance(10)
    runtime.scheduler.run("first")
    runtime.scheduler.run("second")
    runtime.scheduler.settle()
    assert runtime.scheduler.pod_of("second") is None
    runtime.scheduler.delete("first")
    runtime.scheduler.settle()
    assert runtime.scheduler.pod_of("second") == "py-0"


def test_a_pod_that_is_paused_during_a_plan_does_not_get_the_run():
    runtime = FailingRuntime()
    fail_on(runtime, "py-0", 8)
    runtime.scheduler.run("late", pod="py-0")
    runtime.scheduler.run("planned")
    for pod in ("py-1", "py-2", "py-3"):
        runtime.scheduler.run(f"on-{pod}", pod=pod, requests={"runs": 2})
    runtime.scheduler.observe()
    plan = runtime.scheduler.take()
    runtime.step("late", run_life.start)
    runtime.step("late", run_life.fail)
    runtime.scheduler.observe()
    assert runtime.scheduler.finish(plan).pod.name == "py-0"
    runtime.scheduler.settle()
    assert runtime.scheduler.pod_of("planned") == "py-1"


def test_a_pod_that_replaces_a_paused_one_is_not_paused():
    runtime = with_paused_pod()
    runtime.scheduler.delete("py-0", kind=PODS)
    runtime.scheduler.pod("py-0", runs=4, uid="new")
    runtime.broken.clear()
    names = runtime.submit([LONG] * 4)
    assert {runtime.scheduler.pod_of(name) for name in names} == {"py-0"}
    assert runtime.paused() == []


# What counts


@pytest.mark.parametrize(
    ("step", "spec"),
    [
        (run_life.cancel, {}),
        (run_life.time_out, {"timeout": "1ms"}),
    ],
)
def test_a_cancelled_or_timed_out_run_neither_lengthens_nor_ends_a_streak(step, spec):
    runtime = FailingRuntime()
    fail_on(runtime, "py-0", 2)
    fail_on(runtime, "py-0", 2, step, **spec)
    assert runtime.failures().streak == 2


def test_a_run_that_is_retried_on_its_pod_counts_once_and_its_delays_do_not_count_as_lasting():
    runtime = FailingRuntime()
    name = fail_on(runtime, "py-0", 1, retryPolicy={"maxAttempts": 3})
    for delay in (1, 20):
        runtime.scheduler.advance(delay)
        runtime.step(name, run_life.begin_retry)
        runtime.step(name, run_life.fail)
    runtime.scheduler.advance(20)
    assert runtime.scheduler.status(name)["phase"] == "Failed"
    assert runtime.failures().streak == 1


def test_an_attempt_that_times_out_and_is_retried_does_not_count():
    runtime = FailingRuntime()

    def time_out_a_second_later(run, now):
        return run_life.time_out(run, now + timedelta(seconds=1))

    fail_on(runtime, "py-0", 1, time_out_a_second_later, timeout="1s", retryPolicy={"maxAttempts": 2})
    assert runtime.failures() is None


def test_a_run_that_has_lost_one_pod_counts_again_on_the_next():
    runtime = FailingRuntime()
    name = fail_on(runtime, "py-0", 1, retryPolicy={"maxAttempts": 4})
    runtime.scheduler.change(name, status={"phase": "Pending", "assignedPod": None, "assignedPodUID": None})
    runtime.scheduler.change(
        name, status={"phase": "Scheduled", "assignedPod": "py-1", "assignedPodUID": "uid-py-1"}
    )
    runtime.step(name, run_life.start)
    runtime.step(name, run_life.fail)
    runtime.scheduler.settle()
    assert runtime.failures("py-1").streak == 1


def test_no_pod_stays_paused_once_runs_fail_on_all_of_them():
    runtime = FailingRuntime().play([Job(seconds=1)] * 100)
    fail_on(runtime, "py-0", 6)
    assert runtime.paused() == ["py-0"]
    for pod in ("py-1", "py-2", "py-3"):
        fail_on(runtime, pod, 5)
    fail_on(runtime, "py-0", 3)
    assert runtime.paused() == []


def test_at_most_half_of_the_pods_that_take_runs_are_paused():
    runtime = FailingRuntime()
    fail_on(runtime, "py-0", 25)
    fail_on(runtime, "py-1", 20)
    assert runtime.paused() == ["py-0", "py-1"]
    runtime.scheduler.ready("py-3", False)
    runtime.scheduler.settle()
    assert len(runtime.paused()) <= 1
    runtime.scheduler.ready("py-3", True)
    runtime.scheduler.settle()
    assert runtime.paused() == ["py-0", "py-1"]
    fail_on(runtime, "py-2", 25)
    assert len(runtime.paused()) <= 2


def test_the_only_pod_is_never_paused():
    runtime = FailingRuntime(pods=1)
    fail_on(runtime, "py-0", 40)
    assert runtime.paused() == []


# A Run's only Pods


def test_a_run_goes_to_a_paused_pod_if_the_others_are_too_small_and_its_failure_does_not_count():
    runtime = with_paused_pod()
    gpus = {"metadata": {"annotations": {"kruntimes.io/capacity.gpu": "4"}}}
    runtime.scheduler.server.change(PODS, NAMESPACE, "py-0", gpus)
    before = runtime.failures()
    names = runtime.submit([Job(fails=True, fields=GPU)] * 20)
    runtime.scheduler.advance(3)
    assert {runtime.scheduler.status(name)["phase"] for name in names} == {"Failed"}
    assert runtime.failures() == before


def test_a_filter_after_the_check_of_capacity_is_asked_about_the_full_pods(profiles):
    def only_first(pod, state):
        return Reject("Other") if state and pod.name != "py-0" else None

    rule = fake_plugin(reasons=["Other"], prefilter=lambda labels: "first" in labels, filter=only_first)
    runtime = with_paused_pod(profiles=with_plugin(profiles, rule))
    free, confined = runtime.submit([LONG, Job(fields={"labels": {"first": "yes"}})])
    assert (runtime.scheduler.pod_of(free), runtime.scheduler.pod_of(confined)) == (None, "py-0")


def test_a_pod_that_a_rule_rejects_only_while_it_is_busy_counts_as_full(profiles):
    rule = fake_plugin(reasons=["Busy"], filter=lambda pod: Reject("Busy") if pod.usage else None)
    runtime = FailingRuntime(broken={"py-0"}, profiles=with_plugin(profiles, rule)).play([Job()] * 60)
    assert len(runtime.lost) <= 12


def test_a_run_goes_to_a_paused_pod_if_reserve_refuses_the_others(profiles):
    def reserve(pod, run):
        return Reject("No") if "first" in run.labels and pod.name != "py-0" else None

    rule = fake_plugin(reasons=["No"], reserve=reserve)
    runtime = with_paused_pod(fill=False, profiles=with_plugin(profiles, rule))
    [name] = runtime.submit([Job(fields={"labels": {"first": "yes"}})])
    assert runtime.scheduler.pod_of(name) == "py-0"


def test_a_waiting_run_is_woken_when_the_paused_pod_becomes_its_only_one():
    runtime = with_paused_pod()
    [name] = runtime.submit([Job(fields=AVOIDING)])
    assert runtime.scheduler.pod_of(name) is None
    for other, _ in runtime.placed[-13:]:
        runtime.scheduler.change(other, metadata={"labels": {"app": "box"}})
    runtime.scheduler.settle()
    assert runtime.scheduler.pod_of(name) == "py-0"


def test_backfill_holds_no_paused_pod(profiles):
    runtime = FailingRuntime(profiles=with_plugin(profiles, backfill()))
    runtime.submit([Job(seconds=10_000, fields={"spec": {"timeout": "10000s"}})] * 4)
    runtime.submit([Job(fields={"requests": {"runs": 4}})])
    runtime.scheduler.advance(100)
    assert [hold.pod.name for hold in runtime.scheduler.engine.holds.all()] == ["py-0"]
    fail_on(runtime, "py-0", 20)
    assert [hold.pod.name for hold in runtime.scheduler.engine.holds.all()] == ["py-1"]


# Sound Pods


def assert_as_quick(wait):
    """`wait` returns the mean wait with or without pauses."""
    without = wait(False)
    assert wait(True) <= max(1.1 * without, without + 0.2)


@pytest.mark.parametrize(
    ("pods", "failing", "count"),
    [
        (4, 0.5, 100),
        *(pytest.param(pods, share, 600, marks=heavy) for pods in (2, 4, 20) for share in (0.1, 0.5, 0.9)),
    ],
)
def test_runs_that_fail_by_themselves_hardly_lengthen_the_wait(pods, failing, count):
    jobs = stream(1, count, seconds=10, failing=failing, slots=4 * pods)
    assert_as_quick(lambda pauses: FailingRuntime(pods, pauses=pauses).play(jobs).mean_wait())


@heavy
def test_a_flood_of_bad_runs_after_many_good_ones_hardly_lengthens_the_wait():
    jobs = [Job(0, 1)] * 200 + [Job(20, fails=True)] * 300 + [Job(21, 10)] * 64
    assert_as_quick(lambda pauses: FailingRuntime(pauses=pauses).play(jobs).mean_wait())


@pytest.mark.parametrize("count", [30, pytest.param(200, marks=heavy)])
@pytest.mark.parametrize("fields", [GPU, TIED], ids=["fit one Pod", "tied to two"])
def test_bad_runs_that_have_few_pods_hardly_lengthen_the_wait_of_the_others(fields, count):
    sound = stream(1, count, seconds=10, load=0.7)
    bad = [Job(number / 2, fails=True, fields=fields) for number in range(int(2 * sound[-1].arrival))]

    def wait(pauses):
        runtime = FailingRuntime(0, pauses=pauses)
        for number in range(4):
            runtime.scheduler.pod(f"py-{number}", runs=4, capacity={"gpu": "4"} if number == 0 else {})
        for pod in ("py-0", "py-1"):
            runtime.scheduler.run(f"box-{pod}", pod=pod, labels={"app": "box"})
        runtime.play(sound + bad)
        assert runtime.paused() == []
        return runtime.mean_wait(sound_only=True)

    assert_as_quick(wait)


def test_without_failures_the_decisions_are_those_without_pauses():
    jobs = stream(2, 80, seconds=10)
    assert FailingRuntime().play(jobs).placed == FailingRuntime(pauses=False).play(jobs).placed


# Other schedulers


def test_a_standby_knows_the_pause_and_its_length(profiles):
    runtime = FailingRuntime(broken={"py-0"})
    standby = SteppedScheduler(profiles, server=runtime.scheduler.server, leading=False)
    runtime.scheduler.server.invariants.now = lambda: runtime.scheduler.now.wall
    standby.relist(PODS, RUNS)
    runtime.submit([LONG] * 30)
    for _ in range(400):
        runtime.scheduler.advance(0.1)
        standby.pass_time(0.1)
        standby.observe()
    known = failures_of(standby.pods()["py-0"])
    assert (known.streak, known.closed) == (runtime.failures().streak, True)
    assert abs(known.paused_until - runtime.failures().paused_until) <= timedelta(seconds=0.1)


@pytest.mark.parametrize("lists", [(PODS, RUNS), (RUNS, PODS)])
def test_a_new_scheduler_finds_the_pause_in_the_stored_runs(profiles, lists):
    runtime = with_paused_pod()
    runtime.submit([Job()] * 12)
    runtime.scheduler.advance(100)
    new = SteppedScheduler(profiles, server=runtime.scheduler.server, leading=False)
    new.pass_time(runtime.seconds)
    new.relist(*lists)
    known = failures_of(new.pods()["py-0"])
    assert (known.streak, known.closed) == (runtime.failures().streak, True)
    assert runtime.paused(new) == ["py-0"]


def test_a_new_scheduler_does_not_pause_a_pod_that_has_recovered(profiles):
    runtime = with_paused_pod()
    runtime.broken.clear()
    runtime.submit([LONG])
    runtime.scheduler.advance(20)
    new = SteppedScheduler(profiles, server=runtime.scheduler.server, leading=False)
    new.pass_time(runtime.seconds)
    new.relist(PODS, RUNS)
    assert failures_of(new.pods()["py-0"]) is None


# Cost, and seeded scenes


def test_a_failure_costs_no_step_for_each_pod(monkeypatch):
    runtime = FailingRuntime(pods=100)
    fail_on(runtime, "py-0", 1)
    looked_at = []
    contains = outliers.Outliers.__contains__
    monkeypatch.setattr(
        outliers.Outliers, "__contains__", lambda self, pod: looked_at.append(pod.key) or contains(self, pod)
    )
    fail_on(runtime, "py-0", 20)
    assert runtime.paused() == ["py-0"]
    assert set(looked_at) == {(NAMESPACE, "py-0")}


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=heavy) for seed in range(1, 12))])
def test_no_wakeup_is_missed_and_at_most_half_are_paused_while_pods_break_and_recover(profiles, seed):
    random = Random(seed)
    chosen = with_plugin(profiles, backfill()) if seed % 2 else profiles
    runtime = FailingRuntime(
        0, profiles=chosen, kind=lambda profiles, settings: IdleCheckedScheduler(profiles)
    )
    scheduler = runtime.scheduler
    names = [f"py-{number}" for number in range(4)]
    for name in names:
        scheduler.pod(name, runs=2, capacity={"gpu": "1"} if name < "py-2" else {})
    kinds = [{}, {}, {}, {}, GPU, TIED, AVOIDING, {"labels": {"app": "box"}}, {"requests": {"runs": 2}}]
    runtime.play([Job(seconds=1)] * 40)
    were_paused = set()
    for step in range(20 if seed == 0 else 60):
        if step % 20 == 0:
            runtime.broken = set(random.sample(names, random.choice([1, 1, 2, 3])))
        if random.random() < 0.2:
            scheduler.ready(random.choice(names), random.random() < 0.7)
        runtime.submit(
            Job(random.random(), random.choice([1, 3, 8]), random.random() < 0.05, random.choice(kinds))
            for _ in range(random.randrange(5))
        )
        scheduler.advance(2)
        assert 2 * len(runtime.paused()) <= sum(map(offers_capacity, scheduler.pods().values()))
        were_paused.update(runtime.paused())
    assert were_paused
