"""The webhook without a secret keeps a Pod until the other one has retired it, and it is empty."""

import asyncio

import pytest
from virtual.calls import always, status

from tests.cluster.guard.scene import REPLICA_SET, Replica, make_busy, retired, with_guard
from tests.fake_cluster.runtimes.scene import passes


@with_guard
async def test_alone_it_refuses_even_an_idle_pod_and_writes_nothing(site, guard):
    refusal = await guard.check("py-0")
    assert (refusal.code, guard.writes, guard.charges, retired(site)) == (429, [], [], [])


@pytest.mark.parametrize(("user", "allowed"), [("operator", True), (REPLICA_SET, False)])
@with_guard
async def test_for_an_idle_pod_it_agrees_with_another_replica(site, guard, user, allowed):
    other = Replica(site)
    await passes(1)
    refusals = await asyncio.gather(other.check("py-0", user), guard.delete("py-0", user))
    assert [one is None for one in refusals] == [allowed, allowed]


@with_guard
async def test_it_refuses_a_busy_pod_after_the_other_webhook_and_names_no_run(site, guard):
    await make_busy(site, run="private")
    for _ in range(2):
        checking = asyncio.create_task(guard.check("py-0"))
        assert "private" in (await guard.delete("py-0")).message
        await passes(0.5)
        assert not checking.done()
        refusal = await checking
        assert (refusal.code, "private" in refusal.message) == (429, False)


@with_guard
async def test_it_allows_a_pod_that_does_not_exist_only_if_the_api_server_says_so(site, guard):
    assert await guard.check("runtime-probe") is None
    guard.transport.faults.append(always(("get", "pods"), status(500)))
    assert (await guard.check("runtime-probe")).code == 429
