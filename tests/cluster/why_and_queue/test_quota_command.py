"""`kruntimes quota`, its table on the live page, its gauges, and the limit in a Run's message."""

import pytest
from virtual.live_page import text_of
from virtual.scheduler_cluster import play

from kruntimes_core.framework.configuration import Configuration, build_profiles
from kruntimes_core.framework.plugin_registry import PluginRegistry
from tests.cluster.why_and_queue.terminal import Terminal

LIMITS = {"licence": {"matlab": {"runs": 2}}, "tenant": {"*": {"gpu": 4}, "free": {}, "": {"memory": "8Gi"}}}
PLUGINS = [
    {"name": "Quota", "arguments": {"limits": LIMITS}},
    {"name": "FairShare", "arguments": {"limits": {"red": {"runs": 3}}}},
    {"name": "PrioritySort", "arguments": {"urgentFrom": 10}},
]
MATLAB, RED, BLUE = {"licence": "matlab"}, {"tenant": "red"}, {"tenant": "blue"}


@pytest.fixture
def company(capsys):
    """Plays a scene in which two namespaces use both seats, and five Runs wait for them."""

    def played(scene):
        async def populated(site):
            for namespace in ("team-a", "secret"):
                capacity = {"runs": "16", "gpu": "16"}
                site.pod("py-0", namespace=namespace, uid=f"in-{namespace}", capacity=capacity)
            site.start()
            for name, labels, gpus in [
                ("secret-active", MATLAB | BLUE, 3),
                ("active", MATLAB | RED, 1),
                ("secret-red", RED, 0),
                ("secret-red-too", RED, 0),
                ("unlimited", {"tenant": "free"}, 6),
                ("first", MATLAB, 0),
                ("second", MATLAB, 0),
                ("secret-first", MATLAB, 0),
                ("secret-second", MATLAB, 0),
                ("incident", MATLAB | {"priority": "10"}, 0),
                ("two-gpus", BLUE, 2),
                ("huge", BLUE, 5),
            ]:
                namespace = "secret" if "secret" in name else "team-a"
                site.run(name, namespace=namespace, labels=labels, requests={"gpu": gpus} if gpus else {})
                await site.passes(1)
            await scene(site, Terminal(site, capsys))

        configuration = Configuration.model_validate({"plugins": {"enabled": PLUGINS}})
        play(build_profiles(configuration, PluginRegistry()), populated)

    return played


async def lines(terminal, line):
    code, shown, _ = await terminal.kruntimes(line)
    assert code == 0
    return [" ".join(row.split()) for row in shown.splitlines()]


def message(site, name):
    return site.scheduler.engine.find("team-a", name).observation.message


def test_the_table_the_page_and_the_gauges_have_each_limit(company):
    async def scene(site, terminal):
        assert await lines(terminal, "quota -A") == [
            "FOR NAMESPACE PLUGIN RESOURCE USED LIMIT WAITING",
            "licence=matlab (all) Quota runs 2 2 5",
            "Runs without tenant (all) Quota memory 0 8Gi 0",
            "tenant=blue (all) Quota gpu 3 4 1",
            "tenant=red (all) Quota gpu 1 4 0",
            "tenant=red secret FairShare runs 2 3 0",
            "tenant=red team-a FairShare runs 1 3 0",
        ]
        assert terminal.metric("quota_used") == {
            "Quota licence matlab runs": 2,
            "Quota tenant * gpu": 3,
            "FairShare tenant red runs": 2,
        }
        assert terminal.metric("quota_limit")["Quota tenant  memory"] == 8 * 2**30
        assert "licence=matlab from Quota all runs 2 of 2 5" in text_of(await terminal.page("/"))

    company(scene)


@pytest.mark.heavy
def test_the_claimants_are_listed_in_the_order_in_which_they_get_the_seats(company):
    async def scene(site, terminal):
        (row,) = (await terminal.document("quota licence=matlab -A"))["limits"]
        assert [run["name"] for run in row["active"]["runs"]] == ["secret-active", "active"]
        assert len(row["claimants"]["runs"]) == 5
        ending = row["active"]["runs"][0]
        for claimant in row["claimants"]["runs"]:
            site.delete(ending["name"], namespace=ending["namespace"])
            await site.passes(1)
            assert (
                site.scheduler.engine.find(claimant["namespace"], claimant["name"]).observation.phase
                != "Pending"
            )
            ending = claimant

    company(scene)


@pytest.mark.heavy
def test_the_runs_of_other_namespaces_are_only_counted(company):
    async def scene(site, terminal):
        assert (await lines(terminal, "quota licence=matlab -n team-a --max-runs 2"))[3:] == [
            "Using runs for licence=matlab: 2 Runs, 1 of them in other namespaces (-A names them)",
            "RUN NAMESPACE TENANT REQUEST AGE",
            "active team-a red 1 11s",
            "",
            "Waiting for runs for licence=matlab: 5 Runs, 2 of them in other namespaces (-A names them)",
            "PLACE RUN NAMESPACE TENANT URGENCY REQUEST AGE",
            "1 incident team-a <none> 10 1 12s",
            "3 first team-a <none> <none> 1 12s",
            "and 1 more: raise --max-runs",
        ]
        assert "secret" not in "".join(await lines(terminal, "quota -n team-a -o json"))
        assert (await lines(terminal, "quota tenant=idle"))[1:] == ["tenant=idle (all) Quota gpu 0 4 0"]

    company(scene)


@pytest.mark.heavy
def test_a_value_without_a_limit_is_bad_input(company):
    async def scene(site, terminal):
        for argument, problem in {
            "licence=matlb": "no limit applies to licence=matlb: did you mean licence=matlab?",
            "tenant=free": "no limit applies to tenant=free",
            "matlab": "write LABEL=VALUE",
            "tenant=*": "write LABEL=VALUE",
        }.items():
            code, shown, error = await terminal.kruntimes(f"quota {argument}")
            assert (code, shown, error.count("\n")) == (2, "", 1)
            assert problem in error

    company(scene)


@pytest.mark.heavy
def test_a_message_names_its_limit_for_as_long_as_that_blocks_the_run(company):
    async def scene(site, terminal):
        assert message(site, "first").endswith("the quota is used up (limit 2 of runs for licence=matlab)")
        assert message(site, "huge").endswith("requests more (limit 4 of gpu for tenant=blue)")
        for name in ("first", "second", "incident", "active"):
            site.delete(name)
        for name in ("secret-first", "secret-second"):
            site.delete(name, namespace="secret")
        site.run("both", labels=MATLAB | BLUE, requests={"gpu": 2})
        await site.passes(2)
        blocked = message(site, "both")
        assert blocked.endswith("(limit 4 of gpu for tenant=blue)")
        # Now the limit that is checked first is full too. No sweep and no equal Run changes the message.
        site.run("last-seat", labels=MATLAB)
        await site.passes(1)
        site.run("equal", labels=MATLAB | BLUE, requests={"gpu": 2})
        await site.passes(120)
        assert message(site, "both") == message(site, "equal") == blocked
        site.run("next-seat", labels=MATLAB | {"priority": "10"})
        site.delete("two-gpus")
        await site.passes(1)
        site.delete("secret-active", namespace="secret")
        await site.passes(120)
        assert message(site, "both").endswith("(limit 2 of runs for licence=matlab)")

    company(scene)
