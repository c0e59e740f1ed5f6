"""Holds, shares and limits in `why`, `queue`, `plan` and the page, with Backfill and FairShare."""

import json
from datetime import datetime, timedelta

import pytest
import yaml
from virtual.live_page import text_of, view
from virtual.scheduler_cluster import play

from kruntimes_core.cli.main import main
from kruntimes_core.framework.configuration import Configuration, build_profiles
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.testing.objects import pod_object, run_object
from tests.cluster.why_and_queue.terminal import Terminal

PLUGINS = {
    "enabled": [
        {"name": "Backfill", "arguments": {"afterSeconds": 0}},
        {"name": "FairShare", "arguments": {"limits": {"red": {"cpu": 2}}}},
    ]
}
CAPACITY = {"runs": "8", "cpu": "8"}
ACTIVE = [("serve", "blue", 4), ("etl", "red", 2)]
WAITING = [("large", "green", 8), ("b1", "blue", 1), ("b2", "blue", 1), ("b3", "blue", 1), ("r1", "red", 1)]


def fields(tenant, cpu, **spec):
    return {"labels": {"tenant": tenant}, "requests": {"cpu": cpu}, "spec": spec}


@pytest.fixture
def competing(capsys):
    """Plays a scene in which py-0 is held for `large`, and the tenant red has reached its limit."""

    def played(scene, **spec):
        async def populated(site):
            site.pod("py-0", capacity=CAPACITY)
            site.start()
            for name, tenant, cpu in ACTIVE:
                site.run(name, **fields(tenant, cpu, **spec))
            for name, tenant, cpu in WAITING:
                await site.passes(1)
                site.run(name, **fields(tenant, cpu))
            await site.passes(1)
            await scene(site, Terminal(site, capsys))

        play(build_profiles(Configuration.model_validate({"plugins": PLUGINS}), PluginRegistry()), populated)

    return played


def test_queue_shows_that_a_holder_is_retried_on_change_or_after_a_delay(competing):
    async def scene(site, terminal):
        lines = (await terminal.kruntimes("queue -n team-a"))[1].splitlines()
        assert "on change or in 5s" in next(line for line in lines if "InsufficientCapacity" in line)

    competing(scene)


def test_queue_shows_the_hold_the_limit_and_the_shares(competing):
    async def scene(site, terminal):
        site.run("huge", **fields("red", 3))
        await site.passes(1)
        lines = (await terminal.kruntimes("queue -n team-a"))[1].splitlines()
        assert lines[0] == "6 pending Runs: 1 rejected for good by a plugin, 5 waiting"
        assert lines[lines.index("") :] == [
            "",
            "Hold in py: py-0 is held for the Run large, "
            "which starts when enough of the Runs there have ended",
            "",
            "Limit in py: FairShare blocks 1 Run of the tenant red: "
            "LimitReached (cpu: 2 in use + 1 requested > limit 2)",
            "Limit in py: FairShare blocks 1 Run of the tenant red: "
            "LargerThanLimit (cpu: 3 requested > limit 2)",
            "",
            "RUNTIME   TENANT   WAITING   HAS HAD               USES",
            "py        blue     3         more than its share   50% (cpu=4 of 8, runs=1 of 8)",
            "py        red      2         its share             25% (cpu=2 of 8, runs=1 of 8)",
            "py        green    1         less than its share   nothing",
        ]
        for key in ("holds", "shares", "limits"):
            assert (await terminal.document("queue -n other"))[key] == []

    competing(scene)


def test_the_listing_numbers_runs_per_tenant_and_includes_every_tenant(competing):
    async def scene(site, terminal):
        _, shown, _ = await terminal.kruntimes("queue -n team-a -o wide --max-runs 4")
        rows = [line.split()[:4] for line in shown.partition("PLACE")[2].splitlines()[1:5]]
        assert [" ".join(row) for row in rows] == [
            "1 large py green",
            "1 b1 py blue",
            "1 r1 py red",
            "2 b2 py blue",
        ]

    competing(scene)


