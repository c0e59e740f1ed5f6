"""When the guard deletes a retired Pod."""

import asyncio

import pytest
from virtual.calls import always, status, target

from kruntimes_core.cluster.drains import QUIET_SECONDS
from kruntimes_core.cluster.guard.cache import GuardedPod, PlacedRun
from kruntimes_core.model.metadata import RETIRED, UNSCHEDULABLE
from tests.cluster.guard.scene import REPLICA_SET, RUN_SECONDS, Replica, retired, with_guard
from tests.cluster.scaling.scene import ALL, annotations, place
from tests.fake_cluster.runtimes.scene import NAMESPACE, passes, phases


def deletions(*replicas):
    return sum(one.metric("deleted_pods_total", reason="empty") for one in replicas)


@with_guard
async def test_a_retired_pod_is_deleted_once_after_its_run_ends_even_if_the_guard_restarts(site, guard):
    place(site, "long", "py-0")
    await guard.delete("py-0", REPLICA_SET)
    guard.task.cancel()
    await passes(10)
    replicas = Replica(site), Replica(site)
    await passes(RUN_SECONDS - 15)
    assert (retired(site), replicas[0].metric("retired_pods")) == (["py-0"], 1)
    assert replicas[0].metric("oldest_retired_pod_seconds") == pytest.approx(RUN_SECONDS - 5, abs=1)
    await passes(20)
    assert (list(phases(site)), retired(site), deletions(*replicas)) == (["Succeeded"], [], 1)


@with_guard
async def test_a_run_that_a_lagging_watch_has_not_shown_still_keeps_its_pod(site, guard):
    guard.transport.lag_seconds["runs"] = 30
    place(site, "unseen", "py-0")
    assert await guard.delete("py-0") is not None
    await passes(2 * RUN_SECONDS)
    assert (list(phases(site)), deletions(guard)) == (["Succeeded"], 1)


@with_guard
async def test_a_short_run_restarts_the_quiet_period(site, guard):
    await guard.delete("py-0", REPLICA_SET)
    for number in range(10):
        await passes(2.01)
        place(site, f"call-{number}", "py-0")
        site.delete("runs", f"call-{number}")
    assert deletions(guard) == 0


@with_guard
async def test_a_run_that_the_watch_shows_during_the_list_restarts_the_quiet_period(site, guard):
    async def bind_behind_the_list(call):
        if target(call).kind != ("list", "runs"):
            return None
        guard.transport.faults.pop()
        listed = guard.transport.serve(call)
        place(site, "late", "py-0")
        await passes(0.1)
        site.delete("runs", "late")
        await passes(0.1)
        return listed

    guard.transport.faults.append(bind_behind_the_list)
    await guard.delete("py-0", REPLICA_SET)
    await passes(2 * QUIET_SECONDS + 1.5)
    assert deletions(guard) == 0
    await passes(5)
    assert deletions(guard) == 1


@with_guard
async def test_a_broken_watch_restarts_the_quiet_period(site, guard):
    asking = asyncio.create_task(guard.delete("py-0"))
    await passes(QUIET_SECONDS - 0.5)
    guard.transport.stream_of("runs").cut()
    assert await asking is None
    assert guard.answered_after > 2 * QUIET_SECONDS - 0.5


@with_guard
async def test_a_policy_that_refuses_the_deletion_is_counted(site, guard):
    guard.transport.faults.append(always(("delete", "pods"), status(422, "Invalid", "no deletions today")))
    await guard.delete("py-0", REPLICA_SET)
    await passes(10)
    assert (deletions(guard), guard.metric("refused_writes_total") > 0) == (0, True)
    assert "Exempt the guard's ServiceAccount" in site.lines.getvalue()


@with_guard
async def test_pods_that_become_empty_together_share_one_list(site, guard):
    for pod in ALL:
        place(site, f"on-{pod}", pod)
        await guard.delete(pod, REPLICA_SET)
    before = guard.transport.count("list", "runs")
    await passes(RUN_SECONDS + 10)
    assert (deletions(guard), guard.transport.count("list", "runs") - before) == (4, 1)


@pytest.mark.parametrize("kind", [("list", "runs"), ("delete", "pods")])
@with_guard
async def test_a_call_that_fails_is_repeated(site, guard, kind):
    guard.transport.faults.append(always(kind, status(503)))
    await guard.delete("py-0", REPLICA_SET)
    await passes(30)
    assert (deletions(guard), f"cannot {' '.join(kind)}" in site.lines.getvalue()) == (0, True)
    guard.transport.faults.pop()
    await passes(10)
    assert deletions(guard) == 1


@with_guard
async def test_a_reopened_pod_is_retired_again_and_its_quiet_period_restarts(site, guard):
    await guard.delete("py-0", REPLICA_SET)
    await passes(4.5)
    site.change("pods", "py-0", metadata={"labels": {RETIRED: None}, "annotations": {UNSCHEDULABLE: None}})
    await passes(3)
    assert retired(site) == ["py-0"]
    assert (annotations(site, "py-0"), deletions(guard)) == ({UNSCHEDULABLE: "true"}, 0)
    await passes(5)
    assert deletions(guard) == 1


@with_guard
async def test_the_time_limit_counts_from_the_first_request(site, guard):
    place(site, "long", "py-0")
    await guard.delete("py-0", REPLICA_SET)
    await passes(15)
    limited = Replica(site, limit_seconds=20)
    await passes(3)
    assert limited.writes == []
    await passes(3)
    assert limited.metric("deleted_pods_total", reason="time_limit") == 1
    assert "deleted at the time limit, with its Runs pod=default/py-0 runs=long" in site.lines.getvalue()


@pytest.mark.parametrize(
    ("uid", "started", "ready", "keeps"),
    [
        ("u", False, True, True),
        ("u", True, False, True),
        (None, True, True, True),
        ("that of an earlier Pod", True, True, False),
        ("u", False, False, False),  # as on a dead node
    ],
)
def test_which_runs_keep_a_pod(uid, started, ready, keeps):
    key, marks = (NAMESPACE, "py-0"), {"retired": True, "retired_at": None, "fully_retired": True}
    pod = GuardedPod(key=key, uid="u", version="1", runtime="py", ready=ready, **marks)
    assert PlacedRun((NAMESPACE, "run"), key, uid, started).keeps(pod) is keeps


@pytest.mark.parametrize("kind", [("list", "runs"), ("delete", "pods")])
@with_guard
async def test_the_log_advises_on_a_403_of_rbac_only_if_it_lasts(site, guard, kind):
    guard.transport.faults.append(always(kind, status(403, "Forbidden", 'User "a" cannot do resource "it"')))
    await guard.delete("py-0", REPLICA_SET)
    await passes(10)
    assert "forbidden, which is normal for a moment" in site.lines.getvalue()
    assert "grant the verb" not in site.lines.getvalue()
    await passes(70)
    assert "grant the verb" in site.lines.getvalue()
