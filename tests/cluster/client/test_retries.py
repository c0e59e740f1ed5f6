"""Commands wait as long as a busy API server asks them to."""

from __future__ import annotations

import asyncio

import pytest
from virtual.time import VirtualClock, run_virtual

from kruntimes_core.cluster.client.retries import RetryingTransport
from kruntimes_core.cluster.client.transport import Call, Response, StreamRefusedError

CALL = Call(method="GET", path="/", timeout_seconds=1)


class Busy:
    def __init__(self, answers):
        self.answers = iter(answers)

    async def request(self, call):
        return next(self.answers, Response(200))

    async def stream(self, call):
        if (answer := await self.request(call)).status != 200:
            raise StreamRefusedError(answer)
        yield b""


async def requested(transport):
    return (await transport.request(CALL)).status


async def streamed(transport):
    try:
        assert [chunk async for chunk in transport.stream(CALL)] == [b""]
    except StreamRefusedError as error:
        return error.response.status
    return 200


@pytest.mark.parametrize("send", [requested, streamed])
@pytest.mark.parametrize(
    ("status", "after", "times", "wanted"),
    [
        (429, "1", 1, (200, 1)),
        (503, "2", 10, (200, 20)),
        (429, "1", 11, (429, 10)),
        (429, "3600", 1, (429, 0)),
        (500, "", 1, (500, 0)),
        (403, "1", 1, (403, 0)),
    ],
)
def test_a_retry_after_is_followed(send, status, after, times, wanted):
    async def main():
        loop = asyncio.get_running_loop()
        began = loop.time()
        server = Busy([Response(status, headers={"retry-after": after})] * times)
        return await send(RetryingTransport(server, VirtualClock())), round(loop.time() - began)

    assert run_virtual(main()) == wanted
