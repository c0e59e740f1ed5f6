"""A hook that reads outside data causes a delay, but loses no Pod and no Run."""

from decimal import Decimal
from functools import cache
from itertools import count

import pytest

from harness import SteppedScheduler, defer_request, watched
from kruntimes_core import InvalidRun, Reject, Watch, hookimpl
from kruntimes_core.engine.clock import ticks
from kruntimes_core.engine.counters import WakeupSource
from kruntimes_core.engine.engine import Settings
from kruntimes_core.engine.events import ObjectChanged, ObjectsListed, ObjectsUnavailable
from kruntimes_core.engine.plugin_work import RecheckWork, ReleaseWork
from kruntimes_core.engine.runners import Runners
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.framework.profile import InterruptedCallError, Profile
from kruntimes_core.framework.runtime import PluginFailure, result_cache
from kruntimes_core.testing import Cluster, matching
from kruntimes_core.testing.plugins import active_plugin, fake_plugin, profiles_of, supplied_plugins
from kruntimes_runtime_pod_availability import RuntimePodAvailability
from tests.engine.paced_recheck import FORMS, PacedScheduler
from tests.engine.random_histories.watching import NODES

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


@cache
def supplied():
    """Building them takes longer than a test, and they keep no state."""
    return tuple(supplied_plugins())


def quiet(*plugins):
    """A scheduler whose own sweep never comes, and whose Pods need no heartbeats."""
    settings = Settings(sweep_interval=ticks(3_600), heartbeat_staleness=ticks(3_600))
    return SteppedScheduler(profiles_of(*supplied(), *plugins), settings=settings)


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
    cluster.node("node-1")
    cluster.pods("py-0")
    cluster.pods("py-1", labels={"open": ""}, runs=5)
    assert cluster.place("a").pod == cluster.place("other", labels={"a": "b"}).pod == "py-1"
    cluster.advance(300)
    cluster.node("n") if change == "watch" else cluster.label_pod("py-0", {"open": ""})
    assert cluster.place("b").pod == "py-0"
    assert not caplog.records


@pytest.mark.parametrize(("state", "prefilters"), [(tuple, 1), (list, 2), (Plain, 2)])
def test_a_round_costs_equal_runs_one_call_for_each_rejection_and_no_write(state, prefilters):
    profiles, calls = watched(profiles_of(*supplied(), by_state(state)({"py-0", "py-1"})))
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


# What a round calls, and in which order. A sweep could hide a lost wakeup, so many tests have none.


@pytest.fixture
def no_sweep(monkeypatch):
    monkeypatch.setattr("kruntimes_core.engine.schedule_one.ScheduleOne.sweep", lambda *_: None)


def recording(*plugins, pause_seconds=0):
    """Return a scheduler whose Pods need no heartbeats, and the list of its calls."""
    profiles, calls = watched(profiles_of(*supplied(), *plugins))
    settings = Settings(sweep_interval=ticks(1e6), heartbeat_staleness=ticks(1e6))
    return PacedScheduler(profiles, pause_seconds, settings=settings), calls


def tenant_rule(closed, form="value", **hooks):
    """closed: the names of the Pods that are closed to each tenant."""
    make, read = FORMS[form]
    usual = {
        "prefilter": lambda labels: make(frozenset(closed[labels["tenant"]])),
        "filter": lambda pod, state: NO if pod.name in read(state) else None,
    }
    return outside(**usual | hooks)


def add_pods(scheduler, number, runs=10):
    for index in range(number):
        scheduler.pod(f"py-{index}", runs=runs, beating=False)


def submit(scheduler, name, **fields):
    """Create a Run whose tenant is the first letter of its name, and return its Pod."""
    scheduler.run(name, labels={"tenant": name[0]}, **fields)
    scheduler.settle()
    return scheduler.pod_of(name)


def hooks_called(calls):
    return [hook for plugin, hook, _ in calls if plugin == "Outside"]


def advance_until(scheduler, condition):
    """Let a round with pauses of a second go on, until the condition is true."""
    for _ in range(100):
        if condition():
            return
        scheduler.advance(1)
    raise AssertionError("the round has not got there")


