"""Which changes cost a waiting Run a plan, which Runs share a plan, and what outdated or slow work does."""

import pytest

from harness import SteppedScheduler
from kruntimes_core import Reject
from kruntimes_core.engine.events import ObjectChanged
from kruntimes_core.framework.profile import PluginError
from kruntimes_core.framework.runtime import PluginFailure
from kruntimes_core.testing.builders import matching
from kruntimes_core.testing.plugins import fake_plugin
from tests.engine.busy.driver import BusyScheduler, spend, with_supplied
from tests.engine.busy.rules import backfill, pools, reserver, scorer
from tests.engine.scheduling_queue.wakeups.watched_nodes import (
    NODES,
    gpu_of,
    listed,
    needs_gpu,
    node,
    watching,
)

PREFILTER_SNAPSHOT = "prefilter(labels,snapshot)"
POOL_A = {"pool": "a"}


def with_one_pod(*plugins, full):
    """Return a scheduler with one Pod of the pool `a`, and one of another Runtime."""
    scheduler = BusyScheduler(with_supplied(*plugins))
    scheduler.pool("a")
    scheduler.pool("elsewhere", runtime="js", runs=99)
    if full:
        scheduler.run("occupant", pod="a-0", pod_uid="")
    scheduler.until_idle()
    return scheduler


def change_the_namespace(scheduler, name="unrelated"):
    scheduler.run(name, runtime="js", pod="elsewhere-0", pod_uid="", labels={"app": "db"})


def gate(**fields):
    return fake_plugin("Gate", reasons=["Closed"], admit=lambda: Reject("Closed"), **fields)


# Each case has the plugins, whether the Pod is full, and whether any change makes the Run's result outdated.
ANY_CHANGE = {
    "rejected by filter(run)": ([pools("run")], False, False),
    "rejected by filter(snapshot)": ([pools("snapshot")], False, True),
    "rejected after prefilter(snapshot)": ([pools(PREFILTER_SNAPSHOT)], False, True),
    "rejected by a stateful filter": ([pools("stateful")], False, True),
    "rejected by admit": ([gate(), pools("snapshot")], False, False),
    "rejected by a stateful admit": ([gate(stateful=True)], False, True),
    "full beside filter(snapshot)": ([pools("snapshot")], True, False),
    "full beside a scorer": ([scorer(PREFILTER_SNAPSHOT)], True, False),
    "full beside a validator(run)": ([fake_plugin(prefilter=lambda run: None)], True, False),
    "full beside a validator(snapshot)": ([fake_plugin(prefilter=lambda snapshot: None)], True, True),
    "full beside a stateful validator": ([fake_plugin(prefilter=lambda: None, stateful=True)], True, True),
}


@pytest.mark.parametrize("during_the_plan", [False, True])
@pytest.mark.parametrize("case", ANY_CHANGE)
def test_a_change_elsewhere_costs_a_plan_only_if_it_may_alter_the_result(case, during_the_plan):
    plugins, full, outdated = ANY_CHANGE[case]
    scheduler = with_one_pod(*plugins, full=full)
    scheduler.submit("waiting", labels={"pool": "missing"})
    scheduler.advance(0.005 if during_the_plan else 0.1)

    change_the_namespace(scheduler)
    scheduler.until_idle()

    assert scheduler.plans["waiting"] == (2 if outdated else 1)


def test_a_rejection_counts_even_if_the_message_names_another_plugin():
    closed = {"a-0"}
    rule = fake_plugin(
        reasons=["Closed"], filter=lambda snapshot, pod: Reject("Closed") if pod.name in closed else None
    )
    scheduler = with_one_pod(rule, pools(), full=False)
    scheduler.pool("b", pods=3)
    scheduler.submit("waiting", labels=POOL_A)
    scheduler.until_idle()
    assert "OtherPool" in scheduler.engine.find("team-a", "waiting").waiting_text

    closed.clear()
    change_the_namespace(scheduler)
    scheduler.until_idle()

    assert scheduler.pod_of("waiting") == "a-0"


