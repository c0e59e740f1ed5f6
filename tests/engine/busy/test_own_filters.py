"""A filter as people first write it: it takes `run`, or reads outside data. It is obeyed, and is cheap."""

import logging
from dataclasses import replace

import pytest

from kruntimes_core import InvalidRun, Reject
from kruntimes_core.engine.clock import ticks
from kruntimes_core.engine.engine import Settings
from kruntimes_core.explanation import Answer, AnswerOptions, BasisSource, Questions
from kruntimes_core.testing.builders import matching
from kruntimes_core.testing.plugins import fake_plugin
from tests.engine.busy.driver import BusyScheduler, spend, with_supplied
from tests.engine.busy.rules import BY_NAME, BY_STATE, backfill, pools
from tests.framework.runtime.closed_pods import ClosedPods


def scheduler_with(*plugins):
    return BusyScheduler(with_supplied(*plugins), plan_seconds=0)


@pytest.fixture
def rule():
    return ClosedPods()


def after_one_run(plugin, pods):
    """Return a scheduler whose first Run is on a-0, and has left an acceptance of each Pod in the cache."""
    scheduler = scheduler_with(plugin)
    scheduler.pool("a", pods=pods, runs=9)
    scheduler.submit("first")
    scheduler.until_idle()
    return scheduler


def test_no_run_goes_to_a_pod_that_was_closed_after_its_acceptance_and_the_log_says_so_once(rule, caplog):
    scheduler = after_one_run(rule.plugin, pods=3)
    rule.closed.update(["a-0", "a-1", "a-2"])

    with caplog.at_level(logging.WARNING):
        scheduler.submit("second")
        scheduler.submit("third")
        scheduler.advance(1)
        assert list(scheduler.bound_at) == ["first"]
        assert len(caplog.records) == 1
        # The recheck finds the opened Pod, and has nothing new to say.
        rule.closed.remove("a-2")
        scheduler.advance(301)

    assert scheduler.pod_of("second") == "a-2"
    assert [(record.name, "outside data" in record.message) for record in caplog.records] == [
        ("Closing", True)
    ]


def test_one_closed_pod_costs_one_call_and_not_one_for_each_pod(rule):
    scheduler = after_one_run(rule.plugin, pods=9)
    rule.closed.add("a-1")
    rule.calls.clear()

    scheduler.submit("second")
    scheduler.until_idle()

    assert scheduler.pod_of("second") == "a-2"
    # The first Run has changed a-0.
    assert rule.calls == ["a-0", "a-1", "a-2"]


@pytest.mark.parametrize(
    ("supplied", "calls"), [(False, ["a-0", "a-1", "a-0", "a-1"]), (True, ["a-0", "a-1", "a-0"])]
)
def test_only_an_earlier_acceptance_by_a_filter_that_is_not_supplied_is_confirmed(
    rule, supplied, calls, caplog
):
    scheduler = after_one_run(replace(rule.plugin, supplied=supplied), pods=2)
    scheduler.submit("second")
    scheduler.until_idle()

    assert rule.calls == calls
    assert not caplog.records


def plans_for_a_run_of_another_pool(signature):
    scheduler = scheduler_with(pools(signature))
    scheduler.pool("a", runs=2)
    scheduler.pool("b", runs=9)
    for number in range(12):
        scheduler.submit(f"queue-{number}", labels={"pool": "a", "job": str(number)})
    scheduler.advance(1)
    scheduler.plans.clear()
    scheduler.submit("other", lasts=2, labels={"pool": "b"})
    scheduler.advance(5)
    assert scheduler.pod_of("other") == "b-0"
    return scheduler.plans.total()


def test_a_filter_that_compares_a_label_of_the_run_costs_as_many_plans_as_one_with_a_state():
    assert plans_for_a_run_of_another_pool("run") == plans_for_a_run_of_another_pool(BY_STATE) == 3
    assert plans_for_a_run_of_another_pool(BY_NAME) > 20


@pytest.mark.parametrize("signature", ["run", BY_NAME, "run,snapshot"])
def test_the_first_call_of_the_filter_does_not_make_a_queue_for_full_pods_split(signature):
    scheduler = scheduler_with(pools(signature))
    scheduler.pool("a")
    scheduler.run("occupant", pod="a-0", pod_uid="")
    for number in range(9):
        scheduler.submit(f"queue-{number}", labels={"pool": "a"})
    scheduler.advance(1)
    scheduler.plans.clear()

    scheduler.end("occupant")
    scheduler.advance(1)

    assert scheduler.plans == {"queue-0": 1, "queue-1": 1}


