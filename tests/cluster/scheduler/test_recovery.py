"""A scheduler logs and counts a stuck Run, and places it."""

from virtual.scheduler_cluster import SchedulerCluster
from virtual.time import InlinePlanner, run_virtual

from kruntimes_core.engine.plugin_work import PluginWork
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.plugin_execution.worker_and_watchdog import Done
from scraping import scraped


class Forgetful(InlinePlanner):
    """Loses its first piece of work."""

    lost = False

    def submit(self, work: PluginWork, done: Done) -> None:
        if self.lost:
            super().submit(work, done)
        self.lost = True


def test_a_stuck_run_is_named_in_the_log_and_counted(profiles: Profiles) -> None:
    async def main() -> None:
        site = SchedulerCluster(profiles, plugin_worker=Forgetful())
        site.pod("py-0")
        site.run("r1")
        site.start()
        await site.passes(240)
        await site.end_scheduler()
        assert site.pod_of("r1") == "py-0"
        assert site.log.count("a run was stuck and is read again run=team-a/r1 stage=scheduling") == 1
        assert b'stuck_runs_total{stage="scheduling"} 1.0' in scraped(site.scheduler.metrics)

    run_virtual(main())
