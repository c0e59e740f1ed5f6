"""Queue keys that cannot be compared stop no Run, so only the log and a metric can show them."""

from virtual.scheduler_cluster import SchedulerCluster, play

from kruntimes_core.testing.plugins import fake_plugin, profiles_of


def test_the_log_shows_one_run_for_each_of_two_incomparable_key_types() -> None:
    async def scene(site: SchedulerCluster) -> None:
        site.start()
        site.pod("py-0", runs=2)
        site.run("odd")
        await site.passes(1)
        site.run("usual")
        await site.passes(1)
        (line,) = [line for line in site.log.splitlines() if "queue_key" in line]
        assert "'soon' for the Run team-a/odd" in line
        assert "1 for the Run team-a/usual" in line
        assert (site.pod_of("odd"), site.pod_of("usual")) == ("py-0", "py-0")

    order = fake_plugin(queue_key=lambda run: "soon" if run.name == "odd" else 1)
    play(profiles_of(order), scene)
