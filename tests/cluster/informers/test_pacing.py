"""The lists and watches of many namespaces start a few at a time, and none blocks the others."""

import asyncio
import io
from functools import partial
from random import Random
from types import SimpleNamespace

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer
from virtual.scheduler_cluster import VirtualCluster, virtual_scheduler
from virtual.time import run_virtual

from kruntimes_core.cluster.client.connection import Connection
from kruntimes_core.cluster.client.http import HttpTransport
from kruntimes_core.cluster.clock import SystemClock
from kruntimes_core.cluster.guard.guard import Guard
from kruntimes_core.cluster.informers import pacing
from kruntimes_core.cluster.informers.pacing import PERMITS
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
def test_only_a_few_lists_and_watches_begin_at_once(program, resources, profiles):
    opening = [0]

    async def handshake(call):
        opening.append(opening[-1] + 1)
        await asyncio.sleep(0.1)
        opening.append(opening[-1] - 1)

    assert open_watches(program, profiles, handshake) == resources * len(NAMESPACES)
    assert max(opening) == PERMITS


@pytest.mark.parametrize(("program", "resources"), [(scheduler, 3), (guard, 2)])
def test_namespaces_whose_requests_hang_do_not_block_another(program, resources, profiles):
    async def hang(call):
        if f"/{NAMESPACES[-1]}/" not in call.path:
            await asyncio.sleep(60)

    assert open_watches(program, profiles, hang) == resources


class Anonymous:
    async def authorization(self):
        return None


async def serve_no_objects(request, watches):
    """Respond with an empty list, or with a watch that stays open and is put into the queue `watches`."""
    if "watch" not in request.query:
        return web.json_response({"metadata": {"resourceVersion": "1"}, "items": []})
    await web.StreamResponse().prepare(request)
    watches.put_nowait(request.transport)
    return await asyncio.Future()


@pytest.mark.parametrize(("program", "resources"), [(scheduler, 3), (guard, 2)])
def test_only_a_few_sockets_connect_at_once(program, resources, profiles, monkeypatch):
    monkeypatch.setattr(pacing, "_CHECK_SECONDS", 60)  # so that no permit ends early on a busy machine
    connecting, watches = [0], asyncio.Queue()
    connect = asyncio.SelectorEventLoop.sock_connect

    async def counted_connect(*arguments):
        connecting.append(connecting[-1] + 1)
        await asyncio.sleep(0)
        await connect(*arguments)
        connecting.append(connecting[-1] - 1)

    async def main():
        async with asyncio.timeout(60), RawTestServer(partial(serve_no_objects, watches=watches)) as server:
            connection = Connection(server=f"http://{server.host}:{server.port}", credentials=Anonymous())
            async with HttpTransport(connection, user_agent="test", connections=100) as transport:
                site = SimpleNamespace(api=transport, clock=SystemClock())
                running = asyncio.create_task(program(site, Log(io.StringIO(), site.clock), profiles).run())
                sockets = {await watches.get() for _ in NAMESPACES * resources}
                running.cancel()
                await asyncio.wait([running])
                return len(sockets)

    monkeypatch.setattr(asyncio.SelectorEventLoop, "sock_connect", counted_connect)
    assert asyncio.run(main()) == resources * len(NAMESPACES)
    assert max(connecting) == PERMITS
