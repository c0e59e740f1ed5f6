"""The rules that lead a transport away from a server that has failed, on loopback."""

import asyncio
import socket
from contextlib import asynccontextmanager, suppress

import aiohttp
import pytest
from aiohttp import web

from kruntimes_core.cluster.client import http
from kruntimes_core.cluster.client.connection import Connection
from kruntimes_core.cluster.client.connection_pool import ATTEMPTS, ConnectionPool, silence_seconds_for
from kruntimes_core.cluster.client.http import HttpTransport
from kruntimes_core.cluster.client.transport import Call, TransportError
from tests.cluster.client.credentials import Token


def call(path="/", seconds=20):
    return Call(method="GET", path=path, timeout_seconds=seconds)


class PortEcho:
    """A server that tells each request the port from which it came, and a transport to it."""

    def __init__(self):
        self.transport, self.attempts, self.go_on = None, [], asyncio.Event()
        self.unanswered = 0
        """So many of the next connection attempts never get an answer."""

    async def handle(self, request):
        if request.path == "/hang":
            self.hangs.set()
            await self.go_on.wait()
        if request.path in ("/break", "/hang"):
            response = web.StreamResponse()
            await response.prepare(request)
            request.transport.abort()
            return response
        if request.path == "/slow":
            await self.go_on.wait()
        return web.Response(text=str(request.transport.get_extra_info("peername")[1]))

    async def port(self, path="/"):
        return (await self.transport.request(call(path))).body

    async def port_of_watch(self, path="/"):
        return b"".join([chunk async for chunk in self.transport.stream(call(path))])


@asynccontextmanager
async def echo_with(**options):
    echo, loop = PortEcho(), asyncio.get_running_loop()
    sock_connect = loop.sock_connect

    async def attempt(sock, address):
        echo.attempts.append(sock)
        if echo.unanswered:
            echo.unanswered -= 1
            await asyncio.Event().wait()
        await sock_connect(sock, address)

    loop.sock_connect = attempt
    echo.runner = web.ServerRunner(web.Server(echo.handle), shutdown_timeout=0.1)
    await echo.runner.setup()
    echo.listener = web.TCPSite(echo.runner, "127.0.0.1", 0)
    await echo.listener.start()
    echo.address = echo.runner.addresses[0]
    connection = Connection(server="http://{}:{}".format(*echo.address), credentials=Token("x"))
    try:
        async with HttpTransport(connection, user_agent="t", connections=40, **options) as echo.transport:
            yield echo
    finally:
        await echo.runner.cleanup()


def on_loopback(scene, **options):
    async def main():
        async with echo_with(**options) as echo:
            await scene(echo)

    asyncio.run(main())


async def time_out(echo):
    await echo.transport.request(call("/slow", seconds=0.01))


FAILURES = {
    "a broken request": lambda echo: echo.port("/break"),
    "a broken watch": lambda echo: echo.port_of_watch("/break"),
    "a timeout": time_out,
}


@pytest.mark.parametrize("fail", FAILURES.values(), ids=FAILURES)
def test_after_each_failure_no_request_goes_out_on_an_older_connection(fail):
    async def scene(echo):
        used = set()
        for _ in range(3):
            ports = await asyncio.gather(*(echo.port() for _ in range(3)))
            assert not used & set(ports)
            assert await echo.port() in ports
            used |= set(ports)
            with pytest.raises(TransportError):
                await fail(echo)

    on_loopback(scene)


def test_a_request_under_way_outlasts_the_failure_of_another_but_its_connection_is_not_used_again():
    async def scene(echo):
        port = await echo.port()
        slow = asyncio.create_task(echo.port("/slow"))
        await asyncio.sleep(0)
        with pytest.raises(TransportError):
            await echo.port("/break")
        echo.go_on.set()
        assert await slow == port
        assert await echo.port() != port

    on_loopback(scene)


async def ports_around_a_late_failure(echo, fail, meanwhile=None):
    """Return the ports of the requests that are made while another one hangs, and after it has failed."""
    echo.go_on, echo.hangs = asyncio.Event(), asyncio.Event()
    hung = asyncio.create_task(fail("/hang"))
    await echo.hangs.wait()
    during = await asyncio.gather(*(echo.port() for _ in range(8)))
    with suppress(TransportError):
        await (meanwhile or echo.port())
    echo.go_on.set()
    with pytest.raises(TransportError):
        await hung
    return set(during), set(await asyncio.gather(*(echo.port() for _ in range(8))))


def test_a_hung_request_costs_at_most_two_new_connections():
    async def scene(echo):
        ports = set()
        for _ in range(10):
            ports.update(*await ports_around_a_late_failure(echo, echo.port))
        assert len(ports) <= 8 + 2 * 10

    on_loopback(scene)


