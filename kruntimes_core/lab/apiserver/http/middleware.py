"""Middleware between clients and the server, which authorizes or changes requests and responses."""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from kruntimes_core.lab.apiserver.http.serving import ReceivedRequest, Sent
from kruntimes_core.lab.apiserver.http.watching import WatchHandler
from kruntimes_core.lab.apiserver.requests import RequestInfo


class Authorizer(Protocol):
    """Who may do what."""

    def user(self, authorization: str) -> str:
        """The user of an `Authorization` header. Raises `ApiError` (401)."""

    def check(self, user: str, info: RequestInfo) -> None:
        """Check that the user may send this request. Raises `ApiError` (403)."""


class ConnectionDropped(Exception):  # noqa: N818 - an order to the server, not an error
    """Raised by a middleware: the connection is closed without a response."""


class Middleware:
    """Passes everything through; a subclass may refuse, delay, drop and change."""

    async def handle(self, request: ReceivedRequest, serve: Callable[[ReceivedRequest], Sent]) -> Sent:
        """Return the response to a request. For a watch, it is a 200 without a body.

        Raises `ConnectionDropped`.
        """
        return serve(request)

    def watch_began(self, watch: WatchHandler) -> None:
        """A watch is about to start streaming."""

    def watch_ended(self, watch: WatchHandler) -> None:
        """A watch is over."""

    def responded(self, request: ReceivedRequest, code: int) -> None:
        """Called with the HTTP status of each response, or with 0 if the connection was dropped instead."""

    def is_silent(self, connection: object) -> bool:
        """Whether nothing is read from and sent on a connection any more."""
        return False
