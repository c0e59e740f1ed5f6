"""The live page of a busy cluster. With SCREENSHOTS=FOLDER the test saves the picture of the README."""

from concurrent.futures import ThreadPoolExecutor

from playwright.sync_api import Browser, Route, expect
from virtual.busy_morning import busy_morning
from virtual.live_page import view
from virtual.scheduler_cluster import SchedulerCluster, play

from kruntimes_core.framework.configuration import Configuration, build_profiles
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.server.web.rendering import ASSETS, asset
from tests.browser.accessibility import check_accessible


def test_the_page_of_a_busy_cluster_is_accessible(browser: Browser) -> None:
    pages = []

    async def scene(site: SchedulerCluster) -> None:
        await busy_morning(site)
        await site.scheduler.missing_pods.refresh(await site.scheduler.read_pending_groups())
        pages.append(await view(site, "/"))

    def serve(route: Route) -> None:
        name = route.request.url.partition("/ui/static/")[2]
        # Without its scripts the page does not subscribe to updates, which nobody would send.
        body = pages[0] if not name else "" if name.endswith(".js") else asset(name)
        route.fulfill(body=body, content_type=ASSETS.get(name, "text/html"))

    # Playwright has an event loop in this thread already.
    with ThreadPoolExecutor(1) as thread:
        thread.submit(play, build_profiles(Configuration(), PluginRegistry()), scene).result()
    with browser.new_page(viewport={"width": 1280, "height": 640}) as page:
        page.route("**/*", serve)
        page.goto("http://127.0.0.1/")
        expect(page.get_by_text("all in about")).to_have_count(2)
        check_accessible(page, "live-page")
