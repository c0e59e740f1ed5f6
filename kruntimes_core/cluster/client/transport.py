"""Requests and responses as plain values, and the protocol of a transport that sends them."""

from collections.abc import AsyncGenerator, Callable, Mapping
from dataclasses import dataclass, field
from typing import Protocol

Query = tuple[tuple[str, str], ...]
Gate = Callable[[], bool]
"""Whether a write may be sent at this very moment; reads a clock and never waits."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Call:
    """One request. `timeout_seconds` limits all of it, up to the last byte of the response."""

    method: str
    path: str
    query: Query = ()
    headers: Mapping[str, str] = field(default_factory=dict)
    body: bytes | None = None
    timeout_seconds: float
    gate: Gate | None = field(default=None, repr=False, compare=False)
    """Called beside the transport's own gate, in the step that hands over the body."""
    most_bytes: int | None = None
    """A longer response is not read to its end, and raises `ResponseTooLongError`."""


@dataclass(frozen=True, slots=True)
class Response:
    """A complete response."""

    status: int
    body: bytes = b""
    headers: Mapping[str, str] = field(default_factory=dict)
    """Looked up by names in lower case."""
    advice: str = ""
    """For a 401, what to do about it. That depends on where the credentials come from."""


class TransportError(Exception):
    """No response arrived. `str()` says why, in one line."""

    def __init__(self, problem: str, lasting: bool = False) -> None:
        """Describe the problem.

        lasting: a retry will not help, as with a certificate that is not trusted.
        """
        super().__init__(" ".join(problem.split()))
        self.lasting = lasting


class NotSentError(TransportError):
    """Not one byte of the request's body was handed to a socket: the server cannot have acted on it."""


class MaybeSentError(TransportError):
    """The server may have acted on the request."""


class ConnectionLostError(MaybeSentError):
    """The other end reset or closed the connection before a response began."""


class ResponseTooLongError(MaybeSentError):
    """The response has more bytes than the call allows."""


class StreamRefusedError(Exception):
    """The server responded to the request for a stream with a status other than 200."""

    def __init__(self, response: Response) -> None:
        super().__init__(f"refused with {response.status}")
        self.response = response


class Transport(Protocol):
    """Sends requests to one API server. Timeouts count on the running loop's time."""

    async def request(self, call: Call) -> Response:
        """Send the call once and return the response, whatever its status. Raises `TransportError`."""

    def stream(self, call: Call) -> AsyncGenerator[bytes]:
        """Yield the chunks of a response as they arrive, until the server ends it. The reader closes them.

        The first chunk is empty, and comes as soon as the server has responded with 200. Raises
        `StreamRefusedError` for any other status, and `TransportError`, after the timeout too.
        """


class ReadOnlyTransport:
    """A `Transport` that sends only GET requests, so that no defect of a dry run can write."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self.refused = 0
        """Writes that were not sent; a correct dry run has none."""

    async def request(self, call: Call) -> Response:
        """Send a plain read and return its response. Raises `NotSentError` for any other call."""
        self._check(call)
        return await self._transport.request(call)

    def stream(self, call: Call) -> AsyncGenerator[bytes]:
        """Return the chunks of a plain read. Raises `NotSentError` at once for any other call."""
        self._check(call)
        return self._transport.stream(call)

    def _check(self, call: Call) -> None:
        if call.method != "GET" or call.body is not None:
            self.refused += 1
            raise NotSentError(f"{call.method} {call.path} was not sent: a dry run only reads")