def test_the_results_of_waiting_runs_go_first(no_sweep):
    scheduler, calls = recording(tenant_rule({"p": {"py-0"}, "w": {"py-0", "py-1"}}))
    add_pods(scheduler, 2)
    submit(scheduler, "placed")
    submit(scheduler, "placed-later")
    submit(scheduler, "waiting")
    calls.clear()
    scheduler.advance(300)
    assert hooks_called(calls) == ["prefilter", "filter", "filter", "prefilter", "filter"]
    assert calls[0][2]["labels"]["tenant"] == "w"
    assert calls[1][2]["state"] == {"py-0", "py-1"}


def test_a_filter_without_a_state_also_has_the_runtime_of_a_waiting_run_first(no_sweep):
    scheduler, calls = recording(
        outside(prefilter=lambda: 1, filter=lambda pod: NO if pod.name.endswith("0") else None)
    )
    add_pods(scheduler, 2)
    scheduler.pod("js-0", runtime="js", beating=False)
    submit(scheduler, "placed")
    submit(scheduler, "waiting", runtime="js")
    calls.clear()
    scheduler.advance(300)
    assert [given["pod"].name for _, hook, given in calls if hook == "filter"] == ["js-0", "py-0"]


@pytest.mark.parametrize("form", ["value", "closure"])
def test_an_unused_result_is_dropped_without_a_call(form, caplog):
    closed = {"a": {"py-0"}}
    scheduler, calls = recording(tenant_rule(closed, form))
    add_pods(scheduler, 2)
    assert submit(scheduler, "a1") == "py-1"
    scheduler.advance(300)
    calls.clear()
    scheduler.advance(600)
    assert calls == []
    closed["a"] = set()
    assert submit(scheduler, "a2") == "py-0"
    assert not caplog.records


def test_an_unused_rejection_is_dropped_without_a_call():
    scheduler, calls = recording(RULES["filter"](closed := {"py-0"}))
    add_pods(scheduler, 2)
    submit(scheduler, "a")
    scheduler.advance(300)
    calls.clear()
    scheduler.advance(300)
    assert calls == []
    closed.clear()
    assert submit(scheduler, "b") == "py-0"


def test_a_rejection_whose_state_is_gone_is_dropped_without_a_call():
    scheduler, calls = recording(tenant_rule({}, prefilter=lambda snapshot: frozenset(["py-0"])))
    add_pods(scheduler, 2)
    submit(scheduler, "a")
    calls.clear()
    scheduler.advance(300)
    assert calls == []


@pytest.mark.parametrize("form", ["value", "closure", "large value"])
@pytest.mark.parametrize("read_in", ["prefilter", "filter"])
def test_the_results_of_a_waiting_run_are_rechecked_although_no_plan_uses_them(form, read_in, no_sweep):
    closed = {"a": {"py-0"}}
    hooks = {"filter": lambda pod, state: NO if closed["a"] else None} if read_in == "filter" else {}
    states = closed if read_in == "prefilter" else {"a": ()}
    scheduler, _ = recording(tenant_rule(states, form, **hooks))
    add_pods(scheduler, 1)
    submit(scheduler, "a")
    scheduler.advance(900)
    closed["a"] = set()
    scheduler.advance(300)
    assert scheduler.pod_of("a") == "py-0"


@pytest.mark.parametrize("rule", RULES)
def test_the_round_itself_wakes_the_runs(rule, no_sweep):
    scheduler = quiet(RULES[rule](closed := {"py-0"}))
    add_pods(scheduler, 1)
    submit(scheduler, "a")
    submit(scheduler, "b")
    closed.clear()
    scheduler.advance(300)
    assert (scheduler.pod_of("a"), scheduler.pod_of("b")) == ("py-0", "py-0")


@pytest.mark.parametrize("read_in", ["prefilter", "filter", "filter with run"])
def test_a_difference_wakes_only_the_runs_that_it_concerns(read_in, no_sweep):
    closed = {"a", "b"}
    rules = {
        "prefilter": outside(prefilter=lambda labels: labels["tenant"] in closed, admit=lambda state: NO),
        "filter": outside(
            prefilter=lambda labels: labels["tenant"], filter=lambda state: NO if state in closed else None
        ),
        "filter with run": outside(
            prefilter=lambda: 1, filter=lambda run: NO if run.name in closed else None
        ),
    }
    scheduler, _ = recording(rules[read_in])
    add_pods(scheduler, 1)
    submit(scheduler, "a")
    submit(scheduler, "b")
    closed.remove("b")
    scheduler.advance(300)
    assert scheduler.wakeups[WakeupSource.TIMER] == 1


