"""A hook that reads outside data causes a delay, but loses no Pod and no Run."""

import pytest

from harness import SteppedScheduler, watched
from kruntimes_core import InvalidRun, Reject, Watch
from kruntimes_core.engine.clock import ticks
from kruntimes_core.engine.engine import Settings
from kruntimes_core.framework.runtime import result_cache
from kruntimes_core.testing import Cluster
from kruntimes_core.testing.plugins import fake_plugin, profiles_of, supplied_plugins

NO = Reject("Closed")


class Plain:
    def __init__(self, pods):
        self.pods = set(pods)

    def __contains__(self, pod):
        return pod in self.pods


def outside(**hooks):
    return fake_plugin("Outside", reasons=["Closed"], **hooks)


def by_state(make, read=lambda state: state):
    return lambda closed: outside(
        prefilter=lambda namespace: make(closed),
        filter=lambda pod, state: NO if pod.name in read(state) else None,
    )


RULES = {
    "filter": lambda closed: outside(filter=lambda pod: NO if pod.name in closed else None),
    "filter with run": lambda closed: outside(filter=lambda pod, run: NO if pod.name in closed else None),
    "shared state": by_state(frozenset),
    "list": by_state(list),
    "object": by_state(Plain, lambda state: state.pods),
    "function": by_state(lambda closed: set(closed).copy, lambda state: state()),
    "closure": by_state(lambda closed: lambda pods=frozenset(closed): pods, lambda state: state()),
    "large state": by_state(lambda closed: [*closed, *map(str, range(500))]),
    "a list and then a tuple": by_state(lambda closed: list(closed) or ()),
}


def quiet(*plugins):
    """A scheduler whose own sweep never comes, and whose Pods need no heartbeats."""
    settings = Settings(sweep_interval=ticks(3_600), heartbeat_staleness=ticks(3_600))
    return SteppedScheduler(profiles_of(*supplied_plugins(), *plugins), settings=settings)


@pytest.mark.parametrize("rule", RULES)
def test_waiting_runs_get_the_pod_within_five_minutes_whatever_the_sweep_interval(rule):
    scheduler = quiet(RULES[rule](closed := {"py-0"}))
    scheduler.pod(runs=2, beating=False)
    scheduler.run("a")
    scheduler.run("b")
    scheduler.advance(301)
    closed.clear()
    scheduler.jump(-86_400)
    scheduler.advance(290)
    assert scheduler.pod_of("a") is None
    scheduler.advance(10)
    assert (scheduler.pod_of("a"), scheduler.pod_of("b")) == ("py-0", "py-0")


@pytest.mark.parametrize("rule", RULES)
def test_the_pod_comes_back_while_runs_go_to_another_one(rule):
    cluster = Cluster()
    cluster.enable(RULES[rule](closed := {"py-0"}))
    cluster.pods("py-0", "py-1")
    assert cluster.place("a").pod == "py-1"
    closed.clear()
    cluster.advance(300)
    assert cluster.place("b").pod == "py-0"


def test_the_search_for_a_hold_uses_the_pod_again():
    cluster = Cluster()
    cluster.enable(RULES["filter"](closed := {"py-0"}))
    cluster.enable("Backfill", arguments={"afterSeconds": 0})
    cluster.pods("py-0", runs=3)
    cluster.running("a", "b", on="py-0", timeout=3_600)
    cluster.place("large", request={"runs": 3})
    assert cluster.holds == {}
    closed.clear()
    cluster.advance(300)
    assert cluster.holds == {"large": "py-0"}


@pytest.mark.parametrize("read_in", ["prefilter", "admit"])
def test_a_run_is_placed_although_those_ahead_of_it_stay_rejected(read_in):
    closed = {"a", "b"}
    first, second = (closed.__contains__, bool) if read_in == "prefilter" else (str, closed.__contains__)
    scheduler = quiet(
        outside(
            prefilter=lambda labels: first(labels["tenant"]),
            admit=lambda state: NO if second(state) else None,
        )
    )
    scheduler.pod(runs=2, beating=False)
    for number in range(40):
        scheduler.run(f"a{number}", labels={"tenant": "a"})
    scheduler.run("b", labels={"tenant": "b"})
    scheduler.settle()
    closed.remove("b")
    scheduler.advance(300)
    assert (scheduler.pod_of("a0"), scheduler.pod_of("b")) == (None, "py-0")


