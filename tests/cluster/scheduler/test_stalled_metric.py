"""The gauge of the Runs that a plugin keeps from idle Pods, and the log line that names the plugin."""

from datetime import timedelta

import pytest
from virtual.scheduler_cluster import play

from harness import SteppedScheduler
from kruntimes_core import Reject, Watch
from kruntimes_core.engine import rejected_while_idle
from kruntimes_core.model.steps import finished
from kruntimes_core.testing.builders import NOW
from kruntimes_core.testing.objects import affinity_object, term_object
from kruntimes_core.testing.plugins import active_plugin, fake_plugin, profiles_of, supplied_plugins
from tests.cluster.scheduler.scrapes import shown

NO = Reject("No")
HOOKS = ["admit", "filter", "reserve"]
POOL_A = fake_plugin("Pool", reasons=["No"], filter=lambda pod: None if pod.name == "a" else NO)


def rule(**hooks):
    return fake_plugin("Rule", reasons=["No"], **hooks)


def stalled(*plugins, busy="", drained="", **fields):
    """Return the series above 0, while three Runs with these fields wait for the Pods a and b.

    busy: a letter for each active Run. A Pod has two slots, and c belongs to another Runtime.
    """

    async def scene(site):
        for name in "ab":
            site.pod(
                name, runs=2, annotations={"kruntimes.io/unschedulable": "true"} if name in drained else {}
            )
        site.pod("c", runtime="go")
        for number, pod in enumerate(busy):
            site.run(f"old-{number}", pod=pod, pod_uid="", runtime="go" if pod == "c" else "py")
        for number in range(3):
            site.run(f"new-{number}", **fields)
        site.start()
        await site.passes(0.5)
        assert sum(shown(site, "waiting_runs").values()) == 3
        return {plugin: runs for plugin, runs in shown(site, "stalled_runs").items() if runs}

    return play(profiles_of(*supplied_plugins(), *plugins), scene)


@pytest.mark.parametrize("hook", HOOKS)
def test_a_rule_that_rejects_everything_stalls_runs_although_a_pod_is_busy(hook):
    assert stalled(rule(**{hook: lambda: NO}), busy="a") == {"Rule": 3}


@pytest.mark.parametrize("hook", HOOKS)
def test_a_rejection_that_expires_is_no_stall(hook):
    assert stalled(rule(**{hook: lambda: Reject("No", retry_at=NOW + timedelta(hours=1))})) == {}


def test_a_retry_time_that_has_passed_explains_nothing():
    assert stalled(rule(filter=lambda: Reject("No", retry_at=NOW - timedelta(hours=1)))) == {"Rule": 3}


def test_the_retry_time_of_backfill_hides_no_stall():
    assert stalled(active_plugin("Backfill"), rule(filter=lambda: NO), requests={"runs": 2}) == {"Rule": 3}


def test_a_rule_behind_another_filter_stalls_runs_while_all_pods_are_idle():
    assert stalled(POOL_A, rule(filter=lambda: NO)) == {"Rule": 3}


@pytest.mark.parametrize(("busy", "drained"), [("ab", ""), ("a", "b")])
def test_there_is_no_stall_without_an_idle_pod_that_takes_runs(busy, drained):
    assert stalled(rule(admit=lambda: NO), busy=busy, drained=drained) == {}


@pytest.mark.parametrize("hook", ["filter", "reserve"])
def test_a_full_pool_beside_an_idle_one_is_no_stall(hook):
    assert stalled(rule(**{hook: lambda pod: NO if pod.name == "b" else None}), busy="aa") == {}


@pytest.mark.parametrize(
    "hooks",
    [
        {"admit": lambda namespace_usage: NO},
        {"filter": lambda snapshot: NO},
        {"prefilter": lambda targets: 1, "filter": lambda state: NO},
        {"filter": lambda watched: NO, "watches": {"runs": Watch("runs.kruntimes.io", keep=lambda run: 1)}},
    ],
    ids=["usage", "snapshot", "targets", "watched"],
)
def test_a_rule_that_sees_other_runs_stalls_only_a_namespace_without_active_runs(hooks):
    assert stalled(rule(**hooks), busy="c") == {}
    assert stalled(rule(**hooks)) == {"Rule": 3}


def test_other_runs_explain_nothing_if_only_the_score_sees_them():
    assert stalled(rule(filter=lambda: NO, score=lambda snapshot: 0), busy="c") == {"Rule": 3}


def test_a_default_plugin_stalls_no_run():
    assert stalled(affinity=affinity_object(required=[term_object({"job": "later"})])) == {}


def test_the_tiers_that_have_their_own_alerts_are_left_out():
    assert stalled(rule(admit=lambda: Reject("No", permanent=True))) == {}
    assert stalled(rule(filter=lambda: 1 / 0)) == {}


def test_each_class_of_a_row_is_judged_by_itself_and_no_plugin_is_called():
    calls = []

    def reject(run):
        calls.append(run.name)
        return Reject("No", retry_at=NOW + timedelta(hours=1)) if run.name == "timed" else NO

    scheduler = SteppedScheduler(profiles_of(*supplied_plugins(), rule(filter=reject)))
    scheduler.pod("a")
    for name in ("timed", "second", "third"):
        scheduler.run(name)
    scheduler.settle()
    calls.clear()
    (row,) = scheduler.engine.pending.groups(scheduler.now)
    assert (row.count, row.stalled, calls) == (3, 2, [])


@pytest.mark.parametrize(("added", "visits"), [([], 0), ([POOL_A], 1)])
def test_the_pods_are_visited_only_for_an_added_plugin(monkeypatch, added, visits):
    scheduler = SteppedScheduler(profiles_of(*supplied_plugins(), *added))
    scheduler.pod("a", runs=1)
    scheduler.run("r", requests={"runs": 2})
    scheduler.settle()
    visited = []
    monkeypatch.setattr(rejected_while_idle, "offers_capacity", visited.append)
    (row,) = finished(scheduler.engine.pending.groups_in_steps(scheduler.now))
    assert (row.stalled, len(visited)) == (0, visits)


def test_a_run_may_be_deleted_while_the_rows_are_computed():
    scheduler = SteppedScheduler(profiles_of(*supplied_plugins(), rule(reserve=lambda: NO)))
    scheduler.pod("a")
    scheduler.run("r")
    scheduler.settle()
    steps = scheduler.engine.pending.groups_in_steps(scheduler.now)
    next(steps)
    scheduler.delete("r")
    scheduler.settle()
    assert [row.stalled for row in finished(steps)] == [0]


def test_the_line_about_waiting_runs_names_only_the_added_plugins_that_block_them():
    async def scene(site):
        site.pod("a", runs=2)
        site.run("rejected")
        site.run("large", requests={"runs": 3})
        site.run("without-pods", runtime="go")
        site.start()
        await site.passes(61)
        return site.log

    log = play(profiles_of(*supplied_plugins(), POOL_A, rule(filter=lambda: NO)), scene)
    (line,) = [line for line in log.splitlines() if "runs wait runs=3" in line]
    assert " plugins=Rule oldest=" in line


def test_a_limit_for_the_cluster_is_no_stall_while_another_namespace_has_an_active_run():
    async def scene(site):
        site.pod("a")
        site.run("seated", namespace="other", pod="far")
        site.run("r")
        site.start()
        await site.passes(0.5)
        assert sum(shown(site, "waiting_runs").values()) == 1
        assert not any(shown(site, "stalled_runs").values())

    limit = rule(admit=lambda cluster_usage: NO)
    play(profiles_of(*supplied_plugins(), limit), scene)
    assert stalled(limit) == {"Rule": 3}