def test_a_pod_that_a_new_state_closes_wakes_nobody(no_sweep):
    closed = {"a": set()}
    scheduler, _ = recording(tenant_rule(closed, "list"), fake_plugin(reasons=["Closed"], filter=lambda: NO))
    add_pods(scheduler, 1)
    submit(scheduler, "a")
    closed["a"] = {"py-0"}
    scheduler.advance(300)
    assert scheduler.wakeups == {}


@pytest.mark.parametrize("form", ["value", "closure"])
@pytest.mark.parametrize("change", ["delete", "label"])
@pytest.mark.parametrize("calls_before", range(4))
def test_no_hook_is_given_a_run_that_no_longer_waits(form, change, calls_before, no_sweep):
    rule = outside(
        prefilter=lambda run: FORMS[form].make(frozenset()),
        filter=lambda pod, run: NO if run.name == "waiting" or pod.name == "py-0" else None,
    )
    scheduler, calls = recording(rule, pause_seconds=1)
    add_pods(scheduler, 3)
    submit(scheduler, "placed")
    submit(scheduler, "waiting")
    calls.clear()
    scheduler.advance(300)
    advance_until(scheduler, lambda: len(calls) == calls_before)
    assert all(given["run"].name == "waiting" for _, _, given in calls)
    if change == "delete":
        scheduler.delete("waiting")
    else:
        scheduler.change("waiting", metadata={"labels": {"tenant": "new"}})
    calls.clear()
    scheduler.advance(100)
    assert all(given["run"].labels["tenant"] == "new" for _, _, given in calls if "run" in given)


def test_a_pod_that_is_deleted_in_mid_round_is_not_given_to_the_filter(no_sweep):
    scheduler, calls = recording(outside(filter=lambda pod: NO), pause_seconds=1)
    add_pods(scheduler, 3)
    submit(scheduler, "a")
    calls.clear()
    scheduler.advance(300)
    advance_until(scheduler, lambda: calls)
    scheduler.delete("py-1", kind="Pod")
    submit(scheduler, "b")
    scheduler.advance(100)
    assert [given["pod"].name for plugin, _, given in calls if plugin == "Outside"] == ["py-0", "py-2"]
    assert not scheduler.engine.counters.plugin_errors


def test_a_state_that_is_newer_than_the_snapshots_of_the_round_is_not_repeated(no_sweep, caplog):
    rule = outside(prefilter=lambda labels, targets: targets.count(matching(tenant="a")), admit=lambda: None)
    scheduler, calls = recording(rule, pause_seconds=1)
    add_pods(scheduler, 1)
    submit(scheduler, "a1")
    scheduler.advance(300)
    submit(scheduler, "a2")
    submit(scheduler, "a3")
    calls.clear()
    scheduler.advance(100)
    assert calls == []
    assert not caplog.records


# Changed states


@pytest.mark.parametrize("form", FORMS)
def test_a_changed_state_that_only_closes_a_pod_is_noticed(form, caplog):
    closed = {"a": {"py-2"}}
    scheduler, _ = recording(tenant_rule(closed, form))
    add_pods(scheduler, 3)
    assert submit(scheduler, "a1") == "py-0"
    assert submit(scheduler, "a2") == "py-1"
    scheduler.end("a1")
    assert submit(scheduler, "a3", requests={"runs": "11"}) is None  # its plan sees the Pods as they stay
    scheduler.delete("a3")
    scheduler.pod("py-3", runs=10, beating=False)
    assert submit(scheduler, "a4") == "py-0"
    closed["a"] = {"py-2", "py-3"}
    scheduler.advance(300)
    assert submit(scheduler, "a5") == "py-0"
    assert [record.name for record in caplog.records] == ["Outside"]


@pytest.mark.parametrize("form", FORMS)
def test_a_changed_state_that_only_changes_scores_is_noticed(form):
    make, read = FORMS[form]
    liked = {"py-0"}
    scheduler, _ = recording(
        outside(
            prefilter=lambda: make(frozenset(liked)),
            score=lambda pod, state: 100 if pod.name in read(state) else 0,
            weight=10,
        )
    )
    add_pods(scheduler, 3)
    assert submit(scheduler, "a") == "py-0"
    liked.symmetric_difference_update({"py-0", "py-2"})
    scheduler.advance(300)
    assert submit(scheduler, "b") == "py-2"


