"""What the debug address does for each page: status codes, streams, headers, and whom it refuses."""

import asyncio
import io
from collections.abc import AsyncGenerator, AsyncIterator, Mapping
from contextlib import asynccontextmanager

import aiohttp
import pytest

from kruntimes_core.cluster.clock import SystemClock
from kruntimes_core.cluster.observability.endpoints import (
    Endpoints,
    ListenAddress,
    Page,
    PageContent,
    PageError,
)
from kruntimes_core.cluster.observability.http_server import RequestProblems
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.model.messages import InputError


@asynccontextmanager
async def serving(page: Page) -> AsyncIterator[aiohttp.ClientSession]:
    clock, log = SystemClock(), io.StringIO()
    problems = RequestProblems(Log(log, clock), clock)
    endpoints = Endpoints(
        alive=list, ready=list, metrics=lambda _: (b"", ""), problems=problems, debug={"/": page}
    )
    await endpoints.open(None, None, ListenAddress("127.0.0.1", 0, ""))
    try:
        async with (
            asyncio.timeout(20),
            aiohttp.ClientSession(f"http://127.0.0.1:{endpoints.listening['debug'][1]}") as client,
        ):
            yield client
    finally:
        await endpoints.close()
    assert log.getvalue() == ""


async def secret(query: Mapping[str, str]) -> PageContent:
    if "missing" in query:
        raise PageError(404, "no such Run")
    if "bad" in query:
        raise InputError("not a name")
    return "secret", "text/plain"


async def get(path: str, headers: Mapping[str, str]) -> tuple[int, str, str]:
    async with serving(secret) as client, client.get(path, headers=headers) as answer:
        return answer.status, await answer.text(), answer.headers.get("Content-Security-Policy", "")


@pytest.mark.parametrize(
    ("path", "expected"),
    [("/", (200, "secret")), ("/?missing", (404, "no such Run\n")), ("/?bad", (400, "not a name\n"))],
)
def test_a_page_sets_its_status_code_and_always_has_the_content_security_policy(
    path: str, expected: tuple[int, str]
) -> None:
    status, text, policy = asyncio.run(get(path, {}))
    assert (status, text) == expected
    assert {"default-src 'none'", "frame-ancestors 'none'"} <= set(policy.split("; "))
    assert "unsafe" not in policy


@pytest.mark.parametrize(
    ("headers", "allowed"),
    [
        ({"Host": "evil.example"}, False),
        ({"Origin": "https://evil.example"}, False),
        ({"Origin": "null"}, False),
        ({"Origin": "http://127.0.0.1:3000"}, False),
        ({"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Dest": "image"}, False),
        ({"Sec-Fetch-Site": "same-site", "Sec-Fetch-Dest": "iframe"}, False),
        ({"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Dest": "document"}, True),
        ({"Host": "localhost:9", "Origin": "http://localhost:9"}, True),
    ],
    ids=str,
)
def test_cross_site_requests_are_refused_except_for_links(headers: dict[str, str], allowed: bool) -> None:
    status, text, _ = asyncio.run(get("/", headers))
    assert (status, "secret" in text) == (200 if allowed else 403, allowed)


def test_a_stream_is_sent_as_it_comes_and_ends_when_its_reader_leaves() -> None:
    ended = asyncio.Event()

    async def pieces() -> AsyncGenerator[str]:
        try:
            yield "first\n"
            await asyncio.Event().wait()
        finally:
            ended.set()

    async def main() -> None:
        async with serving(lambda _: (pieces(), "text/plain")) as client:
            async with client.get("/") as answer:
                assert await answer.content.readline() == b"first\n"
            await ended.wait()

    asyncio.run(main())
