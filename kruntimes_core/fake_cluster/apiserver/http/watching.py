"""Streams a watch to its client, line by line, until either side ends it."""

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
        self._watch: CacheWatcher | ApiError
        try:
            self._watch = api.watch(info.resource, info.namespace, options, self._wakeup.set)
        except ApiError as error:
            if error.code != 410:
                raise
            self._watch = error

    def end(self) -> None:
        """End the stream cleanly."""
        self._ended = True
        self._wakeup.set()

    async def serve(self, send: Send) -> None:
        """Send events until the timeout, a call of `end`, an exception from `send`, or an ERROR event."""
        watch = self._watch
        if isinstance(watch, ApiError):
            await send(_error_line(watch))
            return
        try:
            async with asyncio.timeout(self._options.timeout_seconds or DEFAULT_TIMEOUT_SECONDS):
                await self._serve(watch, send)
        except ApiError as error:
            await send(_error_line(error))
        except TimeoutError:
            # The API promises no last bookmark. A real server may have none until the resource changes.
            if self._options.allow_bookmarks and watch.advanced and watch.version != self._bookmarked_version:
                await send(self._bookmark(watch))
        finally:
            watch.close()

    async def _serve(self, watch: CacheWatcher, send: Send) -> None:
        while True:
            self._wakeup.clear()
            lines = self._encode_new_events(watch)
            if lines:
                await send(lines)
            if self._ended:
                return
            await self._wait(watch, send)

    def _encode_new_events(self, watch: CacheWatcher) -> bytes:
        """Encode the new events. Raises `ApiError` (410) if some have left the history."""
        lines = []
        for event in watch.pending():
            lines.append(self._renderer.event(event, first=self._is_first_event))
            self._is_first_event = False
        if self._initial_end_due:
            self._initial_end_due = False
            lines.append(self._bookmark(watch, initial_end=True))
        return b"".join(lines)

    def _bookmark(self, watch: CacheWatcher, *, initial_end: bool = False) -> bytes:
        self._bookmarked_version = watch.version
        return self._renderer.bookmark(watch.version, initial_end=initial_end)

    async def _wait(self, watch: CacheWatcher, send: Send) -> None:
        """Wait for a change. If the client wants bookmarks and one is due first, send it and return."""
        try:
            async with asyncio.timeout(self._bookmark_seconds if self._options.allow_bookmarks else None):
                await self._wakeup.wait()
        except TimeoutError:
            await send(self._bookmark(watch))


def _error_line(error: ApiError) -> bytes:
    return encode_event("ERROR", encode(error.as_object()))
