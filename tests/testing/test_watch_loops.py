"""`check` warns of a hook that reads all objects of a large watch, whatever the speed of the machine."""

import re

import pytest

from kruntimes_core.testing.conformance import Check
from tests.testing.bad_plugins import CONFORMANCE, checked
from tests.testing.watching_plugins import RUNS, SWITCH, indexed, rule

__all__ = ["checked"]

NAME = 'return obj["metadata"]["name"]'
LOOP = 'return NO if [one for one in watched["it"].values() if one == pod.name] else None'


@pytest.fixture(autouse=True)
def few_objects(monkeypatch):
    monkeypatch.setattr(f"{CONFORMANCE}.watch_loops._SIZES", (10, 200))
    monkeypatch.setattr(f"{CONFORMANCE}.watch_loops._LONG_SECONDS", 30)


def warning(report):
    (finding,) = report.findings()
    assert finding.check is Check.SPEED
    assert report.passes()
    return finding


@pytest.mark.heavy
@pytest.mark.parametrize(
    "watch", [pytest.param(f'{RUNS}, selector="repo"', marks=pytest.mark.slow), '"pods"']
)
def test_a_loop_over_a_large_watch_is_timed_and_the_index_advised(checked, watch):
    finding = warning(checked(rule(NAME, LOOP, watch)))
    assert re.fullmatch(r"filter loops over .*: with 200 of them, each call takes .* ms", finding.problem)
    assert finding.advice.startswith("give the Watch an index")


@pytest.mark.slow
def test_a_loop_over_all_rows_of_an_index_is_advised_to_look_one_up(checked):
    finding = warning(checked(indexed(LOOP)))
    assert "with 200 of them" in finding.problem
    assert finding.advice.startswith("read only the rows")


@pytest.mark.heavy
@pytest.mark.parametrize("watch", [SWITCH, '"pods", selector="runtime=py"'])
def test_a_loop_over_a_small_watch_is_fine(checked, watch):
    assert checked(rule(NAME, LOOP, watch)).findings() == []


@pytest.mark.heavy
def test_a_hook_that_raises_for_many_objects_only_gets_the_warning(checked):
    finding = warning(checked(rule(NAME, 'assert len(watched["it"]) < 100', '"pods"')))
    assert "with 10 of them" in finding.problem


@pytest.mark.heavy
def test_a_slow_call_is_not_repeated_with_more_objects(checked, monkeypatch):
    monkeypatch.setattr(f"{CONFORMANCE}.watch_loops._LONG_SECONDS", -1)
    assert "with 10 of them" in warning(checked(rule(NAME, LOOP, '"pods"'))).problem


@pytest.mark.heavy
def test_a_loop_in_queue_key_is_found_too(checked):
    body = rule(NAME, "pass", '"pods"', 'hook queue_key(self, watched): return len([*watched["it"]])')
    assert re.match("queue_key loops .* with 200 of them", warning(checked(body)).problem)


@pytest.mark.heavy
def test_a_rule_that_reads_the_age_from_a_watch_is_measured_on_old_pods(checked, monkeypatch):
    monkeypatch.setattr("kruntimes_core.testing.conformance.cost._SLOW_SECONDS", 0.05)
    is_old = 'return obj["metadata"]["creationTimestamp"] < "2020"'
    slow = 'pod.name == "py-900" and watched["it"].get(f"team-a/{pod.name}") and sum(range(20_000_000))'
    (finding,) = checked(rule(is_old, slow, '"pods", selector="runtime"')).findings()
    assert "warning (speed): a decision on 1000 Pods that are ten years old takes" in finding.lines[0]
