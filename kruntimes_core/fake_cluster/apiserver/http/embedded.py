"""Runs the in-memory API server on a TCP port of the loopback interface."""

import random
import sys
import uuid
from datetime import UTC, datetime

from aiohttp import web

from kruntimes_core.cluster.clock import SystemClock
from kruntimes_core.cluster.observability.http_server import BoundedServer, RequestProblems, listen
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.fake_cluster.apiserver.http.handler import Authorizer, Handler
from kruntimes_core.fake_cluster.apiserver.server import ApiServer

_SHUTDOWN_SECONDS = 0.5
"""How long requests may still take when the server stops."""
_MAX_CONNECTIONS = 1_000
_SILENCE_SECONDS = 300.0


class EmbeddedServer:
    """An async context manager that serves the API at `url` while it is entered.

    `api` is the `ApiServer` itself, for direct use in the same process and on the same thread.
    """

    def __init__(
        self,
        api: ApiServer | None = None,
        *,
        authorizer: Authorizer | None = None,
        port: int = 0,
        bookmark_seconds: float = 60.0,
        log: Log | None = None,
    ) -> None:
        """Prepare to serve `api`, or a new `ApiServer`.

        authorizer: decides which requests are allowed. None allows all.
        port: the port to listen on, or 0 for any free one.
        bookmark_seconds: the time between bookmarks, for watches that ask for them.
        log: reports the requests that got no response. None means standard error.
        """
        self.api = api if api is not None else new_server()
        self._handler = Handler(self.api, authorizer, bookmark_seconds)
        clock = SystemClock()
        self._server = BoundedServer(
            self._handler.handle,
            RequestProblems(log or Log(sys.stderr, clock), clock),
            connections=_MAX_CONNECTIONS,
            silence_seconds=_SILENCE_SECONDS,
        )
        self._runner: web.ServerRunner | None = None
        self._port = port
        self.url = ""
        """The server's URL, without a trailing slash. It is empty until the context is entered."""

    async def __aenter__(self) -> EmbeddedServer:
        """Listen. Raises `OSError` when the port is taken."""
        self._runner = await listen(self._server, "127.0.0.1", self._port)
        host, port = self._runner.addresses[0][:2]
        self.url = f"http://{host}:{port}"
        return self

    async def __aexit__(self, *_: object) -> None:
        """End all watches and close all connections."""
        await self._handler.stop(_SHUTDOWN_SECONDS)
        if self._runner is not None:
            await self._runner.cleanup()


def new_server(*, controllers: bool = True) -> ApiServer:
    """Create an `ApiServer` that uses the wall clock, and random UIDs and names."""
    return ApiServer(
        now=lambda: datetime.now(UTC),
        uid=lambda: str(uuid.uuid4()),
        source=random.SystemRandom(),
        controllers=controllers,
    )
