"""The HTTP transport on real sockets.

Its errors say whether a request may have been sent. It sends no write once its gate, a callback that says
whether writing is still allowed, returns false.
"""

import asyncio
import gc
import socket
import struct
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from types import FrameType
from typing import Any

import pytest
from aiohttp import ClientTimeout, web

from kruntimes_core.cluster.client import http
from kruntimes_core.cluster.client.connection import Connection
from kruntimes_core.cluster.client.http import HttpTransport
from kruntimes_core.cluster.client.transport import (
    Call,
    ConnectionLostError,
    Gate,
    MaybeSentError,
    NotSentError,
    Response,
    ResponseTooLongError,
    StreamRefusedError,
    TransportError,
)

Handler = Callable[[Any], Awaitable[web.StreamResponse]]


class Token:
    """Credentials that count their renewals."""

    def __init__(self) -> None:
        self.renewals = 0

    async def authorization(self) -> str | None:
        return f"Bearer {self.renewals}"

    async def renew(self) -> None:
        self.renewals += 1


@asynccontextmanager
async def served(handler: Handler, cancelled: bool = False) -> AsyncIterator[str]:
    """A server on a free port; gives its URL. cancelled: a handler ends with its connection."""
    runner = web.ServerRunner(web.Server(handler, handler_cancellation=cancelled), shutdown_timeout=0.1)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0).start()
    try:
        yield "http://{}:{}".format(*runner.addresses[0])
    finally:
        await runner.cleanup()


@asynccontextmanager
async def connected(server: str, gate: Gate | None = None) -> AsyncIterator[HttpTransport]:
    connection = Connection(server=server, credentials=Token())
    async with HttpTransport(connection, user_agent="test/1", connections=4, gate=gate) as transport:
        yield transport


def call(method: str = "GET", body: bytes | None = None, seconds: float = 10, **headers: str) -> Call:
    return Call(
        method=method,
        path="/apis/x",
        query=(("a", "1 2"), ("labelSelector", "x in (y)")),
        headers={name.replace("_", "-"): value for name, value in headers.items()},
        body=body,
        timeout_seconds=seconds,
    )


def answered(handler: Handler, asked: Call, gate: Gate | None = None) -> Response:
    async def main() -> Response:
        async with served(handler) as server, connected(server, gate) as transport:
            return await transport.request(asked)

    return asyncio.run(main())


def failed(handler: Handler, asked: Call, gate: Gate | None = None) -> TransportError:
    with pytest.raises(TransportError) as raised:
        answered(handler, asked, gate)
    return raised.value


def test_a_response_over_the_size_limit_is_not_read_to_its_end() -> None:
    async def endless(request: Any) -> web.StreamResponse:
        response = web.StreamResponse()
        await response.prepare(request)
        await response.write(b"x" * 1_001)
        await asyncio.sleep(60)
        return response

    async def fitting(request: Any) -> web.Response:
        return web.Response(body=b"x" * 1_000)

    bounded = replace(call(), most_bytes=1_000)
    assert isinstance(failed(endless, bounded), ResponseTooLongError)
    assert answered(fitting, bounded).body == b"x" * 1_000


def test_a_call_arrives_as_it_was_made() -> None:
    seen: list[tuple[object, ...]] = []

    async def handler(request: web.Request) -> web.Response:
        body = await request.read()
        wanted = ("Authorization", "User-Agent", "Content-Type", "Accept-Encoding")
        seen.append((request.method, request.path, dict(request.query), body))
        seen.append(tuple(request.headers.get(name) for name in wanted))
        return web.Response(status=409, body=b"no", headers={"Retry-After": "3"})

    asked = call("PATCH", b"{}", content_type="application/merge-patch+json")
    response = answered(handler, asked)
    assert (response.status, response.body, response.headers["retry-after"]) == (409, b"no", "3")
    assert seen[0] == ("PATCH", "/apis/x", {"a": "1 2", "labelSelector": "x in (y)"}, b"{}")
    assert seen[1] == ("Bearer 0", "test/1", "application/merge-patch+json", "identity")


@pytest.mark.parametrize("scheme", ["http", "https"])
@pytest.mark.parametrize("reset", [True, False], ids=["reset", "closed"])
def test_a_connection_that_ends_before_the_response_is_reported_as_lost(scheme: str, reset: bool) -> None:
    async def hang_up(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read(2**16)
        if reset:
            no_lingering = struct.pack("ii", 1, 0)
            writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, no_lingering)
        writer.close()

    async def main() -> None:
        async with await asyncio.start_server(hang_up, "127.0.0.1") as server:
            port = server.sockets[0].getsockname()[1]
            async with connected(f"{scheme}://127.0.0.1:{port}") as transport:
                await transport.request(call())

    with pytest.raises(ConnectionLostError):
        asyncio.run(main())


