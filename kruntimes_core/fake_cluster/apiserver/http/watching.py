"""Streams a watch to its client, line by line, until either side ends it."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

from kruntimes_core.fake_cluster.apiserver.encoding import Renderer, encode, encode_event
from kruntimes_core.fake_cluster.apiserver.errors import ApiError
from kruntimes_core.fake_cluster.apiserver.requests import ListOptions, RequestInfo
from kruntimes_core.fake_cluster.apiserver.server import ApiServer
from kruntimes_core.fake_cluster.apiserver.watch_cache import CacheWatcher

DEFAULT_TIMEOUT_SECONDS = 1800
Send = Callable[[bytes], Awaitable[None]]


class WatchHandler:
    """One watch. `serve` sends it, and `end` may be called meanwhile."""

    def __init__(
        self,
        api: ApiServer,
        info: RequestInfo,
        renderer: Renderer,
        options: ListOptions,
        bookmark_seconds: float,
    ) -> None:
        """Start the watch. Raises `ApiError` for invalid options, but sends a 410 later, in the stream."""
        self._renderer = renderer
        self._options = options
        self._bookmark_seconds = bookmark_seconds
        self._wakeup = asyncio.Event()
        self._is_first_event = True
        from_now = options.send_initial_events or options.resource_version == "0"
        self._initial_end_due = from_now and options.allow_bookmarks
        self._bookmarked_version: int | None = None
        self._ended = False
        self._watch: CacheWatcher | None = None
        self._expired_error: ApiError | None = None
        try:
            self._watch = api.watch(info.resource, info.namespace_or_none, options, self._wakeup.set)
        except ApiError as error:
            if error.code != 410:
                raise
            self._expired_error = error

    def end(self) -> None:
        """End the stream cleanly."""
        self._ended = True
        self._wakeup.set()

    async def serve(self, send: Send) -> None:
        """Send events until the timeout, a call of `end`, an exception from `send`, or a 410 error."""
        try:
            async with asyncio.timeout(self._options.timeout_seconds or DEFAULT_TIMEOUT_SECONDS):
                await self._serve(send)
        except TimeoutError:
            # The API promises no last bookmark. A real server may have none until the resource changes.
            if (
                self._watch is not None
                and self._watch.advanced
                and self._watch.version != self._bookmarked_version
            ):
                await self._send_bookmark(send)
        finally:
            if self._watch is not None:
                self._watch.close()

    async def _serve(self, send: Send) -> None:
        while True:
            self._wakeup.clear()
            lines = self._pending_lines()
            if lines:
                await send(lines)
            if self._ended or self._expired_error is not None:
                return
            await self._wait(send)

    def _pending_lines(self) -> bytes:
        """Return the lines that are ready to be sent, ending with an error if the watch has expired."""
        lines = self._encode_new_events(self._watch) if self._watch is not None else b""
        if self._expired_error is not None:
            return lines + encode_event("ERROR", encode(self._expired_error.as_object()))
        return lines

    def _encode_new_events(self, watch: CacheWatcher) -> bytes:
        """Encode the new events. If some have left the history, record the error and return no lines."""
        try:
            events = watch.pending()
        except ApiError as error:
            self._expired_error = error
            return b""
        lines = []
        for event in events:
            lines.append(self._renderer.event(event, first=self._is_first_event))
            self._is_first_event = False
        if self._initial_end_due:
            self._initial_end_due = False
            lines.append(self._bookmark(initial_end=True))
        return b"".join(lines)

    def _bookmark(self, *, initial_end: bool = False) -> bytes:
        if self._watch is None:
            return b""
        self._bookmarked_version = self._watch.version
        return self._renderer.bookmark(self._watch.version, initial_end=initial_end)

    async def _wait(self, send: Send) -> None:
        """Wait for a change. If the client wants bookmarks and one is due first, send it and return."""
        try:
            async with asyncio.timeout(self._bookmark_seconds if self._options.allow_bookmarks else None):
                await self._wakeup.wait()
        except TimeoutError:
            await self._send_bookmark(send)

    async def _send_bookmark(self, send: Send) -> None:
        if self._options.allow_bookmarks:
            await send(self._bookmark())
