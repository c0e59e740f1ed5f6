"""A server that stops while it serves a request raises no false alarm."""

import asyncio
import io
import time

import pytest
from aiohttp import web

from kruntimes_core.cluster.clock import SystemClock
from kruntimes_core.cluster.observability.http_server import BoundedServer, RequestProblems, listen
from kruntimes_core.cluster.observability.log import Log


@pytest.mark.heavy
def test_a_response_that_ends_with_the_grace_period_is_no_failure() -> None:
    lines, clock, asked = io.StringIO(), SystemClock(), asyncio.Event()

    async def answer(_: web.BaseRequest) -> web.Response:
        asked.set()
        # The blocked loop finds the end of this response and that of the grace period due together.
        asyncio.get_running_loop().call_later(0.2, time.sleep, 1.0)
        await asyncio.sleep(0.9)
        return web.Response()

    async def main() -> None:
        server = BoundedServer(answer, RequestProblems(Log(lines, clock), clock))
        runner = await listen(server, "127.0.0.1", 0)
        _, writer = await asyncio.open_connection(*runner.addresses[0])
        writer.write(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")
        await asked.wait()
        await runner.cleanup()
        writer.close()
        await writer.wait_closed()

    asyncio.run(main())
    assert lines.getvalue() == ""