def test_a_run_behind_one_that_can_hold_no_pod_gets_its_hold():
    closed = {"a-0"}

    def decide(run, pod, snapshot):
        return Reject("No") if pod.name in closed or run.labels["team"] != "x" else None

    scheduler = scheduler_with(fake_plugin(reasons=["No"], filter=decide), backfill())
    scheduler.pool("a", runs=2)
    for number in range(2):
        scheduler.run(f"occupant-{number}", pod="a-0", pod_uid="", spec={"timeout": "600s"})
    for team in "yyx":
        scheduler.submit(
            f"{team}-{len(scheduler.submitted_at)}", labels={"team": team}, requests={"runs": "2"}
        )
    scheduler.advance(1)

    closed.clear()
    scheduler.run("unrelated", runtime="js", pod="elsewhere", pod_uid="", labels={"app": "db"})
    scheduler.advance(1)

    assert scheduler.engine.find("team-a", "x-2").holder


def with_a_queue_of_two_teams(decide):
    """Return a scheduler that sweeps every 70 seconds, and so not when it rechecks."""
    settings = Settings(heartbeat_staleness=ticks(10_000), sweep_interval=ticks(70))
    scheduler = BusyScheduler(
        with_supplied(fake_plugin(reasons=["No"], filter=decide)), plan_seconds=0, settings=settings
    )
    scheduler.pool("a", runs=9)
    for number in range(15):
        scheduler.submit(f"other-{number}", labels={"team": "y"})
    scheduler.submit("mine", labels={"team": "x"})
    scheduler.until_idle()
    assert len(scheduler.engine.queue.unschedulable.classes()) == 1
    return scheduler


def test_one_sweep_finds_a_run_when_the_filter_begins_to_read_more_of_it():
    open_teams = set()

    def decide(run, snapshot):
        return None if open_teams and run.labels["team"] in open_teams else Reject("No")

    scheduler = with_a_queue_of_two_teams(decide)
    open_teams.add("x")
    scheduler.advance(71)

    assert list(scheduler.bound_at) == ["mine"]


def test_the_recheck_wakes_a_run_that_it_finds_accepted_behind_others_of_its_class():
    open_teams = set()

    def decide(run):
        spend(0.1)
        return None if open_teams and run.labels["team"] in open_teams else Reject("No")

    scheduler = with_a_queue_of_two_teams(decide)
    # By now, the round has passed the first Runs.
    scheduler.until(305)
    open_teams.add("x")
    scheduler.until(340)

    assert list(scheduler.bound_at) == ["mine"]


def test_a_prefilter_beside_reserve_fails_a_waiting_run_when_its_targets_change():
    def prefilter(labels, targets):
        if "call" in labels and not targets.count(matching(role="server")):
            raise InvalidRun("No", "its server has ended")

    scheduler = scheduler_with(fake_plugin(reasons=["No"], prefilter=prefilter, reserve=lambda state: None))
    scheduler.pool("a")
    scheduler.pool("j", runtime="js")
    scheduler.run("occupant", pod="a-0", pod_uid="")
    scheduler.run("server", runtime="js", pod="j-0", pod_uid="", labels={"role": "server"})
    scheduler.submit("plain")
    scheduler.submit("call", labels={"call": ""})
    scheduler.advance(1)

    scheduler.end("server")
    scheduler.advance(1)

    assert scheduler.status("call")["phase"] == "Failed"


def test_why_tells_runs_apart_that_the_filter_has_not_seen_yet():
    def decide(run, pod):
        return Reject("No") if run.labels["pool"] != pod.labels["pool"] else None

    scheduler = scheduler_with(fake_plugin(reasons=["No"], filter=decide))
    scheduler.pool("a")
    scheduler.run("occupant", pod="a-0", pod_uid="")
    scheduler.submit("stuck", labels={"pool": "gpu"})
    for number in range(3):
        scheduler.submit(f"queue-{number}", labels={"pool": "a"})
    scheduler.advance(1)

    question = Questions(scheduler.engine).about("team-a", "queue-2", scheduler.now, BasisSource.HOST)
    answer = Answer(question, AnswerOptions()).advance(question.profile, lambda: False)

    assert "3 more Pods" in str([suggestion["text"] for suggestion in answer["help"]["suggestions"]])
