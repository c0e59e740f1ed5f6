"""Runs that only one of the two schedulers places, and which plugin keeps the other from it."""

import re
from datetime import timedelta

import pytest
from virtual.scheduler_cluster import SchedulerCluster

from kruntimes_core.cluster.dry_run.report import DifferenceKind, Hint
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.framework.hook_results import Reject
from kruntimes_core.testing.builders import NOW
from kruntimes_core.testing.objects import time_text
from kruntimes_core.testing.plugins import fake_plugin, profiles_of
from scraping import scraped
from tests.cluster.dry_run.scene import PATIENCE_SECONDS, Beside, play_dry_run
from tests.cluster.played import dry_run_scene


def cycles(site: SchedulerCluster) -> int:
    """How many plans there were."""
    shown = scraped(site.scheduler.metrics).decode()
    (number,) = re.findall(r"^kruntimes_scheduler_sync_duration_seconds_count (\S+)$", shown, re.MULTILINE)
    return int(float(number))


@dry_run_scene()
async def test_it_is_a_difference_if_the_other_scheduler_places_a_waiting_run(
    site: SchedulerCluster, other: Beside
) -> None:
    await other.starts_with("r1", pods={"py-0": 1}, placed={"first": "py-0"})
    other.binds("r1", "py-0")
    found = await other.sees()
    assert (found.kind, found.plugin) == (DifferenceKind.PLACED_WAITING, "RuntimePodAvailability")
    assert (found.reason, found.ours, found.theirs) == ("InsufficientCapacity", "waiting", "py-0")
    assert "plugin=RuntimePodAvailability reason=InsufficientCapacity" in site.log


@dry_run_scene()
async def test_a_bind_of_a_waiting_run_to_an_unseen_pod_is_reported_as_pod_unknown(
    site: SchedulerCluster, other: Beside
) -> None:
    await other.starts_with("r1")
    site.api.lag_seconds["pods"] = 5
    site.pod("py-0")
    other.binds("r1", "py-0")
    assert (await other.sees()).kind is DifferenceKind.POD_UNKNOWN


@dry_run_scene()
async def test_a_bind_is_not_compared_if_the_other_scheduler_uses_freed_capacity_first(
    site: SchedulerCluster, other: Beside
) -> None:
    await other.starts_with("r1", pods={"py-0": 1}, placed={"first": "py-0"})
    site.end("first")
    other.binds("r1", "py-0")
    await site.passes(1)
    assert other.counts() == (0, 0, {"before": 1})


def test_a_bind_of_a_run_that_reserve_always_rejects_is_attributed_to_that_plugin() -> None:
    refusing = fake_plugin(
        "Quota", reasons=["Spent"], stateful=True, reserve=lambda dry_run: Reject("Spent", "none left")
    )

    async def scene(site: SchedulerCluster, other: Beside) -> None:
        await other.starts_with("r1", pods={"py-0": 1})
        other.binds("r1", "py-0")
        found = await other.sees()
        assert (found.kind, found.plugin, found.reason) == (DifferenceKind.PLACED_WAITING, "Quota", "Spent")

    play_dry_run(profiles_of(refusing), scene)


@pytest.mark.parametrize(("pod", "plugin"), [("py-1", "Rate"), ("py-2", "Closed")])
def test_a_pod_that_was_not_tried_is_attributed_to_reserve_unless_a_filter_rejects_it(pod, plugin) -> None:
    closed = fake_plugin(
        "Closed", reasons=["No"], filter=lambda pod: Reject("No") if pod.name == "py-2" else None
    )
    rate = fake_plugin(
        "Rate", reasons=["No"], reserve=lambda now, dry_run: Reject("No", retry_at=now + timedelta(minutes=1))
    )

    async def scene(site: SchedulerCluster, other: Beside) -> None:
        await other.starts_with("r1", pods={"py-0": 1, "py-1": 1, "py-2": 1})
        other.binds("r1", pod)
        found = await other.sees()
        assert (found.kind, found.plugin) == (DifferenceKind.PLACED_WAITING, plugin)

    play_dry_run(profiles_of(closed, rate), scene)


def test_it_is_a_difference_if_the_other_scheduler_places_a_run_for_which_a_plugin_fails() -> None:
    def broken(pod: object) -> None:
        raise RuntimeError("no")

    async def scene(site: SchedulerCluster, other: Beside) -> None:
        await other.starts_with("r1", pods={"py-0": 1}, seconds=0.5)
        other.binds("r1", "py-0")
        found = await other.sees()
        assert (found.kind, found.plugin, found.reason) == (
            DifferenceKind.PLACED_HELD_BACK,
            "Broken",
            "PluginError",
        )
        assert (found.detail, found.ours) == ("RuntimeError: no", "backoff")

    play_dry_run(profiles_of(fake_plugin("Broken", filter=broken)), scene)