def test_a_run_stops_depending_on_a_plugin_that_no_longer_rejects_it():
    scheduler = with_one_pod(pools("snapshot"), full=False)
    scheduler.submit("waiting", labels={"pool": "missing"})
    scheduler.until_idle()
    scheduler.run("occupant", pod="a-0", pod_uid="")
    scheduler.until_idle()
    scheduler.plans.clear()

    change_the_namespace(scheduler)
    scheduler.until_idle()

    assert not scheduler.plans


def add_large_run(scheduler, name="large", runtime="py"):
    """Add a Pod that is partly in use, and a Run that needs all of it."""
    scheduler.pool(runtime, runs=9, runtime=runtime)
    scheduler.run(
        f"small-{runtime}", runtime=runtime, pod=f"{runtime}-0", pod_uid="", requests={"memory": "1Gi"}
    )
    scheduler.submit(name, runtime=runtime, labels={"pool": runtime}, requests={"memory": "9Gi"})


@pytest.mark.parametrize("seconds", [0.015, 1], ids=["during the plan", "after it"])
def test_a_hold_begins_and_ends_with_the_verdict_of_a_filter_that_takes_snapshot(seconds):
    verdicts = [Reject("Closed")]
    rule = fake_plugin(reasons=["Closed"], filter=lambda snapshot, pod: verdicts[-1])
    scheduler = BusyScheduler(with_supplied(rule, backfill()))
    scheduler.pool("elsewhere", runtime="js", runs=99)
    add_large_run(scheduler)
    scheduler.advance(seconds)

    held = []
    for number, verdict in enumerate([None, Reject("Closed")]):
        verdicts.append(verdict)
        change_the_namespace(scheduler, f"unrelated-{number}")
        scheduler.until_idle()
        held.append(list(scheduler.engine.queue.holds.of_runtime("team-a", "py")))

    assert held == [["py-0"], []]


@pytest.mark.parametrize("plugin", [pools("run"), scorer(PREFILTER_SNAPSHOT)], ids=["filter(run)", "scorer"])
def test_a_holder_stays_asleep_if_no_filter_can_read_the_change(plugin):
    scheduler = with_one_pod(plugin, backfill(), full=True)
    add_large_run(scheduler)
    scheduler.until_idle()
    assert scheduler.engine.queue.holds.of_runtime("team-a", "py")
    scheduler.plans.clear()

    change_the_namespace(scheduler)
    scheduler.until_idle()

    assert not scheduler.plans


CLASSES_OF_THREE_RUNS = {
    "prefilter(run)": (pools("prefilter(run)"), 1),
    "filter(snapshot)": (pools("snapshot"), 1),
    "score(run,snapshot)": (scorer("run,snapshot"), 1),
    "a scorer's prefilter(snapshot)": (scorer(PREFILTER_SNAPSHOT), 1),
    "a stateful scorer": (scorer("stateful"), 1),
    "filter(run)": (pools("run"), 1),
    "reserve(run)": (reserver("run"), 1),
    "a stateful reserve": (fake_plugin(reserve=lambda: None, stateful=True), 1),
    "a reserve whose state is the Run": (
        fake_plugin(prefilter=lambda run: run, reserve=lambda state: None),
        1,
    ),
    "prefilter(snapshot) beside reserve alone": (reserver(PREFILTER_SNAPSHOT), 3),
    "a stateful filter": (pools("stateful"), 3),
    "a filter's prefilter(snapshot)": (pools(PREFILTER_SNAPSHOT), 3),
    "a validator(snapshot)": (fake_plugin(prefilter=lambda snapshot: None), 3),
}


@pytest.mark.parametrize("case", CLASSES_OF_THREE_RUNS)
def test_equal_runs_share_a_class_unless_a_plugin_may_treat_them_differently(case):
    plugin, classes = CLASSES_OF_THREE_RUNS[case]
    scheduler = with_one_pod(plugin, full=True)
    for number in range(3):
        scheduler.submit(f"waiting-{number}", labels=POOL_A)
    scheduler.until_idle()

    assert len(list(scheduler.engine.queue.unschedulable.classes())) == classes


