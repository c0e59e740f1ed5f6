"""The gauge of the oldest Run that is placed and has not started."""

import pytest
from virtual.scheduler_cluster import SchedulerCluster

from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.harness import RUNS
from tests.cluster.played import scheduler_scene
from tests.cluster.scheduler.scrapes import shown

GAUGE = "oldest_unstarted_seconds"


@scheduler_scene()
async def test_the_age_continues_with_a_new_leader_until_the_run_starts(site: SchedulerCluster) -> None:
    site.pod("py-0")
    site.run("r")
    assert shown(site, GAUGE) == {}, "it does not decide yet"
    site.start()
    await site.passes(30)
    await site.end_scheduler()
    site.succeed()
    site.start()
    await site.passes(30)
    assert shown(site, GAUGE) == {"": pytest.approx(60, abs=2)}

    site.server.change(RUNS, NAMESPACE, "r", {"status": {"phase": "Running"}})
    await site.passes(1)
    assert shown(site, GAUGE) == {"": 0}
