"""Lets the lists and watches of many namespaces begin a few at a time.

Each watch needs a connection of its own. If hundreds of TLS handshakes or responses are handled together, one
step of the loop takes seconds on a small share of a CPU. A renewal of the Lease needs several steps, so it
would miss its deadline.
"""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, asynccontextmanager

from kruntimes_core.cluster.client.transport import Call, Response, Transport

PERMITS = 16
"""How many requests may begin at a time."""
_CHECK_SECONDS = 0.05
_CHECKS = 20
"""A permit ends after this many checks, which take one second together. They take longer while the loop is
busy, so a process that lacks CPU time does not mistake its own delay for a request that hangs."""


class PacedTransport:
    """A `Transport` on which each request waits for a permit, in the order of arrival.

    A permit ends when the response has arrived or the stream is open. It also ends after about a second,
    while the request goes on, so requests that hang do not keep the others out. A call's time limit begins
    with its permit. Requests that are sent on the wrapped transport itself, such as binds, wait for no
    permit.
    """

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._permits = asyncio.Semaphore(PERMITS)

    async def request(self, call: Call) -> Response:
        """Wait for a permit, send the call once, and return the response. Raises `TransportError`."""
        async with self._permit():
            return await self._transport.request(call)

    async def stream(self, call: Call) -> AsyncGenerator[bytes]:
        """Wait for a permit, and yield the chunks of the response as `Transport.stream` does."""
        async with aclosing(self._transport.stream(call)) as chunks:
            async with self._permit():
                first = await anext(chunks)
            yield first
            async for chunk in chunks:
                yield chunk

    @asynccontextmanager
    async def _permit(self) -> AsyncIterator[None]:
        await self._permits.acquire()
        permit = _Permit(self._permits)
        try:
            yield
        finally:
            permit.end()


class _Permit:
    """A permit that has begun. It is given back once: by `end`, or after the last check."""

    def __init__(self, permits: asyncio.Semaphore) -> None:
        self._permits = permits
        self._timer: asyncio.TimerHandle | None = None
        self._check(_CHECKS)

    def end(self) -> None:
        """Give the permit back, unless that has happened already."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
            self._permits.release()

    def _check(self, left: int) -> None:
        if left:
            self._timer = asyncio.get_running_loop().call_later(_CHECK_SECONDS, self._check, left - 1)
        else:
            self.end()
