"""The transport that sends requests with aiohttp. No other module sends with it.

It does not use the official client's session, which costs three times as much for each request (`trust_env`)
and cannot check the renew deadline in the step that hands a write's bytes to the socket.
"""

import asyncio
import errno
import os
from collections.abc import AsyncGenerator, Awaitable, Callable
from dataclasses import replace
from functools import lru_cache, partial
from typing import Any, Self
from urllib.parse import quote, urlencode

import aiohttp
from aiohttp.abc import AbstractStreamWriter

from kruntimes_core.cluster.client.connection import Connection
from kruntimes_core.cluster.client.connection_pool import (
    COMMAND_SILENCE_SECONDS,
    ConnectionPool,
    UnverifiedConnectionError,
)
from kruntimes_core.cluster.client.tls import RotatingTls
from kruntimes_core.cluster.client.tls_context import was_made_here
from kruntimes_core.cluster.client.transport import (
    Call,
    ConnectionLostError,
    Gate,
    MaybeSentError,
    NotSentError,
    Query,
    Response,
    ResponseTooLongError,
    StreamRefusedError,
    TransportError,
)
from kruntimes_core.cluster.clock import loop_time

_TIMEOUT = aiohttp.ClientTimeout(total=None, sock_connect=10.0)
"""`asyncio.timeout` limits each call. aiohttp's `total` turns a cancellation that arrives in the same step of
the loop into a `TimeoutError`, and the cancelled task would then try again."""
_FEW_STREAMS = 16
"""While no more streams are open, each closes its connection at its end. A balancer then chooses again, so
the next watch can leave a server that has lost its etcd. For hundreds of watches, the TLS handshakes would
cost too much."""
_READ_BUFFER = 2**20
_HEADERS = {
    "accept": "application/json",
    # Between machines of one cluster compressing costs both sides more than sending.
    "accept-encoding": "identity",
}


class GateClosedError(Exception):
    """The gate forbids the write; not a byte of it was sent."""


class _Body(aiohttp.BytesPayload):
    """A body that checks the gates in the step that hands it to the socket, and records that step."""

    def __init__(self, value: bytes, content_type: str, *gates: Gate | None) -> None:
        super().__init__(value, content_type=content_type)
        self._gates = [gate for gate in gates if gate is not None]
        self.handed_over = False

    async def write_with_length(self, writer: AbstractStreamWriter, content_length: int | None) -> None:
        """Check the gates and write, with no await between: aiohttp sends headers and body together here."""
        if not all(gate() for gate in self._gates):
            raise GateClosedError
        self.handed_over = True
        await super().write_with_length(writer, content_length)


