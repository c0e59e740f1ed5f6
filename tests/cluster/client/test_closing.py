"""A closed transport leaves no TLS socket open, even if the server never confirms a shutdown."""

import asyncio
import ssl
from contextlib import asynccontextmanager, suppress
from dataclasses import replace

import pytest
import trustme

from kruntimes_core.cluster.client.connection import Connection
from kruntimes_core.cluster.client.http import HttpTransport
from kruntimes_core.cluster.client.transport import Call, ResponseTooLongError, TransportError
from tests.cluster.client.credentials import Token, trusting

CALL = Call(method="GET", path="/apis/x", timeout_seconds=20)
UNFINISHED = b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n3\r\none\r\n"
LAST = b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 0\r\n\r\n"


@asynccontextmanager
async def tls_server(respond):
    authority, context = trustme.CA(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("127.0.0.1").configure_cert(context)
    async with await asyncio.start_server(respond, "127.0.0.1", ssl=context) as server:
        address = "https://{}:{}".format(*server.sockets[0].getsockname())
        yield Connection(server=address, credentials=Token("x"), tls=trusting(authority))


async def cancel_when(event, work):
    task = asyncio.create_task(work)
    await event.wait()
    task.cancel()
    with suppress(asyncio.CancelledError):
        await task


async def cancel_a_watch(transport, received):
    opened = asyncio.Event()

    async def watch():
        async for _ in transport.stream(CALL):
            opened.set()

    await cancel_when(opened, watch())


async def cancel_a_request(transport, received):
    await cancel_when(received, transport.request(CALL))


async def read_too_much(transport, received):
    with pytest.raises(ResponseTooLongError):
        await transport.request(replace(CALL, most_bytes=1))


async def read_all(transport, received):
    assert (await transport.request(CALL)).status == 200


@pytest.mark.parametrize(
    ("use", "response"),
    [(cancel_a_watch, UNFINISHED), (cancel_a_request, b""), (read_too_much, UNFINISHED), (read_all, LAST)],
    ids=["cancelled watch", "cancelled request", "response too long", "connection: close"],
)
def test_no_socket_outlives_the_transport(use, response, monkeypatch):
    async def main():
        loop, received, sockets, accepted = asyncio.get_running_loop(), asyncio.Event(), [], []
        connect = loop.sock_connect

        def note_and_connect(socket, address):
            sockets.append(socket)
            return connect(socket, address)

        async def respond_and_stop_reading(reader, writer):
            accepted.append(writer)
            await reader.readuntil(b"\r\n\r\n")
            writer.transport.pause_reading()
            writer.write(response)
            received.set()

        monkeypatch.setattr(loop, "sock_connect", note_and_connect)
        async with tls_server(respond_and_stop_reading) as connection:
            try:
                async with HttpTransport(connection, user_agent="test/1", connections=1) as transport:
                    await use(transport, received)
                return [socket.fileno() for socket in sockets]
            finally:
                for writer in accepted:
                    writer.transport.abort()

    assert asyncio.run(main()) == [-1]


def test_closing_does_not_hide_the_error_for_a_response_that_is_not_http():
    """Aiohttp closes such a connection twice, after which the Python of Debian 12 fails to abort it."""

    async def main():
        closed = asyncio.Event()

        async def respond(reader, writer):
            await reader.readuntil(b"\r\n\r\n")
            writer.write(b"220 another protocol\r\n\r\n")
            await reader.read()
            writer.close()
            await writer.wait_closed()
            closed.set()

        async with tls_server(respond) as connection:
            with pytest.raises(TransportError):
                async with HttpTransport(connection, user_agent="test/1", connections=1) as transport:
                    await transport.request(CALL)
            await closed.wait()

    asyncio.run(main())