@pytest.mark.parametrize("others", ["before", "later"])
@pytest.mark.parametrize("shared", [None, ("rule", frozenset())])
def test_a_state_that_becomes_a_list_closes_no_pod_to_other_runs(shared, others):
    states = {"a": shared, "b": shared}
    scheduler, _ = recording(
        outside(
            prefilter=lambda labels: states[labels["tenant"]],
            filter=lambda pod, state: NO if isinstance(state, list) and pod.name in state else None,
        )
    )
    add_pods(scheduler, 2)
    assert submit(scheduler, "a1") == "py-0"
    if others == "before":
        assert submit(scheduler, "b1") == "py-1"
        assert submit(scheduler, "b2") == "py-0"
    states["a"] = ["py-1"]
    scheduler.advance(300)
    assert submit(scheduler, "b3") == "py-1"
    assert submit(scheduler, "a2") == "py-0"


def test_a_state_with_its_own_equality_is_not_replaced_if_other_runs_have_it():
    states = {"a": Decimal(1), "b": Decimal(1)}
    scheduler, _ = recording(
        outside(
            prefilter=lambda labels: states[labels["tenant"]],
            filter=lambda state: NO if state else None,
        )
    )
    add_pods(scheduler, 1)
    submit(scheduler, "a")
    submit(scheduler, "b")
    states["b"] = []
    scheduler.advance(300)
    assert (scheduler.pod_of("a"), scheduler.pod_of("b")) == (None, "py-0")


def test_a_state_with_its_own_equality_is_reported_when_it_changes(caplog):
    states = [Decimal(1)]
    scheduler, _ = recording(outside(prefilter=lambda: states[-1], admit=lambda state: None))
    submit(scheduler, "a")
    states.append(Decimal(2))
    scheduler.advance(300)
    assert [record.name for record in caplog.records] == ["Outside"]


def test_a_run_that_begins_to_wait_with_an_outdated_state_is_woken_by_the_next_round(no_sweep):
    closed = [True]
    scheduler, _ = recording(outside(prefilter=lambda: closed[-1], admit=lambda state: NO if state else None))
    add_pods(scheduler, 1)
    submit(scheduler, "a")
    # With threads, the mark can come between the end of a plan and the moment at which its Run waits.
    for result in scheduler.engine.find("team-a", "a").prefilter_state.rechecked.values():
        result.outdated = True
    closed.append(False)
    scheduler.advance(300)
    assert scheduler.pod_of("a") == "py-0"


def test_a_run_that_is_too_large_for_the_caches_keeps_its_replaced_state(monkeypatch):
    monkeypatch.setattr("kruntimes_core.framework.runtime.prefilter.LARGEST_RUN", 0)
    calls = []
    scheduler = quiet(outside(prefilter=lambda labels: calls.append(1) or [], filter=lambda state: NO))
    add_pods(scheduler, 1)
    submit(scheduler, "a")
    scheduler.advance(900)
    assert len(calls) == 1 + 3 * 2  # the first plan, and two calls in each round


def test_a_state_with_a_time_in_it_is_judged_by_the_filter(caplog):
    times = count()
    scheduler, _ = recording(outside(prefilter=lambda labels: ("at", next(times)), filter=lambda state: NO))
    add_pods(scheduler, 1)
    submit(scheduler, "a")
    scheduler.advance(600)
    assert next(times) == 5
    assert scheduler.wakeups == {}
    assert not caplog.records


@pytest.mark.parametrize("kind", [Plain, set, tuple])
@pytest.mark.parametrize("state_of", [lambda method: method, lambda method: ("pods", method)])
def test_a_method_of_a_new_object_from_a_plugins_cache_is_no_reason_for_a_warning(kind, state_of, caplog):
    """Like `re.compile(text).match`, whose pattern is compiled again after 512 others."""
    pods_of = cache(lambda tenant: kind(["py-0"]))
    scheduler, _ = recording(
        outside(
            prefilter=lambda labels: state_of(pods_of(labels["tenant"]).__contains__),
            filter=lambda state: NO,
        )
    )
    add_pods(scheduler, 1)
    submit(scheduler, "a")
    pods_of.cache_clear()
    scheduler.advance(300)
    assert pods_of.cache_info().misses == 1
    assert not caplog.records


