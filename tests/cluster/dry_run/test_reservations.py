"""The arguments of `reserve` and `unreserve` in a dry run and in a real scheduler, also at shutdown."""

from virtual.scheduler_cluster import SchedulerCluster, play

from kruntimes_core.framework.profile import ActivePlugin
from kruntimes_core.testing.plugins import fake_plugin, profiles_of
from tests.cluster.dry_run.scene import Beside, play_dry_run

Calls = list[tuple[object, ...]]


def told(calls: Calls) -> ActivePlugin:
    return fake_plugin(
        "Told",
        reserve=lambda run, dry_run: calls.append(("reserve", run.name, dry_run)),
        unreserve=lambda run, dry_run, bound: calls.append(("unreserve", run.name, dry_run, bound)),
    )


def test_hooks_get_the_dry_run_flag_and_each_reserve_gets_an_unreserve() -> None:
    calls: Calls = []

    async def scene(site: SchedulerCluster, other: Beside) -> None:
        await other.starts_with("r1", "r2", pods={"py-0": 2})
        other.binds("r1", "py-0")
        await site.passes(1)
        assert "skipped" not in site.log

    play_dry_run(profiles_of(told(calls)), scene)
    assert calls == [
        ("reserve", "r1", True),
        ("reserve", "r2", True),
        ("unreserve", "r1", True, True),
        ("unreserve", "r2", True, False),
    ]


def test_hooks_without_a_dry_run_parameter_are_skipped_with_one_warning_per_plugin() -> None:
    calls: Calls = []
    old = fake_plugin("Old", reserve=lambda: calls.append(("old",)), unreserve=lambda: calls.append(("old",)))
    half = fake_plugin("Half", reserve=lambda dry_run: None, unreserve=lambda: calls.append(("half",)))

    async def scene(site: SchedulerCluster, other: Beside) -> None:
        await other.starts_with("r1", pods={"py-0": 2})
        assert site.log.count("are skipped") == 1
        site.scheduler.reload(profiles_of(old, half, told(calls)))
        site.run("r2")
        await site.passes(1)
        warned = [line.rpartition("plugin=")[2] for line in site.log.splitlines() if "are skipped" in line]
        assert warned == ["Old", "Half"]

    play_dry_run(profiles_of(old, told(calls)), scene)
    assert [call[0] for call in calls] == ["reserve", "reserve", "unreserve", "unreserve"]


def test_a_scheduler_that_stops_unreserves_a_bind_that_no_watch_has_shown() -> None:
    calls: Calls = []

    async def scene(site: SchedulerCluster) -> None:
        site.pod("py-0")
        site.run("r1")
        site.api.lag_seconds["runs"] = 100
        site.start()
        await site.passes(1)
        assert calls == [("reserve", "r1", False)]

    play(profiles_of(told(calls)), scene)
    assert calls[1:] == [("unreserve", "r1", False, True)]
