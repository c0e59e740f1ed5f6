"""Requests that hang in one namespace leave connections for the others."""

import asyncio
from dataclasses import replace

import pytest
from virtual.calls import target

from kruntimes_core.cluster.guard.namespace_permits import PERMITS
from tests.cluster.guard.scene import REPLICA_SET, retired, with_guard
from tests.cluster.scaling.scene import place
from tests.fake_cluster.runtimes.scene import NAMESPACE, passes


class Hanging:
    """Lets the calls that `hangs` accepts time out, and counts how many are under way at once."""

    def __init__(self, guard, hangs):
        self.hangs, self.now, self.most, self.names = hangs, 0, 0, set()
        guard.transport.faults.append(self)

    async def __call__(self, call):
        if self.hangs(what := target(call)):
            self.now += 1
            self.most, self.names = max(self.most, self.now), self.names | {what.name}
            try:
                await asyncio.sleep(2 * call.timeout_seconds)
            finally:
                self.now -= 1


def retire_ghosts(guard, namespace, number):
    """Tell the guard of retired Pods that the server does not have."""
    cache = guard.guard._cache
    for name in (f"ghost-{one}" for one in range(number)):
        fields = {"retired": True, "fully_retired": True, "key": (namespace, name), "uid": name}
        cache.put_pod(replace(cache.pods[NAMESPACE, "py-1"], **fields))


@pytest.mark.heavy
@with_guard
async def test_deletions_that_hang_take_permits_and_each_is_tried(site, guard):
    hanging = Hanging(guard, lambda what: (what.verb, what.namespace) == ("delete", "other"))
    retire_ghosts(guard, "other", 40)
    await passes(10)
    assert await guard.evict("py-1") is None
    await passes(50)
    assert (hanging.most, len(hanging.names)) == (PERMITS, 40)


@with_guard
async def test_evictions_that_hang_take_permits_and_delay_none_in_another_namespace(site, guard):
    hanging = Hanging(guard, lambda what: what.namespace == "other")
    evictions = [guard._ask(f"py-{number}", "operator", namespace="other") for number in range(40)]
    *refusals, elsewhere = await asyncio.gather(*evictions, guard.evict("py-1"))
    assert (all(refusals), elsewhere, hanging.most) == (True, None, PERMITS)


@with_guard
async def test_a_pod_that_gets_a_run_while_its_deletion_waits_for_a_permit_stays(site, guard):
    hanging = Hanging(guard, lambda what: what.verb == "delete" and what.name.startswith("ghost"))
    retire_ghosts(guard, NAMESPACE, PERMITS)
    await guard.delete("py-0", REPLICA_SET)
    while not hanging.now:
        await passes(0.5)
    await passes(13)  # the first round has ended, and py-0 is the last of the second
    assert (hanging.now, retired(site)) == (PERMITS, ["py-0"])
    place(site, "tied", "py-0")
    await passes(20)
    assert retired(site) == ["py-0"]
