"""Retries for callers that read once. The scheduler's reflectors and dispatcher have their own."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from contextlib import aclosing

from kruntimes_core.cluster.client.errors import status_of
from kruntimes_core.cluster.client.transport import Call, Response, StreamRefusedError, Transport
from kruntimes_core.cluster.clock import Clock

_RETRIES = 10
_LONGEST_SECONDS = 30.0


class RetryingTransport:
    """A `Transport` that repeats a request that got 429 or 5xx with a Retry-After, as client-go does."""

    def __init__(self, transport: Transport, clock: Clock) -> None:
        self._transport = transport
        self._clock = clock

    async def request(self, call: Call) -> Response:
        """Send the call, repeat it up to 10 times if the server asks, and return the last response."""
        retries = 0
        while True:
            response = await self._transport.request(call)
            if not await self._wait_for_retry(response, retries):
                return response
            retries += 1

    async def stream(self, call: Call) -> AsyncGenerator[bytes, None]:
        """Yield the chunks of a response. A refused request is repeated as in `request`."""
        for retries in range(_RETRIES + 1):
            try:
                async with aclosing(self._transport.stream(call)) as chunks:
                    async for chunk in chunks:
                        yield chunk
                return
            except StreamRefusedError as error:
                if not await self._wait_for_retry(error.response, retries):
                    raise

    async def close(self) -> None:
        """Close the wrapped transport."""
        await self._transport.close()

    async def _wait_for_retry(self, response: Response, retries: int) -> bool:
        """Sleep and return True if the server asks for a retry within our limits. Otherwise return False."""
        if retries >= _RETRIES or (response.status != 429 and response.status < 500):
            return False
        seconds = status_of(response, self._clock.now().wall).retry_after
        if seconds is None or seconds > _LONGEST_SECONDS:
            return False
        await asyncio.sleep(seconds)
        return True