@pytest.mark.parametrize(("error", "reason"), [(InvalidRun("Gone", "x"), "Gone"), (OSError(), "Closed")])
def test_a_prefilter_that_begins_to_fail_for_one_run_stops_no_other(error, reason):
    states = {"a": True, "b": True, "c": True}

    def prefilter(labels):
        if states[labels["tenant"]] is error:
            raise error
        return states[labels["tenant"]]

    scheduler = quiet(outside(prefilter=prefilter, admit=lambda state: NO if state else None))
    scheduler.pod(beating=False)
    for name in states:
        scheduler.run(name, labels={"tenant": name})
    scheduler.settle()
    states.update(b=error, c=False)
    scheduler.advance(300)
    reasons = {made.run.name: made.reason for made in scheduler.engine.journal.latest}
    assert reasons == {"a": "Closed", "b": reason, "c": "Assigned"}


def test_a_changed_state_gets_no_result_of_the_former_one(caplog):
    cluster = Cluster()
    cluster.enable(RULES["list"](closed := ["py-2"]))
    cluster.pods("py-0", "py-1", "py-2")
    assert cluster.place("a").pod == "py-0"
    closed[0] = "py-1"
    cluster.advance(300)
    assert cluster.place("b").pod == "py-2"
    assert [record.name for record in caplog.records] == ["Outside"]


def test_the_log_reports_the_plugin_once(caplog):
    scheduler = quiet(RULES["filter"](closed := {"py-0", "py-1"}))
    for name in sorted(closed):
        scheduler.pod(name, beating=False)
        scheduler.run(f"for-{name}")
    scheduler.advance(300)
    assert not caplog.records
    for name in sorted(closed):
        closed.remove(name)
        scheduler.advance(300)
        assert scheduler.pod_of(f"for-{name}") == name
    ((logger, _, text),) = caplog.record_tuples
    assert logger == "Outside"
    assert "through a watch, or declare the plugin `stateful`" in text


@pytest.mark.parametrize("most_reads", [0, 1_000])
@pytest.mark.parametrize("change", ["pod", "watch"])
def test_a_changed_argument_after_a_round_is_not_reported(change, most_reads, caplog, monkeypatch):
    monkeypatch.setattr(result_cache, "KEPT_READS", most_reads)
    cluster = Cluster()
    cluster.enable(
        outside(
            watches={"nodes": Watch("nodes", keep=lambda node: 1)},
            prefilter=lambda labels: tuple(map(str, range(100))),  # too large for the cache
            filter=lambda pod, state, watched: (
                None if watched["nodes"].get("n") or "open" in pod.labels else NO
            ),
        )
    )
    cluster.pods("py-0")
    cluster.pods("py-1", labels={"open": ""}, runs=5)
    assert cluster.place("a").pod == cluster.place("other", labels={"a": "b"}).pod == "py-1"
    cluster.advance(300)
    cluster.node("n") if change == "watch" else cluster.label_pod("py-0", {"open": ""})
    assert cluster.place("b").pod == "py-0"
    assert not caplog.records


@pytest.mark.parametrize(("state", "prefilters"), [(tuple, 1), (list, 2), (Plain, 2)])
def test_a_round_costs_equal_runs_one_call_for_each_rejection_and_no_write(state, prefilters):
    profiles, calls = watched(profiles_of(*supplied_plugins(), by_state(state)({"py-0", "py-1"})))
    scheduler = SteppedScheduler(profiles)
    scheduler.pod("py-0")
    scheduler.pod("py-1")
    for number in range(50):
        scheduler.run(f"r{number}")
    scheduler.advance(299)
    calls.clear()
    scheduler.requests.clear()
    scheduler.advance(60)
    assert (calls.count("prefilter", "Outside"), calls.count("filter")) == (prefilters, 2)
    assert scheduler.requests == []
    assert scheduler.wakeups == {}


def test_a_stateful_prefilter_is_called_only_for_a_plan():
    calls = []
    scheduler = quiet(outside(stateful=True, prefilter=lambda run: calls.append(run)))
    scheduler.run("r")
    scheduler.advance(300)
    assert len(calls) == scheduler.cycles == 2


def test_runs_behind_others_are_rechecked_although_the_queue_is_never_empty():
    closed = {"a", "b"}
    scheduler = quiet(
        outside(prefilter=lambda labels: labels.get("t") in closed, admit=lambda state: NO if state else None)
    )
    scheduler.pod(runs=20, beating=False)
    for name in "ab":
        scheduler.run(name, labels={"t": name})
    scheduler.advance(299)
    closed.remove("b")
    for number in range(20):
        scheduler.run(f"later-{number}")
    scheduler.pass_time(1)
    scheduler.settle()
    assert scheduler.pod_of("b") == "py-0"
