"""Reads HTTP requests, authorizes them, and routes each to a resource, a watch or a discovery document."""

import asyncio
import contextlib
from dataclasses import replace
from typing import Protocol

from aiohttp import web

from kruntimes_core.cluster.observability.http_server import foreign_page
from kruntimes_core.fake_cluster.apiserver.errors import ApiError, too_large
from kruntimes_core.fake_cluster.apiserver.http.discovery import NOT_FOUND, about
from kruntimes_core.fake_cluster.apiserver.http.negotiation import is_set, list_options
from kruntimes_core.fake_cluster.apiserver.http.serving import (
    ReceivedRequest,
    Sent,
    in_encoding_of,
    renderer_of,
    sent_error,
    sent_text,
    serve,
)
from kruntimes_core.fake_cluster.apiserver.http.watching import WatchHandler
from kruntimes_core.fake_cluster.apiserver.requests import PlainNotFound, RequestInfo, request_info
from kruntimes_core.fake_cluster.apiserver.server import ApiServer

_MAX_BODY_BYTES = 3 * 1024 * 1024


class Authorizer(Protocol):
    """Decides who may do what."""

    def user(self, authorization: str) -> str:
        """Return the user of an `Authorization` header. Raises `ApiError` (401)."""

    def check(self, user: str, info: RequestInfo) -> None:
        """Check that the user may send this request. Raises `ApiError` (403)."""


class Handler:
    """Handles all requests of one server. It refuses those that a web page could have sent."""

    def __init__(self, api: ApiServer, authorizer: Authorizer | None, bookmark_seconds: float) -> None:
        self._api = api
        self._authorizer = authorizer
        self._bookmark_seconds = bookmark_seconds
        self._watches: dict[WatchHandler, asyncio.Task[None]] = {}

    async def stop(self, patience_seconds: float) -> None:
        """End the watches, and wait at most `patience_seconds` until they have sent their last lines."""
        for watch in self._watches:
            watch.end()
        if self._watches:
            await asyncio.wait(self._watches.values(), timeout=patience_seconds)

    async def handle(self, http: web.BaseRequest) -> web.StreamResponse:
        """Handle one request, and return its response."""
        request = ReceivedRequest(
            http.method,
            http.query,
            accept=http.headers.get("Accept", ""),
            # Without the header aiohttp would say application/octet-stream, which the server refuses.
            content_type=http.content_type if http.headers.get("Content-Type") else "",
        )
        try:
            if refusal := foreign_page(http):
                raise ApiError(403, "Forbidden", refusal)
            request = replace(request, body=await _body_of(http))
            info = self._parse_and_authorize(http)
            if info is None:
                sent = about(self._api.resources, _segments_of(http), request, http.host)
            elif info.verb == "watch":
                return await self._watch(http, request, info)
            else:
                sent = in_encoding_of(serve(self._api, request, info), request.accept)
        except ApiError as error:
            sent = in_encoding_of(sent_error(error), request.accept)
        except PlainNotFound:
            sent = sent_text(NOT_FOUND, 404)
        return _response_of(sent)

    def _parse_and_authorize(self, http: web.BaseRequest) -> RequestInfo | None:
        """Parse the path and authorize the request. Return None for a path about the server itself."""
        user = self._authorizer.user(http.headers.get("Authorization", "")) if self._authorizer else ""
        segments = _segments_of(http)
        if segments[:1] not in (["api"], ["apis"]):
            return None
        # The shortest paths of resources are `api/v1/<plural>` and `apis/<group>/<version>/<plural>`.
        resource_depth = 3 if segments[0] == "api" else 4
        if len(segments) < resource_depth:
            return None
        info = request_info(self._api.resources, http.method, segments, watch=is_set(http.query, "watch"))
        if self._authorizer is not None:
            self._authorizer.check(user, info)
        return info

    async def _watch(
        self, http: web.BaseRequest, request: ReceivedRequest, info: RequestInfo
    ) -> web.StreamResponse:
        options = list_options(request.query)
        if info.name:
            options = replace(options, field_selector=f"metadata.name={info.name}")
        renderer = renderer_of(self._api, request, info)
        watch = WatchHandler(self._api, info, renderer, options, self._bookmark_seconds)
        response = web.StreamResponse(headers={"Content-Type": "application/json"})
        response.enable_chunked_encoding()
        await response.prepare(http)
        # A client that disconnects has simply ended its watch.
        with contextlib.suppress(ConnectionError):
            await self._stream_watch(watch, response)
        return response

    async def _stream_watch(self, watch: WatchHandler, response: web.StreamResponse) -> None:
        """Send a watch in a task that `stop` can wait for; it ends with the handler at the latest."""

        async def serve_watch() -> None:
            await watch.serve(response.write)
            await response.write_eof()

        task = asyncio.ensure_future(serve_watch())
        self._watches[watch] = task
        try:
            await task
        finally:
            task.cancel()
            del self._watches[watch]


def _segments_of(http: web.BaseRequest) -> list[str]:
    """Split the path of a request into its non-empty segments."""
    return [segment for segment in http.path.split("/") if segment]


async def _body_of(http: web.BaseRequest) -> bytes:
    """Read the whole body. Raises `ApiError` (413) if it is too large."""
    if not http.can_read_body:
        return b""
    parts: list[bytes] = []
    size = 0
    while part := await http.content.readany():
        size += len(part)
        # Read an oversized body to its end anyway, or the client would not read the response.
        if size <= _MAX_BODY_BYTES:
            parts.append(part)
    if size > _MAX_BODY_BYTES:
        raise too_large(f"the body must have at most {_MAX_BODY_BYTES} bytes")
    return b"".join(parts)


def _response_of(sent: Sent) -> web.Response:
    """Convert a response for aiohttp, with a `Warning` header for each warning."""
    headers = {"Content-Type": sent.content_type, "Cache-Control": "no-cache, private", **sent.headers}
    response = web.Response(status=sent.code, body=sent.body, headers=headers)
    for warning in sent.warnings:
        quoted = warning.replace("\\", "\\\\").replace('"', '\\"')
        response.headers.add("Warning", f'299 - "{quoted}"')
    return response