class HttpTransport:
    """One session with the server of a `Connection`. Create and close it in the loop that uses it."""

    def __init__(
        self,
        connection: Connection,
        *,
        user_agent: str,
        connections: int,
        gate: Gate | None = None,
        silence_seconds: int = COMMAND_SILENCE_SECONDS,
    ) -> None:
        """Create the session.

        connections: the most that are open at a time, watches included.
        gate: called before each body is sent.
        silence_seconds: see `ConnectionPool`.
        """
        self._connection = connection
        self._gate = gate
        self._request_options: dict[str, Any] = {
            "proxy": connection.proxy,
            "server_hostname": connection.server_name if connection.tls is not None else None,
            "allow_redirects": False,
        }
        self._streams = 0
        self._pool = ConnectionPool(silence_seconds, self._is_our_context, limit=connections)
        self._session = aiohttp.ClientSession(
            connector=self._pool,
            headers=[*_HEADERS.items(), ("user-agent", user_agent), *connection.impersonation],
            trust_env=False,
            cookie_jar=aiohttp.DummyCookieJar(),
            read_bufsize=_READ_BUFFER,
            raise_for_status=False,
            timeout=_TIMEOUT,
        )

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        """Close all connections, without waiting for the server."""
        await self._session.close()

    async def request(self, call: Call) -> Response:
        """Send the call once and return the response, whatever its status. Raises `TransportError`."""
        headers = dict(call.headers)
        body = self._body(call, headers)
        earlier_uses = self._pool.uses
        try:
            await self._authorize(headers)
            async with asyncio.timeout(call.timeout_seconds):
                response = await _read(await self._open(call, headers, body), call.most_bytes)
            response = await self._renew_if_refused(response)
        except (aiohttp.ClientError, TimeoutError, OSError) as error:
            self._pool.distrust(earlier_uses)
            sent = body is None or body.handed_over
            raise _transport_error(_without_frames(error), call, sent=sent) from error
        return response

    async def stream(self, call: Call) -> AsyncGenerator[bytes]:
        """Yield the chunks of a response as they arrive. `Transport.stream` describes the errors."""
        headers = dict(call.headers)
        self._streams += 1
        if self._streams <= _FEW_STREAMS:
            headers["connection"] = "close"
        try:
            await self._authorize(headers)
            deadline = loop_time() + call.timeout_seconds
            async with asyncio.timeout_at(deadline):
                response = await self._open(call, headers)
                refusal = await _read(response) if response.status != 200 else None
            if refusal is not None:
                raise StreamRefusedError(await self._renew_if_refused(refusal))
            try:
                yield b""
                while chunk := await _next_chunk(response, deadline):
                    yield chunk
            finally:
                response.close()
        except (aiohttp.ClientError, TimeoutError, OSError) as error:
            self._pool.distrust(self._pool.uses)
            raise _transport_error(_without_frames(error), call, sent=True) from error
        finally:
            self._streams -= 1

    def _is_our_context(self, context: object) -> bool:
        return context is self._connection.tls or was_made_here(context)

    async def _authorize(self, headers: dict[str, str]) -> None:
        """Add the credentials to the headers. A login may wait for a person, so no call's limit covers it."""
        authorization = await self._connection.credentials.authorization()
        if authorization is not None:
            if not authorization.isprintable():
                raise NotSentError(
                    "the token contains a line break: write it again without one", lasting=True
                )
            headers["authorization"] = authorization

    async def _renew_if_refused(self, response: Response) -> Response:
        """Return the response. If it is a 401, renew the credentials, and add advice in case that fails."""
        if response.status != 401:
            return response
        await self._connection.credentials.renew()
        return replace(response, advice=self._connection.advice_for_401)

    async def _open(
        self, call: Call, headers: dict[str, str], body: _Body | None = None
    ) -> aiohttp.ClientResponse:
        """Send a call with these headers, and return the response before its body is read."""
        send = partial(
            self._session.request,
            call.method,
            f"{self._connection.server}{quote(call.path)}{_query_text(call.query)}",
            headers=headers,
            data=body,
            **self._request_options,
        )
        tls = self._connection.rotating_tls
        if tls:
            return await _send_trusting(tls, send)
        return await send(ssl=self._connection.tls or True)

    def _body(self, call: Call, headers: dict[str, str]) -> _Body | None:
        if call.body is None:
            return None
        return _Body(call.body, headers.pop("content-type", "application/json"), self._gate, call.gate)


async def _send_trusting(
    tls: RotatingTls, send: Callable[..., Awaitable[aiohttp.ClientResponse]]
) -> aiohttp.ClientResponse:
    """Send with the first context that trusts the server. A failed handshake sends none of the request."""
    # aiohttp pools connections by their context, so none with a replaced certificate is used again.
    current = tls.current()
    try:
        return await send(ssl=current)
    except aiohttp.ClientConnectorCertificateError:
        for other in tls.others(current):
            try:
                response = await send(ssl=other)
            except aiohttp.ClientConnectorCertificateError as error:
                _without_frames(error)
            else:
                tls.prefer(other)
                return response
        raise


async def _read(response: aiohttp.ClientResponse, most_bytes: int | None = None) -> Response:
    """Read the whole body, and release the connection."""
    try:
        body = await (response.read() if most_bytes is None else _read_at_most(response, most_bytes))
        return Response(response.status, body, response.headers)
    finally:
        response.release()


async def _next_chunk(response: aiohttp.ClientResponse, deadline: float) -> bytes:
    """Return the next bytes, or none at the end. Raises `TimeoutError` at `deadline`, in the loop's time."""
    async with asyncio.timeout_at(deadline):
        return await response.content.readany()


async def _read_at_most(response: aiohttp.ClientResponse, most_bytes: int) -> bytes:
    chunks = []
    length = 0
    while chunk := await response.content.readany():
        chunks.append(chunk)
        length += len(chunk)
        if length > most_bytes:
            raise ResponseTooLongError(f"the response has more than {most_bytes} bytes")
    return b"".join(chunks)


