"""The liveness probe fails if a list is stuck, but not because an optional resource is missing."""

import asyncio

from virtual.calls import always, status, target

from tests.cluster.played import scheduler_scene


def failing_checks(site):
    return [check.name for check in site.scheduler.alive() if not check.passes]


@scheduler_scene()
async def test_a_first_list_that_hangs_fails_the_probe(site):
    served = site.api.request

    async def hangs(call):
        if target(call).kind == ("list", "pods"):
            await asyncio.get_running_loop().create_future()
        return await served(call)

    # Not as a fault, because the server's stand-in would end that at the request's time limit.
    site.api.request = hangs
    site.start()
    await site.passes(160)
    assert failing_checks(site) == ["watches"]


@scheduler_scene()
async def test_a_resource_that_is_never_served_does_not_fail_the_probe(site):
    site.api.faults.append(always(("list", "persistentworkspaces"), status(404)))
    site.start()
    await site.passes(160)
    assert failing_checks(site) == []
