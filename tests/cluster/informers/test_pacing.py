"""The lists and watches of many namespaces start a few at a time, and none blocks the others."""

import asyncio
import io
from random import Random

import pytest
from virtual.scheduler_cluster import VirtualCluster, virtual_scheduler
from virtual.time import run_virtual

from kruntimes_core.cluster.guard.guard import Guard
from kruntimes_core.cluster.informers.pacing import TURNS
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.framework.configuration import Profiles

NAMESPACES = [f"team-{number}" for number in range(20)]


def scheduler(site, log, profiles):
    arguments = {"transport": site.api, "clock": site.clock, "log": log, "namespaces": NAMESPACES}
    return virtual_scheduler(profiles=profiles, **arguments)


def guard(site, log, profiles):
    return Guard(site.api, site.clock, log, Random(1), NAMESPACES)


def open_watches(program, profiles: Profiles, fault):
    """Return how many watches are open after five seconds, in which each request first meets `fault`."""

    async def main():
        site = VirtualCluster()
        site.api.faults.append(fault)
        running = asyncio.create_task(program(site, Log(io.StringIO(), site.clock), profiles).run())
        await site.passes(5)
        opened = len(site.api.streams)
        running.cancel()
        await asyncio.wait([running])
        return opened

    return run_virtual(main())


@pytest.mark.parametrize(("program", "resources"), [(scheduler, 3), (guard, 2)])
def test_only_a_few_connections_are_being_opened_at_once(program, resources, profiles):
    opening = [0]

    async def handshake(call):
        opening.append(opening[-1] + 1)
        await asyncio.sleep(0.1)
        opening.append(opening[-1] - 1)

    assert open_watches(program, profiles, handshake) == resources * len(NAMESPACES)
    assert max(opening) == TURNS


@pytest.mark.parametrize(("program", "resources"), [(scheduler, 3), (guard, 2)])
def test_namespaces_whose_requests_hang_do_not_block_another(program, resources, profiles):
    async def hang(call):
        if f"/{NAMESPACES[-1]}/" not in call.path:
            await asyncio.sleep(60)

    assert open_watches(program, profiles, hang) == resources
