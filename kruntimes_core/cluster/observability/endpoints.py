"""Health checks, metrics and debug pages, served over HTTP."""

import errno
import re
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping, Sequence
from contextlib import aclosing, suppress
from dataclasses import dataclass
from ssl import SSLContext

from aiohttp import web

from kruntimes_core.cluster.loopback import is_loopback
from kruntimes_core.cluster.observability.http_server import (
    BoundedServer,
    RequestFunction,
    RequestProblems,
    foreign_page,
    listen,
)
from kruntimes_core.model.messages import InputError


@dataclass(frozen=True, slots=True)
class HealthCheck:
    """One condition that must be true."""

    name: str
    why: str | None = None
    """Why the check fails, in one line; None while it passes."""
    note: str = ""
    """A one-line remark for a check that passes."""
    without_names: str = ""
    """What a probe shows to unauthenticated clients instead of `why` or `note`: counts and kinds, and no name
    of a namespace, a Run or a Pod. Empty where `why` and `note` have none.
    """

    @property
    def passes(self) -> bool:
        """Whether the check passes."""
        return not self.why


def probe_text(checks: Sequence[HealthCheck], verbose: bool, *, names: bool = False) -> str:
    """Format the checks as Kubernetes' own components do. Failed checks are always listed."""
    lines = [_line(check, names) for check in checks if verbose or not check.passes]
    verdict = "ok" if all(check.passes for check in checks) else "not ok"
    return "\n".join([*lines, verdict]) + "\n"


def _line(check: HealthCheck, names: bool) -> str:
    text = check.why or check.note
    if not names and check.without_names:
        text = check.without_names
    if not check.passes:
        return f"[-]{check.name} failed: {text}"
    return f"[+]{check.name} ok: {text}" if text else f"[+]{check.name} ok"


Checks = Callable[[], Sequence[HealthCheck]]
PageContent = tuple[str | AsyncGenerator[str], str]
"""A text, whole or in pieces that are sent as they come, and its media type."""
Page = Callable[[Mapping[str, str]], PageContent | Awaitable[PageContent]]
"""A debug page: from a query to its content. It may raise `PageError`; any other `InputError` is a 400."""
Exposition = Callable[[str], tuple[bytes, str] | Awaitable[tuple[bytes, str]]]
"""A function that takes an `Accept` header, and returns the metrics and their media type."""
_Pages = Mapping[str, RequestFunction]
NO_SUCH_PAGE = "404: Not Found\n"
OTHER_PATHS = "/*"
"""The key of the page that a browser gets for an unknown path. Programs get `NO_SUCH_PAGE`."""
ERROR_CODE_HEADER = "Kruntimes-Error-Code"
_METHODS = ("GET", "HEAD")
_DEBUG_HEADERS = {
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self';"
    " connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    "Cache-Control": "no-store",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
}


class PageError(InputError):
    """A debug page cannot be served. `status` is the HTTP status, and `str()` says why in one line."""

    def __init__(self, status: int, problem: str, code: str = "") -> None:
        """Create the error with an HTTP status and a one-line message.

        code: tells programs the cause, if the status does not. It is sent as `ERROR_CODE_HEADER`.
        """
        super().__init__(problem)
        self.status = status
        self.code = code


class HtmlPageError(PageError):
    """An error of a page for browsers, which is sent as a whole page."""

    def __init__(self, status: int, problem: str, html: str) -> None:
        """Create the error with an HTTP status, a one-line message, and the page that shows it."""
        super().__init__(status, problem)
        self.html = html