@dry_run_scene()
async def test_it_is_a_difference_if_the_other_scheduler_places_a_run_in_its_retry_delay(
    site: SchedulerCluster, other: Beside
) -> None:
    stopped = {"type": "Running", "status": "False", "lastTransitionTime": time_text(NOW)}
    await other.starts_with(
        "r1", pods={"py-0": 1}, seconds=0.5, status={"attempt": 3, "conditions": [stopped]}
    )
    other.binds("r1", "py-0")
    found = await other.sees()
    assert (found.kind, found.reason) == (DifferenceKind.PLACED_HELD_BACK, "RetryDelay")


@dry_run_scene()
async def test_it_is_a_difference_if_the_other_scheduler_leaves_a_run_waiting_that_fits(
    site: SchedulerCluster, other: Beside
) -> None:
    await other.starts_with("r1", pods={"py-0": 1})
    other.lets_wait("r1", "waiting for a\nmiracle")
    await site.passes(PATIENCE_SECONDS - 3)
    assert other.counts() == (0, 0, {})
    await site.passes(3)
    found = await other.sees()
    assert (found.kind, found.ours, found.theirs) == (DifferenceKind.LEFT_WAITING, "py-0", "pending")
    assert found.detail == "waiting for a\nmiracle"
    assert r"waiting for a\nmiracle" in site.log


@dry_run_scene()
async def test_a_run_that_was_left_waiting_releases_its_reservation(
    site: SchedulerCluster, other: Beside
) -> None:
    await other.starts_with("r1", "r2", pods={"py-0": 1}, seconds=PATIENCE_SECONDS + 2)
    assert [one.run.name for one in other.differences] == ["r1"]
    # Its capacity is free again: the next one would get it.
    other.binds("r2", "py-0")
    await site.passes(1)
    assert other.counts() == (1, 1, {})


@pytest.mark.heavy
def test_a_run_that_was_left_waiting_is_reported_once_and_retried_with_backoff(profiles: Profiles) -> None:
    longest_backoff = 60

    async def scene(site: SchedulerCluster, other: Beside) -> None:
        await other.starts_with("r1", pods={"py-0": 1}, seconds=PATIENCE_SECONDS + 2)
        before = cycles(site)
        await site.passes(900)
        assert cycles(site) - before == 900 // (PATIENCE_SECONDS + longest_backoff)
        assert len(other.differences) == 1

    play_dry_run(profiles, scene)


@dry_run_scene()
async def test_a_late_bind_of_a_run_that_was_left_waiting_is_not_compared(
    site: SchedulerCluster, other: Beside
) -> None:
    await other.starts_with("r1", pods={"py-0": 1}, seconds=PATIENCE_SECONDS + 2)
    other.binds("r1", "py-0")
    await site.passes(1)
    assert other.counts() == (0, 1, {"late": 1})
    # The next attempt is a new question.
    site.change("r1", status={"phase": "Pending", "assignedPod": None, "assignedPodUID": None})
    await site.passes(1)
    other.binds("r1", "py-0")
    await site.passes(1)
    assert other.counts() == (1, 1, {"late": 1})


@dry_run_scene()
async def test_a_run_left_waiting_because_of_an_earlier_difference_gets_the_follows_hint(
    site: SchedulerCluster, other: Beside
) -> None:
    await other.starts_with("r1", "r2", pods={"py-0": 1, "py-1": 1})
    other.binds("r1", "py-1")
    await site.passes(PATIENCE_SECONDS + 2)
    assert (await other.sees(only="r2")).hints == (Hint.FOLLOWS,)


@dry_run_scene()
async def test_a_run_that_changes_meanwhile_is_decided_anew(site: SchedulerCluster, other: Beside) -> None:
    await other.starts_with("r1", pods={"py-0": 1}, seconds=PATIENCE_SECONDS / 2)
    site.change("r1", metadata={"labels": {"app": "b"}})
    await site.passes(PATIENCE_SECONDS - 3)
    assert other.counts() == (0, 0, {"changed": 1})
    other.binds("r1", "py-0")
    await site.passes(1)
    assert other.counts() == (1, 0, {"changed": 1})


@dry_run_scene()
async def test_a_deleted_run_is_not_compared_and_releases_its_reservation(
    site: SchedulerCluster, other: Beside
) -> None:
    await other.starts_with("r1", pods={"py-0": 1})
    site.delete("r1")
    site.run("r2")
    await site.passes(1)
    assert other.counts() == (0, 0, {"gone": 1})
    other.binds("r2", "py-0")
    await site.passes(1)
    assert other.counts() == (1, 0, {"gone": 1})


@dry_run_scene()
async def test_a_recreated_run_is_compared_as_a_new_run(site: SchedulerCluster, other: Beside) -> None:
    await other.starts_with("r1", pods={"py-0": 1}, uid="old")
    site.run("r1", uid="new")
    await site.passes(1)
    other.binds("r1", "py-0")
    await site.passes(1)
    assert other.counts() == (1, 0, {"gone": 1})


@dry_run_scene()
async def test_decisions_that_are_open_at_shutdown_count_as_not_compared(
    site: SchedulerCluster, other: Beside
) -> None:
    await other.starts_with("r1", pods={"py-0": 1})
    await site.end_scheduler()
    assert other.counts() == (0, 0, {"stopped": 1})
    assert other.comparer.unsent == 0