@pytest.mark.parametrize("read", ["targets", "watched"])
@pytest.mark.parametrize("scores", [False, True])
@pytest.mark.parametrize("reserves", [False, True])
def test_what_a_prefilter_has_read_wakes_a_run_unless_its_plugin_scores(read, scores, reserves):
    prefilters = {
        "targets": lambda targets: targets.count(matching(app="db")),
        "watched": lambda watched: watched["nodes"].get("n1"),
    }
    hooks = {"score": lambda state, pod: 0} if scores else {}
    if reserves:
        hooks["reserve"] = lambda pod, state, dry_run: None
    scheduler = with_one_pod(watching(prefilter=prefilters[read], **hooks), full=True)
    listed(scheduler)
    scheduler.submit("waiting")
    scheduler.until_idle()
    scheduler.plans.clear()

    change_the_namespace(scheduler)
    scheduler.tell(ObjectChanged(NODES, "n1", node("n1", "a100")))
    scheduler.until_idle()

    assert bool(scheduler.plans) is not scores


def test_a_slot_that_is_freed_during_a_plan_is_found_after_more_changes_than_the_log_keeps():
    scheduler = with_one_pod(full=True)
    scheduler.submit("waiting")
    scheduler.settle()

    scheduler.end("occupant")
    for number in range(80):
        scheduler.pod("a-0", runs=1, labels={"edition": str(number)}, beating=False)
        scheduler.settle()
    scheduler.until_idle()

    assert scheduler.pod_of("waiting") == "a-0"


def test_the_end_of_a_hold_does_not_outdate_a_plan_for_another_runtime():
    def plans(hold_ends):
        scheduler = BusyScheduler(with_supplied(backfill()))
        add_large_run(scheduler, "other", runtime="js")
        scheduler.until_idle()
        assert scheduler.engine.queue.holds.of_runtime("team-a", "js")
        add_large_run(scheduler)
        scheduler.advance(0.015)  # the second plan, which chooses the hold, is under way
        if hold_ends:
            scheduler.delete("other")
        scheduler.until_idle()
        return scheduler.plans["large"]

    assert plans(hold_ends=True) == plans(hold_ends=False)


def test_no_version_is_kept_for_a_runtime_without_holds():
    scheduler = BusyScheduler(with_supplied(backfill()))
    holds = scheduler.engine.queue.holds
    add_large_run(scheduler)
    scheduler.until_idle()
    assert holds.version_of("team-a", "py") > 0

    scheduler.delete("large")
    scheduler.until_idle()

    assert holds.version_of("team-a", "py") == 0


def test_a_slow_batch_of_keep_ends_early_and_the_rest_follows():
    def keep(obj):
        spend(1.5)
        return gpu_of(obj)

    scheduler = BusyScheduler(with_supplied(watching(keep=keep, filter=needs_gpu)))
    scheduler.pod("py-0", node="n3", beating=False)
    listed(scheduler, *[node(f"n{number}", "a100") for number in range(4)])
    assert scheduler.busy_seconds == 1.5

    scheduler.submit("waiting")
    scheduler.until_idle()

    assert scheduler.pod_of("waiting") == "py-0"


def test_a_timeout_in_the_middle_of_a_batch_of_keep_is_counted_and_loses_no_object():
    plugin = watching(filter=needs_gpu)
    scheduler = SteppedScheduler(with_supplied(plugin))
    scheduler.pod("py-0", node="n1")
    listed(scheduler)
    for name in ("n0", "n1"):
        scheduler.tell(ObjectChanged(NODES, name, node(name, "a100")))
    work = scheduler.take()
    work.execute(scheduler.runners)
    work.values.pop()

    timeout = PluginFailure(PluginError(plugin.name, "fake 1", "keep", "hangs"))
    scheduler.engine.finish(work, timeout, scheduler.now)
    scheduler.run("waiting")
    scheduler.settle()

    assert scheduler.engine.counters.plugin_errors == {(plugin.name, "keep"): 1}
    assert scheduler.pod_of("waiting") == "py-0"
