"""A limit on `cluster_usage` is exact over all namespaces, and no explanation reveals another namespace."""

import json

import pytest

from harness import SteppedScheduler, lose_request, lose_response
from kruntimes_core import Reject
from kruntimes_core.engine.events import RunsListed
from kruntimes_core.framework.configuration import Configuration
from kruntimes_core.model.usage import UNKNOWN_USAGE
from kruntimes_core.planner.planner import PlanInput, Planner
from kruntimes_core.testing.plugins import fake_plugin, profiles_of, supplied_plugins
from tests.explanation.asking import ask, helps, run_for

HERE = "team-a"
THERE = "secret-team"
SEAT = {"licence": "solver"}


def seats(number):
    def admit(state, cluster_usage):
        is_full = state and cluster_usage.of("licence", "solver").get("runs", 0) >= number
        return Reject("NoSeat") if is_full else None

    plugin = fake_plugin(
        "Seats", reasons=["NoSeat"], prefilter=lambda labels: "licence" in labels, admit=admit
    )
    return profiles_of(*supplied_plugins(), plugin)


def with_pods(profiles):
    scheduler = SteppedScheduler(profiles)
    for namespace in (HERE, THERE):
        scheduler.pod("py-0", namespace=namespace, uid=f"pod-in-{namespace}", runs=20)
    return scheduler


def placed(scheduler):
    scheduler.settle()
    return [write.name for write in scheduler.server.accepted if write.body["status"].get("assignedPod")]


def test_a_burst_in_two_namespaces_gets_five_seats_in_all():
    scheduler = with_pods(seats(5))
    for number in range(10):
        scheduler.run(f"r-{number}", namespace=(HERE, THERE)[number % 2], labels=SEAT)
    assert placed(scheduler) == [f"r-{number}" for number in range(5)]


def test_two_plans_at_once_do_not_share_the_last_seat():
    scheduler = with_pods(seats(1))
    scheduler.run("first", labels=SEAT)
    scheduler.run("second", namespace=THERE, labels=SEAT)
    scheduler.observe()
    for work in [scheduler.take(), scheduler.take()]:
        scheduler.finish(work)
    assert placed(scheduler) == ["first"]


@pytest.mark.parametrize("fault", [lose_request, lose_response])
def test_a_bind_with_an_unknown_outcome_keeps_its_seat(fault):
    scheduler = with_pods(seats(1))
    scheduler.run("first", labels=SEAT)
    scheduler.disturb("first", fault)
    scheduler.read_faults.append(lambda *_: None)  # the read that would show the outcome gets no response
    scheduler.settle()
    scheduler.run("second", namespace=THERE, labels=SEAT)
    assert "second" not in placed(scheduler)
    assert scheduler.engine.find(THERE, "second").decision.reason == "NoSeat"


def test_only_a_run_that_frees_a_seat_wakes_the_other_namespace():
    scheduler = with_pods(seats(1))
    scheduler.run("seated", namespace=THERE, pod="py-0", labels=SEAT)
    scheduler.run("other", namespace=THERE, pod="py-0")
    scheduler.run("r", labels=SEAT)
    assert placed(scheduler) == []
    cycles = scheduler.cycles
    scheduler.end("other", namespace=THERE)
    assert (placed(scheduler), scheduler.cycles) == ([], cycles)
    scheduler.end("seated", namespace=THERE)
    assert placed(scheduler) == ["r"]


def test_a_seat_that_is_freed_during_a_plan_is_not_missed():
    scheduler = with_pods(seats(1))
    scheduler.run("seated", namespace=THERE, pod="py-0", labels=SEAT)
    scheduler.run("r", labels=SEAT)
    scheduler.observe()
    work = scheduler.take()
    scheduler.end("seated", namespace=THERE)
    scheduler.observe()
    scheduler.finish(work)
    assert placed(scheduler) == ["r"]


def test_it_is_counted_only_from_the_reload_that_needs_it_and_includes_earlier_runs():
    scheduler = with_pods(profiles_of(*supplied_plugins(), fake_plugin(admit=lambda namespace_usage: None)))
    scheduler.run("seated", namespace=THERE, pod="py-0", labels=SEAT)
    scheduler.settle()
    assert scheduler.engine.cache.cluster_usage() is UNKNOWN_USAGE
    scheduler.engine.reload(seats(2), scheduler.now)
    for name in ("first", "second"):
        scheduler.run(name, labels=SEAT)
    assert placed(scheduler) == ["first"]


@pytest.mark.parametrize("during_plan", [False, True])
def test_only_runs_that_need_it_wait_until_every_namespace_is_listed(during_plan):
    scheduler = with_pods(seats(1))
    scheduler.run("plain")
    scheduler.settle()
    scheduler.engine.serve(["unlisted"])
    scheduler.run("r", labels=SEAT)
    scheduler.observe()
    work = scheduler.take()
    if not during_plan:
        scheduler.finish(work)
        scheduler.run("later")
        assert placed(scheduler) == ["plain", "later"]
        answer = ask(scheduler)
        assert (answer["reason"], answer["tier"], answer["plugin"]) == ("UsageNotListed", "error", "Seats")
        assert "unlisted" not in json.dumps(answer) + str(scheduler.texts("r"))
    scheduler.tell(RunsListed(observations=(), namespace="unlisted"))
    if during_plan:
        scheduler.finish(work)
    assert placed(scheduler)[-1] == "r"


def test_a_namespace_that_was_paused_at_a_takeover_is_unknown_until_it_is_resumed():
    scheduler = with_pods(seats(1))
    scheduler.settle()
    scheduler.engine.stand_down(scheduler.now)
    scheduler.engine.suspend(THERE, scheduler.now)
    scheduler.engine.serve([THERE])
    scheduler.engine.lead(scheduler.now)
    scheduler.run("r", labels=SEAT)
    assert placed(scheduler) == []
    scheduler.engine.resume(THERE, scheduler.now)
    assert placed(scheduler) == ["r"]


@pytest.mark.parametrize("own_seats", [0, 1])
def test_why_knows_that_seats_elsewhere_become_free_and_names_nothing_there(own_seats):
    scheduler = with_pods(seats(1 + own_seats))
    scheduler.run("secret-run", namespace=THERE, pod="py-0", labels=SEAT, status={"phase": "Running"})
    for number in range(own_seats):
        scheduler.run(f"own-{number}", pod="py-0", labels=SEAT)
    for name in ("ahead", "r"):
        scheduler.run(name, labels=SEAT)
    run_for(scheduler, 3600)
    answer = ask(scheduler)
    assert (answer["reason"], answer["tier"]) == ("NoSeat", "now")
    assert helps(answer)[0].startswith("wait: the Runs with licence=solver in any namespace end")
    assert "secret" not in json.dumps(answer)


def test_a_plan_for_one_namespace_counts_the_active_runs_of_the_others():
    cluster = with_pods(seats(1))
    cluster.run("seated", namespace=THERE, pod="py-0", labels=SEAT)
    cluster.run("r", labels=SEAT)
    cluster.settle()
    runs = tuple(entry.observation for entry in cluster.engine.runs)
    planner = Planner(PlanInput(runs=runs), seats(1), Configuration(), cluster.now.wall, HERE)
    list(planner.decisions())
    assert [(made["run"], made["reason"]) for made in planner.decision_documents()] == [("r", "NoSeat")]