class Endpoints:
    """Serves `/healthz`, `/livez` and `/readyz` on one address and `/metrics` on another, or on the same.

    These endpoints show only counts and kinds. Pages with names of Runs and namespaces are on the debug
    address, which is on loopback.
    """

    def __init__(
        self,
        *,
        alive: Checks,
        ready: Checks,
        metrics: Exposition,
        problems: RequestProblems,
        debug: Mapping[str, Page] | None = None,
        counts: Mapping[str, Page] | None = None,
    ) -> None:
        """Prepare the pages. Nothing listens until `open` is called.

        alive, ready, metrics: called for each request.
        problems: is told of requests that fail.
        debug: further pages of the debug address, by path; it has `/checks` in any case.
        counts: further pages beside `/metrics`, which must show no names.
        """
        self._probes: _Pages = {
            "/healthz": _probe(alive),
            "/livez": _probe(alive),
            "/readyz": _probe(ready),
        }
        count_pages = {path: _page_handler(page) for path, page in (counts or {}).items()}
        self._metrics: _Pages = {"/metrics": _exposition(metrics), **count_pages}
        pages = {"/checks": _checks_page(alive, ready), **(debug or {})}
        self._debug: _Pages = {path: _page_handler(page) for path, page in pages.items()}
        self._problems = problems
        self._runners: list[web.ServerRunner] = []
        self.listening: dict[str, tuple[str, int]] = {}
        """The host and port that `probes`, `metrics` and `debug` really listen on."""

    async def open(
        self,
        probes: ListenAddress | None,
        metrics: ListenAddress | None,
        debug: ListenAddress | None = None,
    ) -> None:
        """Listen on each address that is not None. Raises `InputError` for an address that cannot be used."""
        if probes is not None and metrics is not None and _same_socket(probes, metrics):
            await self._serve(probes, ("probes", "metrics"), {**self._probes, **self._metrics})
        else:
            await self._serve(probes, ("probes",), self._probes)
            await self._serve(metrics, ("metrics",), self._metrics)
        await self._serve(debug, ("debug",), self._debug)

    async def close(self) -> None:
        """Stop listening."""
        for runner in self._runners:
            await runner.cleanup()

    async def _serve(self, address: ListenAddress | None, parts: Sequence[str], pages: _Pages) -> None:
        if address is None:
            return

        async def respond(request: web.BaseRequest) -> web.StreamResponse:
            if "debug" in parts:
                refused = foreign_page(request) or _other_origin(request)
                if refused:
                    return web.Response(text=f"{refused}\n", status=403)
            return await _respond(pages, request)

        await self.serve(address, parts, BoundedServer(respond, self._problems))

    async def serve(
        self,
        address: ListenAddress,
        parts: Sequence[str],
        server: BoundedServer,
        tls: SSLContext | None = None,
    ) -> None:
        """Listen with one more server until `close`. Raise `InputError` if the address cannot be used.

        parts: the keys under which `listening` shows the address.
        """
        try:
            runner = await listen(server, address.host, address.port, tls)
        except OSError as error:
            raise InputError(
                f"cannot listen on {address}: {_describe_listen_error(error)}: choose another {address.flag}"
            ) from error
        self._runners.append(runner)
        self.listening |= dict.fromkeys(parts, runner.addresses[0][:2])


def _other_origin(request: web.BaseRequest) -> str | None:
    """Return why the request counts as sent by another site, even one on loopback, or None.

    A browser sends no `Origin` for an image or a script, but it sends fetch metadata. A link is allowed.
    """
    headers = request.headers
    own = f"http://{request.host}"
    if headers.get("Origin", own) != own:
        return f"the Origin {headers['Origin']!r} is not this address"
    foreign = headers.get("Sec-Fetch-Site") in ("cross-site", "same-site")
    if foreign and headers.get("Sec-Fetch-Dest") != "document":
        return "another site sent the request"
    return None


async def _respond(pages: _Pages, request: web.BaseRequest) -> web.StreamResponse:
    page = pages.get(request.path)
    if page is None and "text/html" in request.headers.get("Accept", ""):
        page = pages.get(OTHER_PATHS)
    if page is None:
        return web.Response(text=NO_SUCH_PAGE, status=404)
    if request.method not in _METHODS:
        return web.Response(
            text="405: Method Not Allowed\n", status=405, headers={"Allow": ", ".join(_METHODS)}
        )
    return await page(request)


def _probe(checks: Checks) -> RequestFunction:
    """Return the handler of a probe, which responds with 503 if one of the checks fails."""

    async def respond(request: web.BaseRequest) -> web.Response:
        results = list(checks())
        status = 200 if all(check.passes for check in results) else 503
        return web.Response(text=probe_text(results, "verbose" in request.query), status=status)

    return respond


