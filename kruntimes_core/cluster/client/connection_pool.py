"""The pool of connections to the API server, and the rules that lead it away from a server that has failed.

Behind one address there are usually several API servers. One of them may vanish without closing its
connections, and the `kubernetes` Service goes on sending new ones to it for up to half a minute. The pool
has three rules against that:

- An open connection to such a server must fail soon. The kernel probes each socket, and ends it when the peer
  has been silent for too long (`_probing_socket`).
- After a request has failed, the idle connections may lead to the same server. So a connection is used again
  only if it was given to a request after the failed one began (`distrust`). After the connection of a watch
  has failed, none of the existing connections is used again.
- A new connection may be sent to that server too. So several TCP handshakes race, and the first one that
  succeeds is used (`_wrap_create_connection`).
"""

import asyncio
import errno
import socket
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any
from weakref import WeakKeyDictionary

import aiohttp

COMMAND_SILENCE_SECONDS = 30
"""The limit of silence, which is how long a peer may acknowledge nothing, for the command line.

It is long because a laptop's network may stall, and most commands end at their first failure.
"""
SILENCE_SECONDS = 5
"""The limit of silence in a cluster: short enough to keep the Lease, and long enough for a blip of 3 s."""
_MANY_WATCHES_SILENCE_SECONDS = 15
_FEW_NAMESPACES = 5
ATTEMPTS = 8
"""The most TCP handshakes that race for a connection. If half get no answer, one connection in 256 fails."""


def silence_seconds_for(namespaces: int) -> int:
    """Return the limit of silence for a process that watches so many namespaces, each on its own.

    On a small share of a CPU, hundreds of watches take half a minute to open again, so they had better wait
    for the end of a longer blip.
    """
    if namespaces <= _FEW_NAMESPACES:
        return SILENCE_SECONDS
    return _MANY_WATCHES_SILENCE_SECONDS


class UnverifiedConnectionError(aiohttp.ClientConnectionError):
    """aiohttp has made a TLS connection with another context than ours. No request was sent on it."""


