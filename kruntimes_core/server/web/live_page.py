"""Serves each view of the live page as a whole page, and as server-sent events that replace its content.

The event loop only collects immutable values from the scheduler. A separate thread filters, sorts and renders
them, so that the loop can go on placing Runs.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from kruntimes_core import __version__
from kruntimes_core.cluster.clock import Clock
from kruntimes_core.cluster.observability.endpoints import OTHER_PATHS, HtmlPageError, Page, PageContent
from kruntimes_core.cluster.scheduler.scheduler import Scheduler
from kruntimes_core.model.messages import InputError
from kruntimes_core.server.web.rendering import ASSETS, asset, link, render
from kruntimes_core.server.web.views import VIEWS, View

UPDATE_SECONDS = 1.0
FULL_RATE_VIEWERS = 5
"""Beyond this many viewers, updates slow down, so that open pages cannot hog the scheduler's CPU."""
OnCluster = Callable[[str], str]
"""Adds to a command line the options that lead to the scheduler's cluster. Any thread may call it."""


class LivePage:
    """The live page of one scheduler. It has no task or listener, and works only during a request."""

    def __init__(self, scheduler: Scheduler, clock: Clock, on_cluster: OnCluster | None = None) -> None:
        """Prepare the page. Without `on_cluster`, its commands act on the reader's current context."""
        self._on_cluster = on_cluster
        self._scheduler = scheduler
        self._clock = clock
        # The loop's default executor must stay free, because the API client resolves host names in it.
        self._renderer = ThreadPoolExecutor(1, "live page")
        self.viewers = 0
        """How many streams of events are open."""

    def pages(self) -> dict[str, Page]:
        """Return the handlers of the views, their event streams and the static files, by path."""
        pages: dict[str, Page] = {f"/ui/static/{name}": partial(_asset, name) for name in ASSETS}
        for view_class in VIEWS:
            pages[view_class.path] = partial(self._page, view_class)
            pages[f"/ui/events/{view_class.name}"] = partial(self._events, view_class)
        pages[OTHER_PATHS] = self._unknown_page
        return pages

    async def _page(self, view_class: type[View], query: Mapping[str, str]) -> PageContent:
        runtimes = self._scheduler.engine.cache.runtimes()
        try:
            view = view_class(self._scheduler, query)
        except InputError as error:
            way_back = link(view_class.path, **view_class.valid_part(query))
            raise await self._error(400, str(error), way_back, "Show the page without it.") from error
        return await self._render(view, "live_page", runtimes=runtimes), "text/html"

    async def _unknown_page(self, _: Mapping[str, str]) -> PageContent:
        raise await self._error(404, "There is no page at this address", "/", "Show the waiting Runs.")

    async def _error(self, status: int, problem: str, way_back: str, label: str) -> HtmlPageError:
        """Return an error whose page has a link with this address and label, and links to the views."""
        page = partial(render, "problem", views=VIEWS, problem=problem, way_back=way_back, label=label)
        html = await asyncio.get_running_loop().run_in_executor(self._renderer, page)
        return HtmlPageError(status, problem, html)

    def _events(self, view_class: type[View], query: Mapping[str, str]) -> PageContent:
        return self._updates(view_class(self._scheduler, query)), "text/event-stream"

    async def _updates(self, view: View) -> AsyncGenerator[str]:
        """Yield the view as a server-sent event at regular intervals, until the scheduler stops."""
        self.viewers += 1
        try:
            yield "retry: 1000\n\n"
            while not self._scheduler.leadership.stopping:
                await asyncio.sleep(UPDATE_SECONDS * max(1, self.viewers / FULL_RATE_VIEWERS))
                # A line break would end the event's data; in these templates it is only white space.
                html = (await self._render(view, "live_view")).replace("\n", " ").replace("\r", " ")
                yield f"event: view\ndata: {html}\n\n"
        finally:
            self.viewers -= 1

    async def _render(self, view: View, template: str, **extra_values: object) -> str:
        """Read the scheduler's state on the loop, and render the template on the rendering thread."""
        scheduler = self._scheduler
        now = self._clock.now()
        content = await view.read(now)
        common_values = extra_values | {
            "view": view,
            "views": VIEWS,
            "filters": view.filters,
            "now": now.wall,
            "knows_cluster": self._on_cluster is not None,
            "on_cluster": self._on_cluster or str,
            "version": __version__,
            "deciding": scheduler.deciding,
            "server_unavailable": scheduler.server_unavailable,
            "pauses": list(map(str, scheduler.pauses.values())),
            "dry_run": scheduler.comparer is not None,
            "failed_checks": [
                check for check in (*scheduler.alive(), *scheduler.ready()) if not check.passes
            ],
        }
        loop = asyncio.get_running_loop()
        return await loop.run_in_executor(
            self._renderer, lambda: render(template, **common_values, **content())
        )


def _asset(name: str, _: object) -> PageContent:
    return asset(name), ASSETS[name]