def test_no_redirect_is_followed() -> None:
    async def handler(request: web.Request) -> web.Response:
        raise web.HTTPFound("http://elsewhere.invalid/")

    assert answered(handler, call()).status == 302


def test_refused_credentials_are_renewed_for_the_next_call() -> None:
    async def handler(request: web.Request) -> web.Response:
        return web.Response(status=401 if request.headers["Authorization"] == "Bearer 0" else 200)

    async def main() -> list[int]:
        async with served(handler) as server, connected(server) as transport:
            return [(await transport.request(call())).status for _ in range(2)]

    assert asyncio.run(main()) == [401, 200]


def test_a_closed_gate_blocks_writes_but_not_reads() -> None:
    bodies: list[bytes] = []

    async def handler(request: web.Request) -> web.Response:
        bodies.append(await request.read())
        return web.Response()

    error = failed(handler, call("PATCH", b"{}"), gate=lambda: False)
    assert isinstance(error, NotSentError)
    assert bodies == []
    assert answered(handler, call("GET"), gate=lambda: False).status == 200


def test_the_gate_is_checked_for_each_write() -> None:
    bodies: list[bytes] = []
    allowed = [True, False]

    async def handler(request: web.Request) -> web.Response:
        bodies.append(await request.read())
        return web.Response()

    async def main() -> None:
        async with served(handler) as server, connected(server, lambda: allowed.pop(0)) as transport:
            await transport.request(call("PATCH", b"first"))
            with pytest.raises(NotSentError):
                await transport.request(call("PATCH", b"second"))

    asyncio.run(main())
    assert bodies == [b"first"]


@pytest.mark.parametrize("closed", ["of the transport", "of the call"])
def test_a_call_may_have_a_gate_of_its_own(closed: str) -> None:
    bodies: list[bytes] = []

    async def handler(request: web.Request) -> web.Response:
        bodies.append(await request.read())
        return web.Response()

    asked = replace(call("PUT", b"{}"), gate=lambda: closed != "of the call")
    error = failed(handler, asked, gate=lambda: closed != "of the transport")
    assert isinstance(error, NotSentError)
    assert answered(handler, replace(asked, gate=lambda: True)).status == 200
    assert bodies == [b"{}"]


def test_a_write_that_is_cancelled_closes_its_connection() -> None:
    """Closing drops the unsent bytes, and lets the server cancel its work on the request."""

    async def main() -> None:
        arrived, gone = asyncio.Event(), asyncio.Event()

        async def handler(request: web.Request) -> web.Response:
            await request.read()
            arrived.set()
            try:
                await asyncio.get_running_loop().create_future()
            finally:
                gone.set()
            return web.Response()

        async with served(handler, cancelled=True) as server, connected(server) as transport:
            writing = asyncio.create_task(transport.request(call("PATCH", b"{}")))
            await arrived.wait()
            writing.cancel()
            await asyncio.wait_for(gone.wait(), 5)
            assert writing.cancelled()

    asyncio.run(main())


async def _hangs_up(request: web.Request) -> web.Response:
    await request.read()
    assert request.transport is not None
    request.transport.close()
    return web.Response()


async def _says_nothing(request: web.Request) -> web.Response:
    await asyncio.get_running_loop().create_future()
    return web.Response()


@pytest.mark.parametrize(("handler", "seconds"), [(_hangs_up, 10.0), (_says_nothing, 0.1)])
def test_a_write_without_a_response_may_have_been_applied(handler: Handler, seconds: float) -> None:
    assert isinstance(failed(handler, call("PATCH", b"{}", seconds)), MaybeSentError)


def test_the_transport_never_retries_a_patch() -> None:
    seen: list[str] = []

    async def handler(request: web.Request) -> web.Response:
        seen.append(request.method)
        return await _hangs_up(request) if len(seen) == 2 else web.Response()

    async def main() -> None:
        async with served(handler) as server, connected(server) as transport:
            await transport.request(call("PATCH", b"{}"))
            with pytest.raises(MaybeSentError):
                await transport.request(call("PATCH", b"{}"))

    asyncio.run(main())
    assert seen == ["PATCH", "PATCH"]


def test_a_refused_connection_is_reported_as_not_sent() -> None:
    async def main() -> None:
        async with served(_hangs_up) as server:
            pass
        async with connected(server) as transport:
            await transport.request(call("PATCH", b"{}"))

    with pytest.raises(NotSentError, match="no connection"):
        asyncio.run(main())


# Streams


async def _events(request: web.Request) -> web.StreamResponse:
    stream = web.StreamResponse()
    await stream.prepare(request)
    for event in (b"one\n", b"two\n"):
        await stream.write(event)
    return stream