def _checks_page(alive: Checks, ready: Checks) -> Page:
    """Return the page that shows all checks, with the names that probes leave out."""

    def page(_: Mapping[str, str]) -> tuple[str, str]:
        return probe_text([*alive(), *ready()], verbose=True, names=True), "text/plain"

    return page


def _exposition(metrics: Exposition) -> RequestFunction:
    async def respond(request: web.BaseRequest) -> web.Response:
        content = metrics(",".join(request.headers.getall("Accept", [])))
        body, content_type = content if isinstance(content, tuple) else await content
        return web.Response(body=body, headers={"Content-Type": content_type})

    return respond


def _page_handler(page: Page) -> RequestFunction:
    """Return the handler that serves a page, and turns its `InputError` into an error response."""

    async def respond(request: web.BaseRequest) -> web.StreamResponse:
        try:
            content = page(request.query)
            text, content_type = content if isinstance(content, tuple) else await content
        except HtmlPageError as error:
            return web.Response(
                text=error.html, status=error.status, content_type="text/html", headers=_DEBUG_HEADERS
            )
        except InputError as error:
            status, code = (error.status, error.code) if isinstance(error, PageError) else (400, "")
            headers = {**_DEBUG_HEADERS, ERROR_CODE_HEADER: code} if code else _DEBUG_HEADERS
            return web.Response(text=f"{error}\n", status=status, headers=headers)
        if isinstance(text, str):
            return web.Response(text=text, content_type=content_type, headers=_DEBUG_HEADERS)
        return await _streamed(request, text, content_type)

    return respond


async def _streamed(
    request: web.BaseRequest, pieces: AsyncGenerator[str], content_type: str
) -> web.StreamResponse:
    """Send each piece before the next is made, so that a client that stops reading stops the work."""
    response = web.StreamResponse(
        headers={**_DEBUG_HEADERS, "Content-Type": f"{content_type}; charset=utf-8"}
    )
    async with aclosing(pieces):
        with suppress(ConnectionError):  # the client has left
            await response.prepare(request)
            if request.method != "HEAD":
                async for piece in pieces:
                    await response.write(piece.encode())
    return response


def _same_socket(first: ListenAddress, second: ListenAddress) -> bool:
    """Return whether two addresses mean one socket. Each address with port 0 gets a port of its own."""
    return (first.host, first.port) == (second.host, second.port) and first.port != 0


def _describe_listen_error(error: OSError) -> str:
    known = {
        errno.EADDRINUSE: "the port is in use",
        errno.EACCES: "it is not allowed",
        errno.EADDRNOTAVAIL: "this machine has no such address",
    }
    return known.get(error.errno or 0, error.strerror or str(error))


_ADDRESS = re.compile(r"(?:\[([0-9a-fA-F:.]+)\]|([^:\[\]\s]*)):([0-9]{1,5})", re.ASCII)
_HIGHEST_PORT = 65_535


@dataclass(frozen=True, slots=True)
class ListenAddress:
    """Where to listen. A `host` of None stands for all interfaces, and a `port` of 0 for any free port."""

    host: str | None
    port: int
    flag: str
    """The option that it came from, for errors."""

    @property
    def on_loopback(self) -> bool:
        """Whether only this machine can reach the address."""
        return is_loopback(self.host or "")

    def __str__(self) -> str:
        host = f"[{self.host}]" if self.host and ":" in self.host else self.host or ""
        return f"{host}:{self.port}"


def parse_address(text: str, flag: str) -> ListenAddress | None:
    """Return the address in an option's value. Raises `InputError` if it is invalid.

    The result is None for `0` and `false`, which switch the endpoint off.
    """
    if text in ("0", "false"):
        return None
    match = _ADDRESS.fullmatch(text)
    if match is None or int(match.group(3)) > _HIGHEST_PORT:
        raise InputError(
            f"{flag} {text!r} is not a valid address: write host:port or :port, or 0 to switch it off"
        )
    return ListenAddress(match.group(1) or match.group(2) or None, int(match.group(3)), flag)
