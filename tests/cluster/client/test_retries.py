"""Commands wait as long as a busy API server asks them to, and repeat a read whose connection was lost."""

import asyncio
from dataclasses import replace

import pytest
from virtual.time import VirtualClock, run_virtual

from kruntimes_core.cluster.client.retries import RetryingTransport
from kruntimes_core.cluster.client.transport import (
    Call,
    ConnectionLostError,
    MaybeSentError,
    Response,
    StreamRefusedError,
)

CALL = Call(method="GET", path="/", timeout_seconds=1)


class Busy:
    def __init__(self, answers):
        self.answers = iter(answers)

    async def request(self, call):
        answer = next(self.answers, Response(200))
        if isinstance(answer, Exception):
            raise answer
        return answer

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
        (429, "32", 2, (200, 64)),
        (429, "33", 1, (429, 0)),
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


LOST = ConnectionLostError("reset")


@pytest.mark.parametrize(
    ("method", "answers", "wanted"),
    [
        ("GET", [LOST] * 10, (200, 10)),
        ("GET", [LOST] * 11, ("reset", 10)),
        ("GET", [Response(429, headers={"retry-after": "2"})] * 10 + [LOST], ("reset", 20)),
        ("GET", [MaybeSentError("timed out")], ("timed out", 0)),
        ("PATCH", [LOST], ("reset", 0)),
    ],
)
def test_only_a_read_is_repeated_after_a_lost_connection(method, answers, wanted):
    async def main():
        loop = asyncio.get_running_loop()
        began = loop.time()
        transport = RetryingTransport(Busy(answers), VirtualClock(), repeats_lost_reads=True)
        try:
            result = (await transport.request(replace(CALL, method=method))).status
        except MaybeSentError as error:
            result = str(error)
        return result, round(loop.time() - began)

    assert run_virtual(main()) == wanted
