"""The scheduler decodes each object that it receives once, and requests only Runtime Pods."""

from collections import Counter
from collections.abc import Callable

import pytest
from pydantic_core import from_json
from virtual.scheduler_cluster import SchedulerCluster

from kruntimes_core.cluster.client import json_body
from kruntimes_core.cluster.client.transport import Call
from kruntimes_core.cluster.scheduler import scheduler
from kruntimes_core.model.decode import Decoder
from tests.cluster.played import scheduler_scene

PODS, RUNS = 20, 30


@pytest.fixture
def read(monkeypatch: pytest.MonkeyPatch) -> Counter[str]:
    """How often the scheduler decoded an object of each kind, and parsed a text of JSON."""
    counts: Counter[str] = Counter()

    class Counted(Decoder):
        """Counts only the scheduler's decoding. The test's server has its own decoder."""

        def __init__(self, *, keeps_specs: bool) -> None:
            super().__init__(keeps_specs=keeps_specs)
            for name in ("run", "pod", "workspace"):
                setattr(self, name, _counted(counts, name, getattr(self, name)))

    monkeypatch.setattr(scheduler, "Decoder", Counted)
    monkeypatch.setattr(json_body, "from_json", _counted(counts, "from_json", from_json))
    return counts


def _counted(counts: Counter[str], name: str, function: Callable[..., object]) -> Callable[..., object]:
    def counted(*arguments: object) -> object:
        counts[name] += 1
        return function(*arguments)

    return counted


async def started(site: SchedulerCluster, counts: Counter[str]) -> None:
    """Start, and count what comes from now on."""
    site.start()
    await site.passes(1)
    counts.clear()


@scheduler_scene()
async def test_startup_decodes_each_object_once(site: SchedulerCluster, read: Counter[str]) -> None:
    for number in range(PODS):
        site.pod(f"py-{number}")
    for number in range(RUNS):
        site.run(f"r{number}", pod="py-0", phase="Succeeded")
    site.start()
    await site.passes(1)
    # A text for the list of each resource.
    assert read == {"pod": PODS, "run": RUNS, "from_json": 3}


@scheduler_scene()
async def test_a_placed_run_is_decoded_once_when_created_and_once_when_bound(
    site: SchedulerCluster, read: Counter[str]
) -> None:
    site.pod("py-0", runs=RUNS)
    await started(site, read)
    for number in range(RUNS):
        site.run(f"r{number}")
    await site.passes(1)
    assert all(site.pod_of(f"r{number}") for number in range(RUNS))
    # The response to the bind is parsed too, to see whether it shows the bind.
    assert read == {"run": 2 * RUNS, "from_json": 3 * RUNS}


@scheduler_scene()
async def test_a_heartbeat_is_decoded_once(site: SchedulerCluster, read: Counter[str]) -> None:
    for number in range(PODS):
        site.pod(f"py-{number}")
    await started(site, read)
    await site.passes(5)
    assert read == {"pod": PODS, "from_json": PODS}


@scheduler_scene()
async def test_a_resumed_watch_lists_and_decodes_no_object_again(
    site: SchedulerCluster, read: Counter[str]
) -> None:
    for number in range(PODS):
        site.pod(f"py-{number}")
        site.run(f"r{number}", pod=f"py-{number}")
    await started(site, read)
    lists = [site.api.count("list", plural) for plural in ("pods", "runs")]
    opened = site.api.count("watch", "runs")
    for stream in site.api.streams:
        stream.cut()
    await site.passes(3)
    assert site.api.count("watch", "runs") == opened + 1
    assert [site.api.count("list", plural) for plural in ("pods", "runs")] == lists
    # One object of each resource, whose list tells whether the server is still the same.
    assert read == {"from_json": 3}


@scheduler_scene()
async def test_watches_ask_only_for_runtime_pods_and_for_bookmarks(site: SchedulerCluster) -> None:
    """Most Pods of a cluster belong to no Runtime. Bookmarks avoid a new list after a quiet period."""
    site.start()
    await site.passes(1)
    asked: dict[tuple[str, str], Call] = {(to.verb, to.plural): call for _, to, call in site.api.calls}
    for verb in ("list", "watch"):
        assert ("labelSelector", "runtime") in asked[verb, "pods"].query
    for plural in ("pods", "runs", "persistentworkspaces"):
        assert ("allowWatchBookmarks", "true") in asked["watch", plural].query
