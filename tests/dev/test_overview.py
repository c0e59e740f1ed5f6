"""The counts and the overview show what the API server accepted."""

from virtual.calls import always, status
from virtual.scheduler_cluster import SchedulerCluster, play

from harness import installed_profiles
from kruntimes_core.dev.overview import ClusterObserver, PhaseCounts
from kruntimes_core.fake_cluster.runtimes.behaviour import Behaviour
from tests.fake_cluster.runtimes.scene import TASK_SECONDS, RuntimeCluster, passes, play_runtimes

BEHAVIOUR = Behaviour(run=(TASK_SECONDS, TASK_SECONDS))


def test_a_run_is_counted_from_its_creation_to_its_end() -> None:
    async def scene(site: RuntimeCluster) -> None:
        counts = PhaseCounts(site.clock)
        site.api.observers.append(counts.note)
        site.runtime()
        await passes(2)
        site.run("r")
        assert (counts.created, dict(+counts.alive), counts.unfinished) == (1, {"Pending": 1}, 1)
        site.bind("r", "py-0")
        await passes(1)
        assert (dict(+counts.alive), dict(counts.placed_on), counts.all_succeeded) == (
            {"Running": 1},
            {"py-0": 1},
            False,
        )
        await passes(TASK_SECONDS)
        assert (dict(+counts.alive), dict(counts.ended), counts.all_succeeded) == ({}, {"Succeeded": 1}, True)
        site.delete("runs", "r")
        assert (counts.created, dict(counts.ended)) == (1, {"Succeeded": 1})
        assert counts.runtimes == {("default", "py")}

    play_runtimes(scene, BEHAVIOUR)


def test_a_retry_on_the_same_pod_counts_but_is_no_placement() -> None:
    async def scene(site: RuntimeCluster) -> None:
        counts = PhaseCounts(site.clock)
        site.api.observers.append(counts.note)
        site.runtime()
        await passes(2)
        site.run("r", retryPolicy={"maxAttempts": 2})
        site.bind("r", "py-0")
        await passes(2 * TASK_SECONDS + 2)
        assert (counts.created, counts.placements, counts.retries) == (1, 1, 1)
        assert (dict(counts.ended), counts.all_succeeded) == ({"Failed": 1}, False)

    play_runtimes(scene, Behaviour(run=(TASK_SECONDS, TASK_SECONDS), failure_rate=1.0))


def test_a_run_deleted_before_its_end_counts_as_unsuccessful() -> None:
    async def scene(site: RuntimeCluster) -> None:
        counts = PhaseCounts(site.clock)
        site.api.observers.append(counts.note)
        site.run("r")
        site.delete("runs", "r")
        assert (counts.created, counts.unfinished, counts.all_succeeded) == (1, 0, False)

    play_runtimes(scene)


def test_the_rate_is_that_of_the_last_ten_seconds() -> None:
    async def scene(site: RuntimeCluster) -> None:
        counts = PhaseCounts(site.clock)
        site.api.observers.append(counts.note)
        site.runtime()
        await passes(20)
        for number in range(5):
            site.run(f"r{number}")
            site.bind(f"r{number}", "py-0")
        assert counts.rate() == 0.5
        await passes(11)
        assert counts.rate() == 0.0

    play_runtimes(scene)


def test_a_bind_is_shown_as_placed_only_if_it_took_effect() -> None:
    async def scene(site: SchedulerCluster) -> None:
        observer = ClusterObserver(site.scheduler.engine, PhaseCounts(site.clock), site.clock)
        site.pod("py-0")
        site.api.faults.append(
            always(("patch", "runs"), status(400, message='admission webhook "a" denied it'))
        )
        site.run("r1")
        site.start()
        await site.passes(10)
        shown = [(one.pod, one.text) for one in observer.overview().decisions]
        assert shown == [(None, "the API server did not take the bind to py-0")]
        site.api.faults.clear()
        await site.passes(20)
        assert observer.overview().decisions[-1].pod == "py-0"

    play(installed_profiles(), scene)
