"""If the guard loses its permissions in a namespace, it pauses only that namespace."""

import pytest
from virtual.calls import without_role

from tests.cluster.guard.scene import REPLICA_SET, RUN_SECONDS, Replica, retired, with_guard
from tests.cluster.scaling.scene import place
from tests.lab.runtimes.scene import NAMESPACE, passes


def guard_of_two(site, guard):
    guard.task.cancel()
    return Replica(site, namespaces=[NAMESPACE, "other"], limit_seconds=2 * RUN_SECONDS)


@with_guard
async def test_pods_of_other_namespaces_are_still_deleted(site, guard):
    guard = guard_of_two(site, guard)
    guard.transport.faults.append(without_role("other"))
    await passes(1)
    assert all(check.passes for check in guard.guard.ready())
    assert guard.metric("paused_namespaces") == 1
    await guard.delete("py-1", REPLICA_SET)
    await passes(10)
    assert guard.metric("deleted_pods_total", reason="empty") == 1
    assert await guard.delete("py-0") is None


@pytest.mark.parametrize("plural", ["runs", "pods"])
@with_guard
async def test_no_pod_of_a_paused_namespace_is_retired_or_deleted_until_the_role_is_back(site, guard, plural):
    guard = guard_of_two(site, guard)
    place(site, "long", "py-0")
    await passes(1)
    await guard.delete("py-0", REPLICA_SET)
    guard.transport.faults.append(without_role(NAMESPACE, plural))
    await passes(4 * RUN_SECONDS)
    refusal = await guard.delete("py-1")
    assert (refusal.code, "run helm upgrade" in refusal.message) == (429, True)
    assert (guard.writes, retired(site)) == (["PATCH"], ["py-0"])
    guard.transport.faults.pop()
    await passes(15)
    assert retired(site) == []