def test_a_state_that_goes_back_and_forth_has_changed(caplog):
    states = iter([True, False, True, False])
    scheduler, _ = recording(outside(prefilter=lambda labels: next(states), admit=lambda state: NO))
    add_pods(scheduler, 1)
    submit(scheduler, "a")
    scheduler.advance(300)
    assert [record.name for record in caplog.records] == ["Outside"]


def test_another_reason_for_a_rejection_is_no_difference(caplog):
    numbers = count()
    rule = fake_plugin(reasons=["R0", "R1"], filter=lambda pod: Reject(f"R{next(numbers) % 2}"))
    scheduler, _ = recording(rule)
    add_pods(scheduler, 1)
    submit(scheduler, "a")
    scheduler.advance(300)
    assert next(numbers) == 2
    assert scheduler.wakeups == {}
    assert not caplog.records


def test_unreserve_gets_the_state_of_its_reserve_although_a_round_has_replaced_it():
    reserved = []
    unreserved = []
    scheduler, _ = recording(
        outside(
            prefilter=lambda namespace: [],
            reserve=lambda state: reserved.append(state),
            unreserve=lambda state: unreserved.append(state),
        )
    )
    add_pods(scheduler, 1)
    scheduler.advance(299)
    scheduler.disturb("a1", defer_request)
    submit(scheduler, "a1")
    scheduler.advance(1)
    submit(scheduler, "a2")
    scheduler.release("a1")
    scheduler.settle()
    assert reserved[0] is not reserved[1]
    assert list(map(id, unreserved)) == [id(reserved[1]), id(reserved[0])]


# Failures


@pytest.mark.parametrize("form", ["value", "closure"])
@pytest.mark.parametrize("hook", ["prefilter", "filter"])
def test_a_failure_leaves_the_result_the_place_and_the_hold(hook, form):
    failing = set()

    def call(name, result):
        if name in failing:
            raise OSError("the service is down")
        return result

    rule = outside(
        prefilter=lambda request: call("prefilter", FORMS[form].make(frozenset())),
        filter=lambda pod, state: call("filter", NO if pod.name == "py-1" else None),
    )
    scheduler, _ = recording(rule, active_plugin("Backfill", {"afterSeconds": 0}))
    add_pods(scheduler, 2, runs=2)
    assert submit(scheduler, "running", spec={"timeout": "1h"}) == "py-0"
    submit(scheduler, "large", requests={"runs": "2"})
    submit(scheduler, "large-later", requests={"runs": "2"})
    (hold,) = scheduler.engine.holds.all()
    failing.add(hook)
    scheduler.advance(300)
    assert set(scheduler.engine.counters.plugin_errors) == {("Outside", hook)}
    assert [(kept.run.name, kept.since) for kept in scheduler.engine.holds.all()] == [("large", hold.since)]
    assert {made.reason for made in scheduler.engine.journal.latest}.isdisjoint(["PluginError"])
    failing.clear()
    assert submit(scheduler, "small", spec={"timeout": "2h"}) is None
    scheduler.end("running")
    scheduler.settle()
    assert (scheduler.pod_of("large"), scheduler.pod_of("large-later")) == ("py-0", None)


def test_a_pod_for_which_the_filter_raises_stops_no_other(no_sweep):
    results = {"py-0": NO, "py-1": NO}
    scheduler, _ = recording(outside(filter=lambda pod: results[pod.name]))
    errors = []
    scheduler.engine.journal.error_listeners.append(errors.append)
    add_pods(scheduler, 2)
    submit(scheduler, "a")
    del results["py-0"]
    results["py-1"] = None
    scheduler.advance(300)
    assert scheduler.pod_of("a") == "py-1"
    assert [(error.plugin, error.hook) for error in errors] == [("Outside", "filter")]


@pytest.mark.parametrize("hook", ["prefilter", "filter"])
def test_a_timeout_ends_the_round_and_the_next_one_begins_anew(hook, no_sweep):
    hanging = set()

    def call(name, result):
        if name in hanging:
            raise InterruptedCallError
        return result

    scheduler, calls = recording(
        outside(prefilter=lambda labels: call("prefilter", 1), filter=lambda pod: call("filter", NO))
    )
    add_pods(scheduler, 2)
    submit(scheduler, "a")
    submit(scheduler, "b")
    hanging.add(hook)
    calls.clear()
    scheduler.advance(600)
    assert calls.count(hook, "Outside") == 2
    assert scheduler.engine.counters.plugin_errors == {("Outside", hook): 2}


# Which plugins are rechecked