def streamed(handler: Handler, seconds: float = 10) -> list[bytes]:
    async def main() -> list[bytes]:
        async with served(handler) as server, connected(server) as transport:
            return [chunk async for chunk in transport.stream(call(seconds=seconds))]

    return asyncio.run(main())


def test_a_stream_yields_an_empty_chunk_when_it_opens() -> None:
    chunks = streamed(_events)
    assert chunks[0] == b""
    assert b"".join(chunks) == b"one\ntwo\n"


def test_the_error_of_a_refused_stream_has_the_whole_response() -> None:
    async def handler(request: web.Request) -> web.Response:
        return web.Response(status=410, body=b"gone", headers={"Retry-After": "1"})

    with pytest.raises(StreamRefusedError) as refused:
        streamed(handler)
    answer = refused.value.response
    assert (answer.status, answer.body, answer.headers["retry-after"]) == (410, b"gone", "1")


def test_a_silent_stream_times_out() -> None:
    async def handler(request: web.Request) -> web.StreamResponse:
        stream = web.StreamResponse()
        await stream.prepare(request)
        await asyncio.get_running_loop().create_future()
        return stream

    with pytest.raises(TransportError, match=r"no response within 0\.2 s"):
        streamed(handler, 0.2)


@pytest.mark.parametrize("streaming", [False, True], ids=["request", "stream"])
def test_a_call_that_is_cancelled_as_it_times_out_stays_cancelled(
    streaming: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main() -> None:
        loop, arrived = asyncio.get_running_loop(), asyncio.Event()

        async def handler(request: web.Request) -> web.Response:
            arrived.set()
            return await _says_nothing(request)

        async def read(transport: HttpTransport) -> object:
            if streaming:
                return [chunk async for chunk in transport.stream(call(seconds=100))]
            return await transport.request(call(seconds=100))

        async with served(handler, cancelled=True) as server, connected(server) as transport:
            reading = asyncio.create_task(read(transport))
            await arrived.wait()
            # After this jump of the clock, the limit and the cancellation are due in the same step.
            loop.call_later(150, reading.cancel)
            time = loop.time
            monkeypatch.setattr(loop, "time", lambda: time() + 200)
            with pytest.raises(asyncio.CancelledError):
                await reading

    asyncio.run(main())


def test_refused_credentials_are_renewed_for_the_next_stream() -> None:
    async def handler(request: web.Request) -> web.Response:
        return web.Response(status=401 if request.headers["Authorization"] == "Bearer 0" else 200)

    async def main() -> list[bytes]:
        async with served(handler) as server, connected(server) as transport:
            with pytest.raises(StreamRefusedError):
                await anext(transport.stream(call()))
            return [chunk async for chunk in transport.stream(call())]

    assert asyncio.run(main()) == [b""]


def test_a_connection_that_times_out_is_reported_with_its_own_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(http, "_TIMEOUT", ClientTimeout(total=None, sock_connect=0.05))

    async def main() -> None:
        # The kernel accepts the connection, but nobody answers the TLS handshake.
        with socket.create_server(("127.0.0.1", 0)) as silent:
            async with connected(f"https://127.0.0.1:{silent.getsockname()[1]}") as transport:
                await transport.request(call(seconds=60))

    with pytest.raises(TransportError, match=r"^no connection within 0\.05 s$"):
        asyncio.run(main())


def test_a_broken_stream_raises_an_error() -> None:
    with pytest.raises(TransportError):
        streamed(_breaks)


async def _breaks(request: web.Request) -> web.StreamResponse:
    stream = web.StreamResponse()
    await stream.prepare(request)
    await stream.write(b"one\n")
    assert request.transport is not None
    request.transport.abort()
    return stream


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("handler", "seconds"),
    [(_breaks, 10.0), (_hangs_up, 10.0), (_says_nothing, 0.05)],
    ids=["breaks in the middle", "has no response", "falls silent"],
)
def test_a_failed_call_leaves_no_frame_or_exception_in_a_reference_cycle(
    handler: Handler, seconds: float
) -> None:
    """Frozen objects are freed only if they are in no reference cycle (see `garbage_collection`)."""

    async def main() -> list[object]:
        async with served(handler) as server, connected(server) as transport:
            await _fail(transport, call(seconds=seconds))
            gc.collect()
            gc.disable()
            gc.set_debug(gc.DEBUG_SAVEALL)
            await _fail(transport, call(seconds=seconds))
            gc.collect()
            return [one for one in gc.garbage if isinstance(one, FrameType | BaseException)]

    try:
        assert asyncio.run(main()) == []
    finally:
        gc.set_debug(0)
        gc.garbage.clear()
        gc.enable()


async def _fail(transport: HttpTransport, asked: Call) -> None:
    with suppress(TransportError):
        async for _ in transport.stream(asked):
            pass
    with suppress(TransportError):
        await transport.request(asked)
