"""If the guard cannot list or watch in a namespace, it pauses only that namespace."""

import asyncio
from contextlib import AsyncExitStack
from dataclasses import replace

import pytest
from virtual.calls import one_by_one, status, target, without_role

from kruntimes_core.cluster.guard.namespace_permits import PERMITS
from tests.cluster.guard.scene import REPLICA_SET, RUN_SECONDS, Replica, retired, with_guard
from tests.cluster.scaling.scene import place
from tests.fake_cluster.runtimes.scene import NAMESPACE, passes


def guard_of_two(site, guard):
    guard.task.cancel()
    return Replica(site, namespaces=[NAMESPACE, "other"], limit_seconds=2 * RUN_SECONDS)


def failing(namespace):
    async def fault(call):
        return status(500) if target(call).namespace == namespace else None

    return fault


@pytest.mark.parametrize("fault", [without_role, failing])
@with_guard
async def test_pods_of_other_namespaces_are_still_deleted(site, guard, fault):
    guard = guard_of_two(site, guard)
    guard.transport.faults.append(fault("other"))
    await passes(1)
    assert all(check.passes for check in guard.guard.ready())
    assert guard.metric("paused_namespaces") == 1
    await guard.delete("py-1", REPLICA_SET)
    await passes(10)
    assert guard.metric("deleted_pods_total", reason="empty") == 1
    assert await guard.delete("py-0") is None


@pytest.mark.heavy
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


@pytest.mark.parametrize("namespaces", [[NAMESPACE, "other"], []])
@with_guard
async def test_a_deletion_that_has_waited_for_its_permit_is_not_sent_without_a_watch(site, guard, namespaces):
    guard.task.cancel()
    guard = Replica(site, namespaces=namespaces, limit_seconds=2 * RUN_SECONDS)
    place(site, "long", "py-0")
    await passes(1)
    await guard.delete("py-0", REPLICA_SET)
    async with AsyncExitStack() as taken:
        for _ in range(PERMITS):
            await taken.enter_async_context(guard.guard._deleter._permits.of(NAMESPACE))
        await passes(2 * RUN_SECONDS + 5)  # py-0 reaches the time limit
        guard.transport.faults.append(without_role(NAMESPACE if namespaces else None, "runs"))
        for stream in guard.transport.streams:
            stream.cut()
        await passes(60)
    await passes(15)
    assert retired(site) == ["py-0"]
    guard.transport.faults.pop()
    await passes(60)
    assert retired(site) == []


@with_guard
async def test_a_refusal_does_not_call_another_cause_forbidden(site, guard):
    guard = guard_of_two(site, guard)
    await passes(1)
    guard.transport.faults.append(one_by_one(("watch", "runs"), *[status(500)] * 99))
    guard.transport.streams[1].cut()
    await passes(15)
    refusal = await guard.delete("py-1")
    assert f"{NAMESPACE} is paused, because a list or watch of it fails" in refusal.message
    assert guard.writes == []


@with_guard
async def test_a_list_that_hangs_in_one_namespace_delays_no_deletion_in_another(site, guard):
    async def hang(call):
        if target(call).kind == ("list", "runs") and target(call).namespace == "other":
            await asyncio.sleep(call.timeout_seconds)

    guard = guard_of_two(site, guard)
    await passes(1)
    guard.transport.faults.append(hang)
    cache = guard.guard._cache
    retirement = {"retired": True, "fully_retired": True, "key": ("other", "py-9"), "uid": "other"}
    cache.put_pod(replace(cache.pods[NAMESPACE, "py-1"], **retirement))
    await passes(10)
    await guard.delete("py-1", REPLICA_SET)
    await passes(10)
    assert retired(site) == []


@with_guard
async def test_the_confirming_list_asks_again_for_a_page_that_a_busy_server_refuses(site, guard):
    for name in ("a", "b"):
        place(site, name, "py-0")
    await passes(1)
    guard.transport.page_size, before = 1, len(guard.transport.calls)
    guard.transport.faults.append(one_by_one(("list", "runs"), None, *[status(429, retry_after="1")] * 3))
    await guard.delete("py-1", REPLICA_SET)
    await passes(15)
    lists = [dict(call.query) for _, what, call in guard.transport.calls[before:] if what.verb == "list"]
    assert (["continue" in query for query in lists], retired(site)) == ([False, *[True] * 4], [])