def test_supplied_plugins_get_no_call_and_no_sweep():
    scheduler, calls = recording(
        active_plugin("Backfill"), active_plugin("FairShare", {"tenantLabel": "tenant"})
    )
    add_pods(scheduler, 1)
    submit(scheduler, "a", requests={"runs": "11"})
    scheduler.advance(299)
    calls.clear()
    scheduler.works.clear()
    scheduler.advance(600)
    assert calls == []
    assert scheduler.works == {"ReleaseWork": 2}


def test_a_subclass_of_a_supplied_plugin_is_rechecked():
    closed = {"py-0"}

    class Stricter(RuntimePodAvailability):
        @hookimpl
        def filter(self, pod, state):
            return Reject("PodDrained") if pod.name in closed else super().filter(pod, state)

    scheduler = quiet(active_plugin(Stricter))
    add_pods(scheduler, 1)
    assert submit(scheduler, "a") is None
    closed.clear()
    scheduler.advance(300)
    assert scheduler.pod_of("a") == "py-0"


def test_a_reload_ends_the_round(no_sweep):
    scheduler, _ = recording(outside(filter=lambda pod: NO), pause_seconds=1)
    add_pods(scheduler, 5)
    submit(scheduler, "a", requests={"runs": "2"})
    scheduler.advance(304)
    scheduler.engine.reload(profiles_of(*supplied()), scheduler.now)
    scheduler.works.clear()
    scheduler.advance(100)
    assert scheduler.works["RecheckWork"] == 0


def test_a_long_round_is_not_begun_again(no_sweep):
    scheduler, calls = recording(outside(filter=lambda pod: NO), pause_seconds=100)
    add_pods(scheduler, 5)
    submit(scheduler, "a")
    calls.clear()
    scheduler.advance(1_190)
    assert [given["pod"].name for _, _, given in calls] == [f"py-{index}" for index in range(5)]


# The release


def test_all_waiting_runs_get_new_snapshots_in_steps():
    scheduler = quiet()
    names = [f"r{number}" for number in range(260)]
    for name in names:
        scheduler.run(name)

    def renewed():
        decisions = [scheduler.engine.find("team-a", name).decision for name in names]
        return sum(decision.snapshot.now > began for decision in decisions)

    began = scheduler.now.wall
    scheduler.advance(300)
    assert renewed() == 256
    scheduler.advance(1)
    assert renewed() == 260


def test_a_run_that_is_placed_between_the_steps_keeps_the_snapshot_of_its_decision():
    scheduler = quiet()
    for number in range(257):
        scheduler.run(f"r{number:03}")
    scheduler.advance(300)
    scheduler.disturb("r000", defer_request)
    add_pods(scheduler, 1, runs=1)
    scheduler.advance(1)
    assert not scheduler.engine.find("team-a", "r000").decision.snapshot.pods["py-0"].usage


def two_profiles(first, second):
    """The profile `js` has the Runtime of that name."""
    default = Profile(plugins=(*supplied(), first))
    other = Profile(name="js", runtimes=frozenset(["js"]), plugins=(*supplied(), second))
    return Profiles((default, other))


def test_each_profile_rechecks_and_wakes_only_its_own_runs(no_sweep):
    closed = {"js": True, "py": True}

    def rule(runtime):
        return outside(prefilter=lambda: closed[runtime], admit=lambda state: NO if state else None)

    profiles, calls = watched(two_profiles(rule("py"), rule("js")))
    scheduler = SteppedScheduler(profiles)
    scheduler.pod("js-0", runtime="js")
    submit(scheduler, "a")
    submit(scheduler, "b", runtime="js")
    scheduler.advance(299)
    calls.clear()
    scheduler.advance(1)
    assert calls.count("prefilter") == 2
    closed["js"] = False
    scheduler.advance(300)
    assert scheduler.pod_of("b") == "js-0"


def test_a_busy_profile_gets_neither_its_release_nor_a_slice_until_it_is_free():
    scheduler = quiet(RULES["filter"]({"py-0"}))
    scheduler.pass_time(300)
    for kind in (ReleaseWork, RecheckWork):
        assert scheduler.engine.take(scheduler.now, busy={"default"}) is None
        assert isinstance(scheduler.work_once(), kind)