@pytest.mark.heavy
def test_why_derives_the_latest_start_of_a_holder_from_run_timeouts(competing):
    async def scene(site, terminal):
        answer = await terminal.document("why team-a/large")
        [hold], now = answer["holds"], datetime.fromisoformat(answer["now"])
        assert (hold["run"], hold["pod"], hold["bars"]) == ("large", "py-0", False)
        assert datetime.fromisoformat(hold["latestStart"]) == now + timedelta(seconds=60 - 6)
        await site.passes(60)
        assert "the Runs there have not ended yet" in (await terminal.kruntimes("why team-a/large"))[1]

    competing(scene, timeout="60s")


@pytest.mark.heavy
def test_why_says_what_keeps_this_run_waiting(competing):
    async def scene(site, terminal):
        _, shown, _ = await terminal.kruntimes("why team-a/b3 -o wide")
        assert "This Run could delay large, so it does not go there." in shown
        assert "Share: its tenant blue uses 50% of the Runtime (cpu=4 of 8, runs=1 of 8) and has 3 " in shown
        assert "2 Runs of its tenant are ahead of it" in shown
        assert "Limit:" not in shown
        _, shown, _ = await terminal.kruntimes("why team-a/r1 -o wide")
        assert "Limit: FairShare does not admit the Run (cpu: 2 in use + 1 requested > limit 2)." in shown
        for line in ("why team-a/serve", "why team-a/r1 --without FairShare"):
            answer = await terminal.document(line)
            assert (answer["holds"], answer["share"], answer["limit"]) == ([], None, None)

    competing(scene)


@pytest.mark.heavy
def test_the_page_shows_holds_limits_and_shares_and_escapes_tenant_names(competing):
    async def scene(site, terminal):
        text = text_of(await view(site, "/"))
        assert "Latest start large py-0 team-a/py" in text
        assert "LimitReached from FairShare cpu: 2 in use + 1 requested > limit 2 red" in text
        assert "blue team-a/py 50% more than its share 3 cpu=4 of 8" in text
        assert "Shares of the tenants" not in await view(site, "/?runtime=other")
        all_tables = ["holds", "limits", "shares"]
        for search, tables in {"green": ["shares"], "red": all_tables[1:], "py-0": ["holds"]}.items():
            page = await view(site, f"/?search={search}")
            assert [table for table in all_tables if f'id="{table}"' in page] == tables
            assert "blue" not in page
            assert "No row matches" not in page
        assert "py-0 is held for the Run large" in text_of(await view(site, "/ui/run?run=b1"))
        # An API server refuses this value, but the page must not rely on that.
        group = site.scheduler.engine.groups.of_runtime("team-a", "py").groups["blue"]
        group.name = "<i>blue"
        for address in ("/", "/ui/run?run=b1"):
            assert "&lt;i&gt;blue" in await view(site, address)

    competing(scene)


@pytest.mark.heavy
def test_a_plan_on_files_says_which_run_holds_which_pod(tmp_path, capsys):
    objects = [pod_object("py-0", capacity=CAPACITY)]
    objects += [run_object(name, pod="py-0", **fields(tenant, cpu)) for name, tenant, cpu in ACTIVE]
    objects += [run_object(name, **fields(tenant, cpu)) for name, tenant, cpu in (WAITING[0], WAITING[-1])]
    dump, config = tmp_path / "dump.yaml", tmp_path / "config.yaml"
    dump.write_text(yaml.safe_dump_all(objects))
    head = {"apiVersion": "kruntimes.io/config/v1", "kind": "SchedulerConfiguration"}
    config.write_text(yaml.safe_dump(head | {"plugins": PLUGINS}))

    def shown(*more):
        main(["plan", "-f", str(dump), "--config", str(config), *more])
        return capsys.readouterr().out

    assert "Hold in team-a/py: py-0 is held for the Run large" in shown()
    assert "team-a/py green 1 less than its share nothing" in " ".join(shown().split())
    assert [(one["run"], one["pod"]) for one in json.loads(shown("-o", "json"))["holds"]] == [
        ("large", "py-0")
    ]
    assert "the tenant's limit is reached (cpu: 2 in use" in shown("--explain", "r1")
