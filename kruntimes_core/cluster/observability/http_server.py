"""An HTTP server on a port that anybody may reach: connections, silence and log lines are bounded.

aiohttp speaks HTTP. This module keeps a port scanner, a broken client or a scraper that never reads from
taking the descriptors, the processor or the log of a scheduler.
"""

import asyncio
import errno
import logging
import os
from collections.abc import Awaitable, Callable, Iterator
from ssl import SSLContext
from urllib.parse import urlsplit

from aiohttp import web
from aiohttp.http_exceptions import HttpProcessingError
from aiohttp.web_protocol import RequestHandler, RequestPayloadError

from kruntimes_core.cluster.clock import Clock
from kruntimes_core.cluster.loopback import is_loopback
from kruntimes_core.cluster.observability.log import Log, RareWarning

CONNECTIONS = 64
"""The limit of open connections, which is enough for a kubelet, a few scrapers and a few people."""
SILENCE_SECONDS = 30.0
"""For how long a connection may be open without a whole request: the first one, or the next one."""
_ACCEPTED_AT_ONCE = 16
"""This also limits the errors per loop iteration when the process runs out of descriptors."""
_LINGER_SECONDS = 1.0
_ERROR_CHARACTERS = 120

RequestFunction = Callable[[web.BaseRequest], Awaitable[web.StreamResponse]]


class BoundedServer(web.Server):
    """Serves one function. With too many connections it drops the oldest: the newest may be a probe's."""

    def __init__(
        self,
        respond: RequestFunction,
        problems: RequestProblems,
        *,
        connections: int = CONNECTIONS,
        silence_seconds: float = SILENCE_SECONDS,
    ) -> None:
        """Create a server with limits on its connections.

        problems: logs the requests that fail.
        connections: how many connections may be open at a time.
        """
        super().__init__(
            respond,
            handler_cancellation=True,
            access_log=None,
            logger=problems.logger,
            keepalive_timeout=silence_seconds,
            lingering_time=_LINGER_SECONDS,
        )
        self._limit = connections

    def connection_made(self, handler: RequestHandler, transport: asyncio.Transport) -> None:
        """Accept a connection, and abort the oldest ones if too many are open."""
        super().connection_made(handler, transport)
        transports = list(self.open_transports())
        for oldest in transports[: max(0, len(transports) - self._limit)]:
            # A plain close would wait for a client that does not read.
            oldest.abort()

    def open_transports(self) -> Iterator[asyncio.Transport]:
        """Yield the transports of the open connections, the oldest first."""
        for connection in self.connections:
            transport = connection.transport
            if isinstance(transport, asyncio.Transport) and not transport.is_closing():
                yield transport


async def listen(
    server: BoundedServer, host: str | None, port: int, tls: SSLContext | None = None
) -> web.ServerRunner:
    """Serve on an address, or on all interfaces if `host` is None. Return aiohttp's runner.

    Raises: `OSError` for an address that cannot be bound.
    """
    runner = web.ServerRunner(server, handle_signals=False, shutdown_timeout=1.0)
    await runner.setup()
    try:
        await web.TCPSite(runner, host, port, ssl_context=tls, backlog=_ACCEPTED_AT_ONCE).start()
    except OSError as error:
        await runner.cleanup()
        if error.errno is None:
            # Newer Pythons skip each address that this machine lacks, and give no number if none is left.
            raise OSError(errno.EADDRNOTAVAIL, os.strerror(errno.EADDRNOTAVAIL)) from error
        raise
    return runner


class RequestProblems(logging.Handler):
    """Reduces aiohttp's log records about requests to at most one line a minute."""

    def __init__(self, log: Log, clock: Clock) -> None:
        super().__init__()
        self._warn = RareWarning(log, clock)
        # Outside the logger hierarchy, so that changes to the process's logging do not affect it.
        self.logger = logging.Logger("kruntimes.http", logging.WARNING)
        self.logger.addHandler(self)

    def emit(self, record: logging.LogRecord) -> None:
        """Turn a log record of aiohttp into a rate-limited warning."""
        error = record.exc_info[1] if record.exc_info else None
        if isinstance(error, asyncio.InvalidStateError) and record.msg == "Unhandled exception":
            return  # a race inside aiohttp: a response ended together with the grace period of a shutdown
        malformed = isinstance(error, HttpProcessingError | RequestPayloadError)
        self._warn(
            "a client sent invalid HTTP" if malformed else "an HTTP request failed",
            error=_one_line(error) if error is not None else record.getMessage(),
        )


def _one_line(error: BaseException) -> str:
    text = " ".join(str(error).split())
    return f"{type(error).__name__}: {text}"[:_ERROR_CHARACTERS]


def foreign_page(request: web.BaseRequest) -> str | None:
    """Return why this request seems to come from a foreign web page, or None if it does not.

    A foreign name that resolves to loopback shows in `Host`, and a foreign page in `Origin`.
    """
    host = request.headers.get("Host", "")
    if not is_loopback(_host_of(f"//{host}")):
        return f"the Host {host!r} is not a loopback address"
    origin = request.headers.get("Origin")
    if origin is not None and not is_loopback(_host_of(origin)):
        return f"the Origin {origin!r} is not a loopback address"
    return None


def _host_of(url: str) -> str:
    try:
        return urlsplit(url).hostname or ""
    except ValueError:
        return ""