def test_a_profile_that_a_reload_has_removed_is_no_longer_due():
    scheduler = SteppedScheduler(two_profiles(outside(), outside()))
    scheduler.pass_time(300)
    scheduler.engine.reload(profiles_of(*supplied()), scheduler.now)
    scheduler.settle()
    assert scheduler.works["ReleaseWork"] == 1
    assert not scheduler.engine.arbiter.release.due


# Slices


def first_slice(*plugins, pods=5):
    """Return a scheduler with a waiting Run, the list of its calls, and the first slice of its round."""
    scheduler, calls = recording(*plugins)
    add_pods(scheduler, pods)
    submit(scheduler, "a")
    calls.clear()
    scheduler.pass_time(300)
    assert isinstance(scheduler.work_once(), ReleaseWork)
    return scheduler, calls, scheduler.take()


def test_a_slice_ends_after_ten_milliseconds_and_a_pause_of_nine_times_its_length_follows(no_sweep):
    seconds_a_call = [0]

    def slow(pod):
        for scheduler in schedulers:
            scheduler.pass_time(seconds_a_call[-1])
        return NO

    schedulers = []
    scheduler, calls, work = first_slice(outside(filter=slow))
    schedulers.append(scheduler)
    seconds_a_call.append(0.004)
    scheduler.engine.finish(work, work.execute(scheduler.runners), scheduler.now)
    assert len(calls) == 3
    seconds_a_call.append(0)
    scheduler.advance(0.107)
    assert len(calls) == 3
    assert scheduler.engine.wake_at == scheduler.now.ticks + ticks(0.001)
    scheduler.advance(0.001)
    assert len(calls) == 5
    assert scheduler.wakeups == {}


def test_a_plugin_that_has_used_less_time_goes_first_until_rounds_are_due_again(no_sweep):
    first = fake_plugin("First", reasons=["Closed"], filter=lambda pod: None)
    scheduler, _, work = first_slice(first, outside(filter=lambda pod: NO))
    scheduler.pass_time(1)
    scheduler.finish(work)
    scheduler.pass_time(9)
    other = scheduler.take()
    assert other.progress is not work.progress
    scheduler.finish(other)
    scheduler.pass_time(290)
    assert isinstance(scheduler.work_once(), ReleaseWork)
    assert scheduler.take().progress is work.progress


def test_a_slice_may_end_after_a_reload(no_sweep):
    scheduler, _, work = first_slice(outside(filter=lambda pod: NO))
    scheduler.engine.reload(profiles_of(*supplied()), scheduler.now)
    scheduler.engine.finish(work, work.execute(scheduler.runners), scheduler.now)
    scheduler.settle()
    assert scheduler.pod_of("a") == "py-0"


def test_a_round_ends_if_the_profile_has_a_new_thread(no_sweep):
    scheduler, calls, work = first_slice(outside(filter=lambda pod: NO))
    scheduler.finish(work)
    scheduler.runners = Runners()
    scheduler.settle()
    assert calls == []


def test_a_run_that_waits_for_a_watch_does_not_disturb_the_round(no_sweep):
    rule = outside(
        watches={"nodes": Watch("nodes", keep=lambda node: 1)},
        prefilter=lambda: closed[-1],
        admit=lambda state: NO,
    )
    closed = [True]
    scheduler, _ = recording(rule, pause_seconds=1)
    scheduler.tell(ObjectsListed(NODES, {}))
    submit(scheduler, "a")
    scheduler.advance(299)
    closed.append(False)
    scheduler.tell(ObjectsUnavailable(NODES, True))
    submit(scheduler, "b")
    scheduler.advance(100)
    assert scheduler.works["RecheckWork"] > 0
    assert not scheduler.engine.counters.plugin_errors
    assert not scheduler.engine.counters.recoveries


def test_a_round_ends_with_a_slice_that_was_abandoned(no_sweep):
    scheduler, calls, work = first_slice(rule := outside(filter=lambda pod: NO))
    scheduler.engine.finish(work, PluginFailure(rule.error("filter", "it hangs")), scheduler.now)
    scheduler.settle()
    assert work.stopped
    assert calls == []


def test_an_acceptance_is_followed_when_the_watched_object_that_it_read_changes(no_sweep):
    closed = {"py-0"}
    rule = outside(
        watches={"nodes": Watch("nodes", keep=lambda node: 1)},
        filter=lambda pod, watched: NO if pod.name in closed or "n" in watched["nodes"] else None,
    )
    scheduler, _ = recording(
        rule, fake_plugin(reasons=["Closed"], filter=lambda run: NO if run.name == "a" else None)
    )
    scheduler.tell(ObjectsListed(NODES, {}))
    add_pods(scheduler, 1)
    submit(scheduler, "a")
    closed.clear()
    scheduler.advance(300)
    scheduler.tell(ObjectChanged(NODES, "n", {"metadata": {"name": "n"}}))
    assert submit(scheduler, "b") is None


