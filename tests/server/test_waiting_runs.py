"""The Runs that the view Waiting lists, in virtual time."""

from __future__ import annotations

import html
import re

import pytest
from virtual.live_page import text_of, view
from virtual.scheduler_cluster import SchedulerCluster

from kruntimes_core.engine import pending_runs
from kruntimes_core.engine.runs import RunEntry
from kruntimes_core.server.web.views.waiting import WaitingView
from tests.server.small_cluster import in_cluster, names_in


async def runs_at(site: SchedulerCluster, address: str) -> list[str]:
    return names_in((await view(site, address)).partition('id="runs"')[2])


async def list_links(site: SchedulerCluster, address: str) -> list[str]:
    return [*map(html.unescape, re.findall(r'href="([^"]*)">List the Runs', await view(site, address)))]


def test_each_row_lists_exactly_its_runs_in_pages() -> None:
    async def scene(site: SchedulerCluster) -> None:
        for number in range(52):
            site.run(f"big-{number:02}", requests={"cpu": 90})
        await site.passes(5)
        [whole] = await list_links(site, "/?tier=never")
        assert (await runs_at(site, whole))[:2] == ["large", "big-00"]
        [following] = re.findall(r'href="([^"]*)">Next', await view(site, whole))
        assert await runs_at(site, html.unescape(following)) == ["big-49", "big-50", "big-51"]
        [split] = await list_links(site, "/?tier=never&rows=groups")
        assert await runs_at(site, f"{split}&page=9") == ["big-50", "big-51"]
        assert "The oldest 50 of 52 Runs" in text_of(await view(site, "/?search=BIG-"))

    in_cluster(scene)


def test_a_search_for_a_name_keeps_to_the_other_filters() -> None:
    found = {"search=old": 2, "search=other/old": 1, "search=er/ol": 1, "search=ol&runtime=sql": 1}
    found |= {"search=old&namespace=other": 1, "search=old&tier=never": 0, "search=none/old": 0}

    async def scene(site: SchedulerCluster) -> None:
        assert {query: len(await runs_at(site, f"/?{query}")) for query in found} == found

    in_cluster(scene)


def test_a_search_finds_a_run_that_is_newer_than_the_rows(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pending_runs, "MANY_CLASSES", 1)
    monkeypatch.setattr(pending_runs, "_REUSE_TICKS_PER_CLASS", 60 * pending_runs.SECOND)

    async def scene(site: SchedulerCluster) -> None:
        await view(site, "/")
        site.run("fresh", runtime="go")
        await site.passes(1)
        assert "fresh" not in await view(site, "/")
        assert await runs_at(site, "/?search=fresh") == ["fresh"]

    in_cluster(scene)


def test_a_search_visits_no_run_on_the_event_loop(monkeypatch: pytest.MonkeyPatch) -> None:
    visits: list[RunEntry] = []

    def visit(entry: RunEntry) -> object:
        if entry.observation.run.name == "second":
            visits.append(entry)
        return entry.observation.run

    async def scene(site: SchedulerCluster) -> None:
        site.run("second", requests={"cpu": 9})
        await site.passes(1)
        monkeypatch.setattr(RunEntry, "run", property(visit))
        on_thread = await WaitingView(site.scheduler, {"search": "secon"}).read(site.clock.now())
        assert not visits
        on_thread()
        assert visits

    in_cluster(scene)