def test_a_broken_watch_ends_the_trust_in_busy_connections_too():
    async def scene(echo):
        during, after = await ports_around_a_late_failure(echo, echo.port_of_watch)
        assert not during & after
        # The failure of an older request does not restore that trust.
        during, after = await ports_around_a_late_failure(echo, echo.port, echo.port_of_watch("/break"))
        assert not during & after

    on_loopback(scene)


def test_a_watch_that_has_ended_gets_a_new_connection_unless_there_are_many():
    async def scene(echo):
        assert len({await echo.port_of_watch() for _ in range(20)}) == 20
        others = [asyncio.create_task(echo.port_of_watch("/slow")) for _ in range(http._FEW_STREAMS)]
        await asyncio.sleep(0)
        assert len({await echo.port_of_watch() for _ in range(3)}) == 1
        echo.go_on.set()
        await asyncio.gather(*others)

    on_loopback(scene)


def test_further_attempts_race_one_that_gets_no_answer():
    """It fails if aiohttp has changed its private method `_wrap_create_connection`."""

    async def scene(echo):
        echo.unanswered = 2
        assert await echo.port()
        assert [sock.fileno() for sock in echo.attempts[:2]] == [-1, -1]

    on_loopback(scene)


@pytest.mark.parametrize("tls_fails", [False, True])
def test_a_cancellation_at_the_end_of_a_race_is_not_lost(tls_fails):
    async def scene(echo):
        loop = asyncio.get_running_loop()
        attempt = loop.sock_connect

        async def cancel_on_losing(sock, address):
            try:
                await attempt(sock, address)
            except asyncio.CancelledError:
                request.cancel()
                raise

        async def fail(*_, sock, **__):
            sock.close()
            raise ConnectionResetError

        if tls_fails:
            loop.create_connection = fail
        loop.sock_connect, echo.unanswered = cancel_on_losing, 1
        request = asyncio.create_task(echo.port())
        with pytest.raises(asyncio.CancelledError):
            await request
        assert {sock.fileno() for sock in echo.attempts} == {-1}

    on_loopback(scene)


def test_only_the_racing_is_lost_if_aiohttp_renames_the_argument(monkeypatch):
    async def newer(connector, *, addresses):
        return addresses

    async def scene():
        async with ConnectionPool() as pool:
            assert await pool._wrap_create_connection(addresses=["a"]) == ["a"]

    monkeypatch.setattr(aiohttp.TCPConnector, "_wrap_create_connection", newer)
    asyncio.run(scene())


def test_attempts_do_not_race_while_the_server_refuses_them_and_race_again_afterwards():
    async def scene(echo):
        await echo.listener.stop()
        for _ in range(4):
            with pytest.raises(TransportError, match=r"^no connection: connection refused$"):
                await echo.port()
        assert len(echo.attempts) == ATTEMPTS + 3
        await web.TCPSite(echo.runner, *echo.address).start()
        await echo.port_of_watch()
        echo.unanswered = 1
        assert await echo.port()

    on_loopback(scene)


@pytest.mark.skipif(not hasattr(socket, "TCP_USER_TIMEOUT"), reason="the options are those of Linux")
@pytest.mark.parametrize(
    ("options", "seconds"),
    [
        ({}, 30),
        ({"silence_seconds": silence_seconds_for(5)}, 5),
        ({"silence_seconds": silence_seconds_for(6)}, 15),
    ],
    ids=["a command", "few namespaces", "many namespaces"],
)
def test_the_kernel_probes_a_silent_connection_and_ends_it_at_the_limit(options, seconds):
    async def scene(echo):
        await echo.port()
        (sock,) = (one for one in echo.attempts if one.fileno() >= 0)
        idle, interval, count, timeout = (
            sock.getsockopt(socket.IPPROTO_TCP, getattr(socket, f"TCP_{name}"))
            for name in ("KEEPIDLE", "KEEPINTVL", "KEEPCNT", "USER_TIMEOUT")
        )
        assert sock.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
        assert (idle + count * interval, timeout) == (seconds, seconds * 1000)
        assert (count - 1) * interval >= 3, "a blip of 3 s must leave a probe that is answered"

    on_loopback(scene, **options)


def test_a_system_that_lacks_or_refuses_the_options_still_connects(monkeypatch):
    async def scene(echo):
        assert await echo.port()

    with suppress(AttributeError):
        monkeypatch.delattr(socket, "TCP_USER_TIMEOUT")
    monkeypatch.setattr(socket, "TCP_KEEPCNT", 9999)
    on_loopback(scene)