class ConnectionPool(aiohttp.TCPConnector):
    """aiohttp's pool, which also notices a silent peer, races connection attempts, and leaks no socket."""

    def __init__(
        self,
        silence_seconds: int = COMMAND_SILENCE_SECONDS,
        is_our_context: Callable[[object], bool] = lambda context: True,
        **options: Any,
    ) -> None:
        """Create an empty pool.

        silence_seconds: a connection fails once its peer has acknowledged nothing for this long.
        is_our_context: tells whether a request may use a connection that was verified with this TLS context.
        """
        super().__init__(socket_factory=partial(_probing_socket, silence_seconds), **options)
        self._is_our_context = is_our_context
        self.uses = 0
        """How often a connection was given to a request. It serves as the clock for `distrust`."""
        self._last_use: WeakKeyDictionary[asyncio.Transport, int] = WeakKeyDictionary()
        """The value that `uses` had when each connection was last given to a request."""
        self._trusted_from = 0
        """A connection whose last use is below this value is not used again."""
        self._was_refused = False
        """Whether the latest attempt to connect was refused. The next one then does not race."""

    def distrust(self, uses: int) -> None:
        """Begin no further request on the connections that have been unused since `uses` had this value.

        They may lead to a server that is gone or has lost its etcd. The others stay, or a few hanging writes
        would cost a TLS handshake for nearly every bind. Requests under way go on.
        """
        self._trusted_from = max(self._trusted_from, uses)

    async def connect(
        self, req: aiohttp.ClientRequest, *args: Any, **kwargs: Any
    ) -> aiohttp.connector.Connection:
        """Return a connection for a request: a new one, or an idle one that is still trusted."""
        while True:
            connection = await super().connect(req, *args, **kwargs)
            transport = connection.transport
            if transport is None:
                # The connection has just been closed, which aiohttp reports to the caller.
                return connection
            if req.is_ssl() and not self._is_our_context(transport.get_extra_info("sslcontext")):
                # A plugin may have patched aiohttp, to turn verification off or to trust other CAs.
                transport.abort()
                connection.close()
                raise UnverifiedConnectionError
            # A new connection counts as used just now, so it is always trusted and the loop ends.
            last_use = self._last_use.get(transport, self.uses)
            if last_use < self._trusted_from:
                connection.close()
                continue
            self._last_use[transport] = self.uses
            self.uses += 1
            return connection

    async def _wrap_create_connection(self, *args: Any, **kwargs: Any) -> Any:
        """Begin another TCP handshake every 0.25 s until one succeeds, as aiohttp does for several addresses.

        A Service sends each repetition of a SYN to the same server, even if that is gone. The earlier
        attempts go on, so a slow network loses nothing, and only the winner begins TLS.

        aiohttp has no public way to do this, because it asks no resolver about an IP address. If it renames
        this method or its argument, only the racing is lost.
        """
        addresses = kwargs.get("addr_infos")
        # While all servers refuse, each attempt fails at once, and further ones would only take CPU time.
        if isinstance(addresses, list) and not self._was_refused:
            # aiohttp makes one attempt for each item of the list, so the addresses are repeated.
            attempts = max(ATTEMPTS, len(addresses))
            repeated = addresses * ATTEMPTS
            kwargs["addr_infos"] = repeated[:attempts]
        self._was_refused = False
        cancellations_before = _cancellations()
        transport = None
        try:
            connection = await super()._wrap_create_connection(*args, **kwargs)
            transport = connection[0]
        except OSError as error:
            self._was_refused = error.errno == errno.ECONNREFUSED
            raise
        finally:
            # While the race ends its losers, it swallows a cancellation, and so also a request's timeout.
            # The task still counts that cancellation, so it can be raised again here.
            was_cancelled = _cancellations() > cancellations_before
            if was_cancelled:
                if transport is not None:
                    transport.abort()
                raise asyncio.CancelledError
        return connection

    async def close(self, *, abort_ssl: bool = False) -> None:
        """Close all connections, without waiting for the server to confirm the TLS shutdowns under way.

        If a connection cannot be used again, for example after a cancelled watch, aiohttp begins a shutdown
        and forgets the connection. Its socket stays open until the server responds, so it would leak if the
        loop ended first. aiohttp's `enable_cleanup_closed` prevents that only on older versions of Python.
        """
        for transport in list(self._last_use):
            if transport.is_closing():
                # The Python of Debian 12 raises this if aiohttp has closed the transport twice.
                with suppress(AttributeError):
                    transport.abort()
        await super().close(abort_ssl=abort_ssl)
        # An aborted socket is closed only in the next iteration of the event loop.
        await asyncio.sleep(0)


def _cancellations() -> int:
    """Return the number of pending requests to cancel the current task."""
    task = asyncio.current_task()
    if task is None:
        return 0
    return task.cancelling()


def _probing_socket(silence_seconds: int, address: aiohttp.AddrInfoType) -> socket.socket:
    """Return a socket that the kernel ends once its peer has acknowledged nothing for `silence_seconds`.

    A busy or stopped server still acknowledges, because its kernel does that.
    """
    # The kernel waits for a third of the limit, and then sends one probe a second for the rest of it.
    idle_seconds = silence_seconds // 3
    options = {
        "TCP_KEEPIDLE": idle_seconds,
        "TCP_KEEPALIVE": idle_seconds,  # This is the name of TCP_KEEPIDLE on macOS.
        "TCP_KEEPINTVL": 1,
        "TCP_KEEPCNT": silence_seconds - idle_seconds,
        # Probes are sent only while nothing else is unacknowledged. This covers a request and the handshake.
        "TCP_USER_TIMEOUT": silence_seconds * 1_000,
    }
    family, kind, protocol = address[:3]
    sock = socket.socket(family, kind, protocol)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, value in options.items():
        # Some systems lack an option, and a sandbox may refuse one. Requests still have their time limits.
        with suppress(AttributeError, OSError):
            sock.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)
    return sock