@lru_cache(maxsize=32)
def _query_text(query: Query) -> str:
    return f"?{urlencode(query)}" if query else ""


def _without_frames(error: Exception) -> Exception:
    """Return the same error, with the tracebacks of it and of its causes removed.

    aiohttp stores the error on the connection, and the frames refer to that connection. Ordinary collections
    do not free this reference cycle once it is frozen (see `garbage_collection`).
    """
    link: BaseException | None = error
    while link is not None:
        link.__traceback__ = None
        link = link.__cause__ or link.__context__
    return error


def _transport_error(error: Exception, call: Call, *, sent: bool) -> TransportError:
    """Translate an error of aiohttp into a `TransportError` that says what to do.

    sent: whether the server may have acted on the request.
    """
    kind = MaybeSentError if sent else NotSentError
    if problem := _lasting_problem(error):
        return kind(problem, lasting=True)
    if sent and _is_connection_lost(error):
        kind = ConnectionLostError
    return kind(_transient_problem(error, call))


def _is_connection_lost(error: Exception) -> bool:
    """Return whether the other end reset or closed the connection, during the TLS handshake or after it."""
    if isinstance(error, aiohttp.ClientConnectorError):
        error = error.os_error
    if isinstance(error, aiohttp.ServerDisconnectedError | ConnectionResetError):
        return True
    return isinstance(error, OSError) and error.errno == errno.ECONNRESET


def _lasting_problem(error: Exception) -> str | None:
    """Describe an error that another attempt would meet again. Returns None for any other error."""
    if isinstance(error, aiohttp.ClientConnectorCertificateError):
        return f"its certificate is not trusted: {_certificate_problem(error.certificate_error)}"
    if isinstance(error, UnverifiedConnectionError):
        advice = "remove the plugin or package that patches aiohttp"
        return f"its certificate was not verified with our settings, so nothing was sent: {advice}"
    if isinstance(error, aiohttp.InvalidURL):  # it would quote the address, perhaps with a password
        return "its address, or that of its proxy, is not valid"
    return None


def _transient_problem(error: Exception, call: Call) -> str:
    """Describe an error that another attempt may not meet."""
    if isinstance(error, aiohttp.ClientConnectorSSLError):
        why = getattr(error.os_error, "reason", None) or error.os_error
        return f"the TLS handshake failed ({why}): if it serves plain HTTP, use http://"
    if isinstance(error, aiohttp.ClientProxyConnectionError):
        return f"no connection to its proxy {error.host}:{error.port}: {_os_problem(error.os_error)}"
    if isinstance(error, aiohttp.ClientConnectorError):
        return f"no connection: {_os_problem(error.os_error)}"
    if isinstance(error, aiohttp.ClientHttpProxyError):
        return f"its proxy refused with {error.status}: name the server in NO_PROXY, or log in there"
    if isinstance(error, aiohttp.ClientResponseError):
        return "it does not speak HTTP: name the right port"
    if isinstance(error, aiohttp.ClientPayloadError):
        return "the connection broke before the response was complete"
    if isinstance(error, asyncio.TimeoutError):
        return _timeout_problem(error, call)
    return f"the connection broke: {str(error) or type(error).__name__}"


def _timeout_problem(error: Exception, call: Call) -> str:
    if isinstance(error, aiohttp.ConnectionTimeoutError):
        return f"no connection within {_TIMEOUT.sock_connect:g} s"
    return f"no response within {call.timeout_seconds:g} s"


def _os_problem(error: OSError) -> str:
    if error.errno in (errno.ETIMEDOUT, errno.ECONNREFUSED):
        return os.strerror(error.errno).lower()  # the error's own text only lists the attempts
    return error.strerror or str(error)


def _certificate_problem(error: Exception) -> str:
    """Return why a certificate is not trusted, and what to do about it."""
    why = str(getattr(error, "verify_message", "") or error).rstrip(".")
    if "expired" in why or "not yet valid" in why:
        return f"{why}: renew it, or set the clock"
    if "mismatch" in why:
        return f"{why}: name the server as its certificate does, or set tls-server-name"
    return f"{why}: name the right certificate authority"
