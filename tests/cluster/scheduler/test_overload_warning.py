"""The log says which Runtime and plugin keep a scheduler busy with retries."""

import pytest
from virtual.scheduler_cluster import play

from kruntimes_core import Reject
from kruntimes_core.testing.plugins import fake_plugin, profiles_of, supplied_plugins
from tests.cluster.scheduler.slow_worker import SlowWorker

WARNING = "retries that find no pod are delaying other runs"


@pytest.mark.parametrize(("changes", "warnings"), [(1, 0), (25, 1), (45, 2)])
def test_a_lasting_overload_is_logged_once_a_minute(changes, warnings):
    def reject_by_name(snapshot, run):
        return Reject("OtherPool") if run.name.startswith("waiting") else None

    rule = fake_plugin("Pools", reasons=["OtherPool"], filter=reject_by_name)

    async def scene(site):
        for number in range(5):
            site.run(f"waiting-{number}")
        site.start()
        await site.passes(7)
        for number in range(changes):
            site.pod("py-0", labels={"edition": str(number)})
            await site.passes(2)
        await site.passes(5)
        assert site.log.count(WARNING) == warnings
        assert site.log.count(f"{WARNING} runtime=team-a/py plugin=Pools") == warnings

    play(profiles_of(*supplied_plugins(), rule), scene, plugin_worker=SlowWorker(usual=0.7))
