"""Retries for callers that read once. The scheduler's reflectors and dispatcher have their own."""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import aclosing

from kruntimes_core.cluster.client.errors import status_of
from kruntimes_core.cluster.client.transport import (
    Call,
    ConnectionLostError,
    Response,
    StreamRefusedError,
    Transport,
)
from kruntimes_core.cluster.clock import Clock

_RETRIES = 10
_LONGEST_SECONDS = 32.0
"""The longest Retry-After that an overloaded API server sends."""
_SECONDS_AFTER_LOSS = 1.0


class RetryingTransport:
    """A `Transport` that repeats a request up to 10 times, as client-go does.

    It repeats any request that got 429 or 5xx with a Retry-After.
    """

    def __init__(self, transport: Transport, clock: Clock, *, repeats_lost_reads: bool = False) -> None:
        """Wrap a transport.

        repeats_lost_reads: whether to repeat a read whose connection was lost, too. The caller then does not
        notice a short outage of the API server.
        """
        self._transport = transport
        self._repeats_lost_reads = repeats_lost_reads
        self._clock = clock

    async def request(self, call: Call) -> Response:
        """Send the call, repeat it if necessary, and return the last response."""
        retries = 0
        while True:
            try:
                response = await self._transport.request(call)
            except ConnectionLostError:
                # The server may have applied a write, so only the caller can decide to send it again.
                if call.method != "GET" or not self._repeats_lost_reads or retries >= _RETRIES:
                    raise
                await asyncio.sleep(_SECONDS_AFTER_LOSS)
            else:
                if not await self._wait_for_retry(response, retries):
                    return response
            retries += 1

    async def stream(self, call: Call) -> AsyncGenerator[bytes]:
        """Yield the chunks of a response. Only a request that was refused with a Retry-After is repeated."""
        for retries in range(_RETRIES + 1):
            try:
                async with aclosing(self._transport.stream(call)) as chunks:
                    async for chunk in chunks:
                        yield chunk
                return
            except StreamRefusedError as error:
                if not await self._wait_for_retry(error.response, retries):
                    raise

    async def _wait_for_retry(self, response: Response, retries: int) -> bool:
        """Sleep and return True if the server asks for a retry within our limits. Otherwise return False."""
        if retries >= _RETRIES or (response.status != 429 and response.status < 500):
            return False
        seconds = status_of(response, self._clock.now().wall).retry_after
        if seconds is None or seconds > _LONGEST_SECONDS:
            return False
        await asyncio.sleep(seconds)
        return True
