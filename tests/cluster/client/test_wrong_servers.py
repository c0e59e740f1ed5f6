"""The error messages for an address that is not an API server, and for certificates that are not valid."""

import asyncio
import ssl
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime

import pytest
import trustme

from kruntimes_core.cluster.client.connection import Connection
from kruntimes_core.cluster.client.http import HttpTransport
from kruntimes_core.cluster.client.transport import Call, NotSentError, TransportError
from tests.cluster.client.credentials import Token, trusting

Talk = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]
LONG_AGO, LATER = datetime(2020, 1, 1, tzinfo=UTC), datetime(2021, 1, 1, tzinfo=UTC)


async def greets(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Respond with an SSH banner instead of HTTP."""
    writer.write(b"SSH-2.0-OpenSSH_9.6\r\n\r\n")
    await writer.drain()
    writer.close()


def why_not(
    talk: Talk = greets,
    *,
    scheme: str = "http",
    host: str = "127.0.0.1",
    certificate: trustme.LeafCert | None = None,
    trusted: ssl.SSLContext | None = None,
    credentials: Token | None = None,
    proxied: bool = False,
) -> TransportError:
    """How a request fails that is made to `talk`, served with this certificate, or without TLS.

    proxied: `talk` is the proxy on the way to a server with TLS.
    """
    context = None
    if certificate is not None:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        certificate.configure_cert(context)

    async def main() -> None:
        server = await asyncio.start_server(talk, "127.0.0.1", 0, ssl=context)
        async with server:
            port = server.sockets[0].getsockname()[1]
            here = f"{scheme}://{host}:{port}"
            connection = Connection(
                server="https://api.example" if proxied else here,
                credentials=credentials or Token("secret"),
                tls=trusted,
                proxy=here if proxied else None,
            )
            async with HttpTransport(connection, user_agent="test/1", connections=1) as transport:
                await transport.request(Call(method="GET", path="/version", timeout_seconds=20))

    with pytest.raises(TransportError) as raised:
        asyncio.run(main())
    assert "\n" not in str(raised.value)
    return raised.value


def test_the_error_for_an_untrusted_certificate_says_what_to_fix() -> None:
    authority, other = trustme.CA(), trustme.CA()
    here = authority.issue_cert("127.0.0.1")
    old = authority.issue_cert("127.0.0.1", not_before=LONG_AGO, not_after=LATER)
    ours = trusting(authority)
    stranger = why_not(scheme="https", certificate=here, trusted=trusting(other))
    assert str(stranger).endswith(": name the right certificate authority")
    expired = why_not(scheme="https", certificate=old, trusted=ours)
    assert "certificate has expired: renew it, or set the clock" in str(expired)
    elsewhere = why_not(scheme="https", host="localhost", certificate=here, trusted=ours)
    assert "'localhost': name the server as its certificate does, or set tls-server-name" in str(elsewhere)
    assert stranger.lasting
    assert expired.lasting
    assert elsewhere.lasting


def test_the_error_for_a_server_without_tls_suggests_plain_http() -> None:
    failure = why_not(scheme="https", trusted=trusting(trustme.CA()))
    assert str(failure).startswith("the TLS handshake failed (")
    assert "if it serves plain HTTP, use http://" in str(failure)


def test_a_server_that_does_not_speak_http_is_reported() -> None:
    assert str(why_not()) == "it does not speak HTTP: name the right port"


async def turns_away(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Respond as a proxy that requires authentication."""
    await reader.readuntil(b"\r\n\r\n")
    writer.write(b"HTTP/1.1 407 Proxy Authentication Required\r\ncontent-length: 0\r\n\r\n")
    await writer.drain()
    writer.close()


def test_a_refusal_by_the_proxy_is_attributed_to_the_proxy() -> None:
    failure = why_not(turns_away, proxied=True)
    assert str(failure) == "its proxy refused with 407: name the server in NO_PROXY, or log in there"


def test_an_unreachable_proxy_is_reported_with_its_address(unused_port: int) -> None:
    connection = Connection(
        server="https://api.example", credentials=Token("x"), proxy=f"http://127.0.0.1:{unused_port}"
    )

    async def main() -> None:
        async with HttpTransport(connection, user_agent="test/1", connections=1) as transport:
            await transport.request(Call(method="GET", path="/version", timeout_seconds=20))

    with pytest.raises(TransportError, match=f"no connection to its proxy 127.0.0.1:{unused_port}: "):
        asyncio.run(main())


@pytest.mark.parametrize("token", ["one\ntwo", "one\rtwo", "one\x00two"])
def test_a_token_that_would_break_the_request_is_never_sent(token: str) -> None:
    failure = why_not(credentials=Token(token))
    assert isinstance(failure, NotSentError)
    assert failure.lasting
    assert "the token contains a line break: write it again without one" in str(failure)
    assert token not in str(failure)