# Rare paths


def test_a_run_that_becomes_invalid_between_the_two_calls_fails(no_sweep):
    numbers = count()

    def prefilter():
        if next(numbers) >= 2:
            raise InvalidRun("Gone", "x")
        return []

    scheduler, _ = recording(outside(prefilter=prefilter, admit=lambda state: NO))
    submit(scheduler, "a")
    scheduler.advance(600)
    assert scheduler.status("a")["phase"] == "Failed"
    assert not scheduler.engine.counters.recoveries


def test_the_rejections_of_a_run_that_has_stopped_waiting_are_dropped(no_sweep):
    scheduler, calls = recording(outside(filter=lambda pod: NO), pause_seconds=1)
    add_pods(scheduler, 1)
    submit(scheduler, "a")
    scheduler.advance(600)
    scheduler.delete("a")
    calls.clear()
    scheduler.advance(100)
    assert calls == []


def test_neither_scores_nor_acceptances_are_repeated_while_the_state_is_the_same():
    scheduler, calls = recording(outside(prefilter=lambda: 1, filter=lambda pod: None, score=lambda pod: 0))
    add_pods(scheduler, 2)
    submit(scheduler, "a")
    calls.clear()
    scheduler.advance(300)
    assert hooks_called(calls) == ["prefilter"]


def test_a_state_for_admit_that_has_left_the_cache_of_its_prefilter_is_rechecked(monkeypatch):
    closed = {"a"}
    monkeypatch.setattr("kruntimes_core.framework.runtime.prefilter.RESULT_BYTES", 1)
    scheduler, _ = recording(
        outside(prefilter=lambda namespace: list(closed), admit=lambda state: NO if state else None)
    )
    add_pods(scheduler, 1)
    submit(scheduler, "a")
    scheduler.delete("a")
    closed.clear()
    scheduler.advance(300)
    assert submit(scheduler, "a") == "py-0"


def test_a_state_is_rechecked_if_another_plugin_gives_each_run_its_own_class():
    closed = {"a": {"py-0"}}
    scheduler, _ = recording(tenant_rule(closed), fake_plugin(filter=lambda run: None))
    add_pods(scheduler, 2)
    assert submit(scheduler, "a1") == "py-1"
    closed["a"] = set()
    scheduler.advance(300)
    assert submit(scheduler, "a2") == "py-0"


def test_a_finding_leaves_the_runs_of_another_profile_alone(no_sweep):
    closed = {"js-0"}
    other = Profile(name="js", runtimes=frozenset(["js"]), plugins=(*supplied(), RULES["filter"](closed)))
    default = Profile(plugins=supplied())
    scheduler = SteppedScheduler(Profiles((default, other)))
    scheduler.pod("js-0", runtime="js")
    submit(scheduler, "a")
    submit(scheduler, "b", runtime="js")
    closed.clear()
    scheduler.advance(300)
    assert scheduler.pod_of("b") == "js-0"
    assert not scheduler.engine.counters.recoveries


@pytest.mark.parametrize("takes", ["labels", "snapshot"])
def test_a_run_behind_another_of_its_class_gets_its_changed_state(takes):
    closed = {"a", "b"}
    prefilters = {
        "labels": lambda labels: labels["tenant"] in closed,
        "snapshot": lambda labels, snapshot: labels["tenant"] in closed,
    }
    scheduler, _ = recording(outside(prefilter=prefilters[takes], filter=lambda state: NO if state else None))
    add_pods(scheduler, 1)
    submit(scheduler, "a")
    submit(scheduler, "b")
    closed.remove("b")
    scheduler.advance(600)
    assert scheduler.pod_of("b") == "py-0"


def test_runs_share_a_class_if_the_prefilter_that_takes_the_snapshot_only_serves_a_scorer():
    scheduler, _ = recording(outside(prefilter=lambda snapshot: 1, score=lambda state: 0))
    submit(scheduler, "a")
    submit(scheduler, "b")
    assert scheduler.engine.sizes["classes"] == 1
