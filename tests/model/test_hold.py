"""When a holder starts, which Runs are expected to stay, and who may use a held Pod meanwhile."""

from datetime import timedelta

import pytest

from kruntimes_core import ActiveRun, Hold, Request
from kruntimes_core.model.hold import allow_the_same, queued_resources, stays_from
from kruntimes_core.testing.builders import NOW, make_pod, make_run


def span(seconds):
    return None if seconds is None else timedelta(seconds=seconds)


def at(seconds):
    return None if seconds is None else NOW + span(seconds)


def active(cpu, timeout=None, started=0, function=False):
    request = Request({"cpu": cpu})
    return ActiveRun(request=request, started=at(started), longest_stay=span(timeout), function=function)


def hold(cpu, *runs, expected=None, renewed=None):
    """The hold of a Run that requests `cpu`, on a Pod with 8 cpu and these Runs."""
    usage = {name: sum(run.request.get(name, 0) for run in runs) for name in ("runs", "cpu")}
    pod = make_pod(capacity={"runs": 8, "cpu": 8}, usage=usage, runs=runs)
    run = make_run(request={"cpu": cpu})
    return Hold(run=run, pod=pod, since=NOW, expected_duration=span(expected), renewed=at(renewed))


def allows(held, cpu, now=0, **fields):
    return held.allows(make_run("other", request={"cpu": cpu}, **fields), at(now))


@pytest.mark.parametrize(
    ("cpu", "runs", "start", "spare"),
    [
        (5, [active(2, 10), active(2, 20), active(2, 30)], 20, 1),
        (3, [active(2, 10), active(2, 10), active(2, 30)], 10, 3),
        (5, [active(2, 10)], None, 1),
        (5, [active(2, 10), active(4)], None, 0),
        (3, [active(2, 10), active(4)], 10, 1),
    ],
    ids=["two ends", "equal ends", "fits now", "no timeout", "no timeout, but not in the way"],
)
def test_the_holder_starts_at_the_first_sufficient_end_and_others_may_use_the_rest(cpu, runs, start, spare):
    held = hold(cpu, *runs)
    assert held.start == at(start)
    assert sum(allows(held, amount) for amount in range(1, 9)) == spare


@pytest.mark.parametrize(
    ("fields", "allowed"),
    [
        ({"timeout": 60, "now": 40}, True),
        ({"timeout": 61, "now": 40}, False),
        ({"now": 50}, True),
        ({"now": 51}, False),
        ({"function": True}, False),
        ({"function": True, "timeout": 100}, True),
    ],
)
def test_another_run_may_use_the_pod_if_it_is_expected_to_end_by_the_start(fields, allowed):
    assert allows(hold(8, active(4, 100), expected=50), 1, **fields) is allowed


def test_an_expected_duration_gives_a_start_for_backfilling_but_promises_none():
    held = hold(6, active(2, 500), active(4, started=-20), expected=50)
    assert held.start is None
    assert [allows(held, 1, timeout=timeout) for timeout in (30, 31)] == [True, False]


@pytest.mark.parametrize(("renewed", "allowed"), [(None, False), (49, False), (50, True)])
def test_the_start_no_longer_counts_on_a_run_that_has_outlasted_the_expected_duration(renewed, allowed):
    held = hold(6, active(2), active(4, 200), expected=50, renewed=renewed)
    assert allows(held, 1, timeout=200)
    assert allows(held, 2, function=True) is not allowed


@pytest.mark.parametrize(
    ("run", "expected", "stays"),
    [
        (active(4, started=-10), 50, 40),
        (active(4, 20), 50, 80),
        (active(4, 20, function=True), 50, 80),
    ],
    ids=["no timeout", "timeout", "function with a timeout"],
)
def test_a_holder_cannot_start_once_a_run_in_its_way_is_no_longer_expected_to_end(run, expected, stays):
    assert stays_from(run, span(expected)) == at(stays)
    assert [hold(8, run).can_start(span(expected), at(now)) for now in (stays - 1, stays)] == [True, False]
    assert hold(8, run).can_start(None, at(10**6))
    assert hold(4, run).can_start(span(expected), at(stays))


@pytest.mark.parametrize("expected", [None, 50])
def test_a_function_without_a_timeout_is_never_expected_to_end(expected):
    function = active(4, function=True)
    assert stays_from(function, span(expected)) == NOW
    assert not hold(8, function).can_start(span(expected), at(-1))


def test_holds_are_equivalent_only_with_the_same_start_spare_capacity_and_expected_duration():
    one = hold(6, active(4, 100), expected=50)
    assert allow_the_same(one, hold(6, active(5, 100), expected=50, renewed=5))
    assert not allow_the_same(one, hold(6, active(4, 101), expected=50))
    assert not allow_the_same(one, hold(6, active(4, 100), active(1, 200), expected=50))
    assert not allow_the_same(one, hold(6, active(4, 100), expected=51))


def test_a_hold_without_a_known_start_does_not_count_on_runs_that_will_end():
    slots = ActiveRun(request=Request({"cpu": 1, "runs": 7}), started=NOW, longest_stay=span(10))
    assert not hold(8, slots, active(4)).allows(make_run("other"), NOW)


@pytest.mark.parametrize(
    ("requests", "queued"),
    [
        ([{"cpu": 2, "gpu": 1}, {"cpu": 1}], {"gpu"}),
        ([{"cpu": 1, "gpu": 1}], {"gpu"}),
        ([{"cpu": 2, "gpu": 1}, {"cpu": 6}], {"gpu"}),
        ([{"cpu": 8, "gpu": 1}], {"cpu", "gpu"}),
        ([{"cpu": 1, "gpu": 1}, {"cpu": 7}], set()),
        ([{"cpu": 5}, {"cpu": 2}, {"memory": 1}], {"cpu"}),
        ([{"cpu": 7}, {"cpu": 1}], set()),
        ([{"cpu": 6}], set()),
    ],
)
def test_a_request_is_queued_for_a_resource_if_each_of_its_users_frees_all_that_is_lacking(requests, queued):
    runs = [ActiveRun(request=Request(request), started=NOW) for request in requests]
    usage = {name: sum(request.get(name, 0) for request in requests) for name in ("cpu", "gpu")}
    pod = make_pod(capacity={"runs": 8, "cpu": 8, "gpu": 1}, usage=usage, runs=runs)
    assert queued_resources(pod, Request({"cpu": 2, "gpu": 1})) == queued
