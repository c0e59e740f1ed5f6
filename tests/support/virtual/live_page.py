"""The live page of a site's scheduler, without HTTP."""

import html
import re
from urllib.parse import parse_qsl

from kruntimes_core.server.web.live_page import LivePage, OnCluster
from virtual.scheduler_cluster import SchedulerCluster


async def view(site: SchedulerCluster, address: str, on_cluster: OnCluster | None = None) -> str:
    """The HTML of an address such as `/ui/run?run=a`."""
    path, _, query = address.partition("?")
    content = LivePage(site.scheduler, site.clock, on_cluster).pages()[path](dict(parse_qsl(query)))
    assert not isinstance(content, tuple)
    return str((await content)[0])


def text_of(page: str) -> str:
    """The words of a page, with one space between them."""
    page = re.sub(r'<span class="word">([^<]*)</span>', r"\1", page)
    return " ".join(html.unescape(re.sub(r"<[^>]*>", " ", page)).split())
