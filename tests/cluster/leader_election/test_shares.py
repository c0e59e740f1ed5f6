"""Fair shares last, whatever happens to the watches or the Lease meanwhile."""

import pytest
from virtual.calls import always, status
from virtual.scheduler_cluster import play

from kruntimes_core.framework.configuration import Configuration, build_profiles
from kruntimes_core.framework.plugin_registry import PluginRegistry
from tests.cluster.leader_election.replicated_cluster import ReplicatedCluster


async def nothing(site):
    pass


async def cut_the_watches(site):
    for stream in site.api.streams:
        stream.cut()


async def lose_the_lease(site):
    site.api.faults.append(always(("put", "leases"), status(500)))
    await site.passes(11)
    site.api.faults.clear()


@pytest.mark.heavy
@pytest.mark.parametrize(("event", "terms"), [(nothing, 1), (cut_the_watches, 1), (lose_the_lease, 2)])
def test_shares_outlast_a_cut_watch_and_a_new_term(event, terms):
    async def scene(site):
        only = site.replica("only")
        site.pod("py-0", runs=1)
        await site.passes(5)
        site.run("long", labels={"tenant": "heavy"})
        await site.passes(1)
        waiting = [f"{tenant}-{number}" for number in range(5) for tenant in ("heavy", "light")]
        for name in waiting:
            site.run(name, labels={"tenant": name.partition("-")[0]})
        await site.passes(600)
        await event(site)
        await site.passes(5)
        order = ["long"]
        for _ in range(4):
            site.end(order[-1])
            await site.passes(60)
            order += [name for name in waiting if site.pod_of(name) and name not in order]
        assert only.elector.terms == terms
        assert all(name.startswith("light") for name in order[1:]), order

    configuration = Configuration.model_validate({"plugins": {"enabled": ["FairShare"]}})
    play(build_profiles(configuration, PluginRegistry()), scene, on=ReplicatedCluster)
