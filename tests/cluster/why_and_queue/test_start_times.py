"""How `queue` and the live page show estimated starts, and the age of a count of missing Pods."""

import re
from datetime import datetime, timedelta

import pytest
from virtual.busy_morning import busy_morning
from virtual.live_page import text_of, view
from virtual.scheduler_cluster import SchedulerCluster

from kruntimes_core.cli.queue import cluster_queue
from kruntimes_core.cli.queue.output import queue_lines
from kruntimes_core.explanation.waiting_words import about
from kruntimes_core.model.times import format_time
from kruntimes_core.output.screen import Screen
from tests.cluster.played import scheduler_scene
from tests.cluster.why_and_queue.terminal import Terminal

Capture = pytest.CaptureFixture[str]


def shown(document: dict, *, wide: bool = False) -> str:
    return "\n".join(queue_lines(document, Screen(None), None, wide=wide))


def cells(text: str, heading: str) -> list[dict[str, str]]:
    """The rows of the table that has this heading."""
    lines = [re.split("  +", line) for line in text.splitlines()]
    start = next(place for place, line in enumerate(lines) if heading in line)
    return [
        dict(zip(lines[start], row, strict=True))
        for row in lines[start + 1 :]
        if len(row) == len(lines[start])
    ]


@pytest.mark.heavy
@scheduler_scene()
async def test_queue_and_the_page_show_estimated_starts_only_where_they_exist(
    site: SchedulerCluster, capsys: Capture
) -> None:
    await busy_morning(site)
    document = await Terminal(site, capsys).document("queue -A")
    [builds] = [one for one in document["groups"] if one["oldest"].startswith("build-")]
    last = about(builds["lastExpectedStartSeconds"])
    starts = {row["OLDEST"].partition("-")[0]: row["ALL START IN"] for row in cells(shown(document), "RUNS")}
    assert (starts["build"], starts["report"], starts["train"]) == (last, "unknown", "<none>")
    assert "Start times are estimates" in shown(document)
    runs = [row for row in cells(shown(document, wide=True), "PLACE") if row["RUN"].startswith("build-")]
    assert runs[0]["STARTS IN"] != runs[-1]["STARTS IN"] == last
    assert f"all in {last}" in text_of(await view(site, "/?runtime=py"))
    assert "Estimated start" not in await view(site, "/?namespace=data")


@scheduler_scene()
async def test_a_count_of_missing_pods_says_how_old_it_is(site: SchedulerCluster, capsys: Capture) -> None:
    site.start()
    site.run("a")
    await site.passes(1)
    document = await Terminal(site, capsys).document("queue -A")
    assert "counted" not in shown(document) + await view(site, "/")
    document["now"] = format_time(datetime.fromisoformat(document["now"]) + timedelta(seconds=7))
    assert shown(document).endswith(" (counted 7s ago)")
    site.clock.jump(3)
    assert " (counted 3s ago)" in await view(site, "/")


def test_a_watch_does_not_print_again_because_an_estimate_has_moved(monkeypatch: pytest.MonkeyPatch) -> None:
    def queue(runs: int, seconds: int) -> dict:
        return {
            "apiVersion": "kruntimes.io/queue/v1",
            "basis": {"source": "host"},
            "states": {"waiting": runs},
            "groups": [{"count": runs, "lastExpectedStartSeconds": seconds}],
            "runs": [{"name": "a", "expectedStartSeconds": seconds}],
            **{key: [] for key in ("missingPods", "pausedPods", "holds", "shares", "limits")},
        }

    documents = iter([queue(1, 10), queue(1, 11), queue(2, 20)])
    monkeypatch.setattr(cluster_queue, "sleep", lambda _: None)
    watch = cluster_queue.changes(lambda: next(documents))
    assert [next(watch), next(watch)] == [queue(1, 10), queue(2, 20)]


@pytest.mark.parametrize(
    ("seconds", "text"), [(0, "1s"), (7.4, "7s"), (52, "50s"), (170, "3m"), (3000, "50m"), (14000, "4h")]
)
def test_an_estimate_is_rounded(seconds: float, text: str) -> None:
    assert about(seconds) == f"about {text}"
