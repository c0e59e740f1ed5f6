"""`kruntimes queue` and `/queue`: from a scheduler, by a plan on live objects, and as a watch."""

import json
from collections.abc import Callable
from urllib.error import HTTPError

import pytest
import yaml
from engine_scenes import NO_PODS_MESSAGE
from virtual.scheduler_cluster import SchedulerCluster

from embedded.bodies import run_body
from kruntimes_core.cli.main import main
from kruntimes_core.cli.queue import cluster_queue
from kruntimes_core.cli.queue.output import queue_lines
from kruntimes_core.output.screen import Screen
from scraping import scraped
from tests.cli.workstation import Workstation, here
from tests.cluster.played import scheduler_scene
from tests.cluster.why_and_queue.terminal import Terminal

__all__ = ["here"]
Capture = pytest.CaptureFixture[str]


@scheduler_scene()
async def test_queue_prints_wide_narrow_empty_and_yaml_output(
    site: SchedulerCluster, capsys: Capture
) -> None:
    terminal = Terminal(site, capsys)
    site.start()
    site.run("elsewhere", namespace="team-b")
    for name in "cabd":
        await site.passes(1)
        site.run(name, requests={"runs": 2 if name == "a" else 1})
    await site.passes(1)
    _, shown, _ = await terminal.kruntimes("queue -n team-a -o wide --max-runs 3")
    assert shown.splitlines() == [
        "4 pending Runs: 4 waiting",
        "RUNTIME   RUNS   FITS      REASON          AGE   NEXT TRY    OLDEST   NEEDS",
        "py        3      not now   NoRuntimePods   5s    on change   c        runs=1",
        "py        1      not now   NoRuntimePods   5s    on change   a        runs=2",
        "Runtime py: it has no Pods, and needs at least 1",
        "",
        f"py: NoRuntimePods (the scheduler): {NO_PODS_MESSAGE}",
        "",
        "PLACE   RUN   RUNTIME   REASON          NEXT TRY    NEEDS",
        "1       c     py        NoRuntimePods   on change   runs=1",
        "2       a     py        NoRuntimePods   on change   runs=2",
        "3       b     py        NoRuntimePods   on change   runs=1",
        "and 1 more: raise --max-runs",
    ]
    assert await terminal.kruntimes("queue -n x") == (
        0,
        "no pending Runs in the namespace x: -A shows all\n",
        "",
    )

    document = await terminal.document("queue -A")
    assert yaml.safe_load((await terminal.kruntimes("queue -A -o yaml"))[1]) == document
    narrow = list(queue_lines(document, Screen(70), None, wide=True))
    assert max(map(len, narrow)) <= 70
    assert "REASON" in narrow[1]


@scheduler_scene()
async def test_queue_has_a_row_for_each_runtime_and_reason_and_shows_an_outage_first(
    site: SchedulerCluster, capsys: Capture
) -> None:
    terminal = Terminal(site, capsys)
    site.pod("sql-0", runtime="sql", phase="Failed")
    site.start()
    site.run("query", runtime="sql")
    for size in range(1, 13):
        await site.passes(1)
        site.run(f"m{size}", requests={"memory": f"{size}Gi"})
    for name in "abc":
        site.run(name, runtime="go")
    await site.passes(1)
    _, shown, hints = await terminal.kruntimes("queue -n team-a")
    outage, _, _, *rows = shown.splitlines()[:-3]  # each Runtime also has a line about its Pods
    assert outage == "outage: all Runtime Pods of team-a/sql have ended: replace them"
    assert [row.split()[:2] for row in rows] == [["sql", "1"], ["py", "12"], ["go", "3"]]
    assert rows[1].split(maxsplit=6)[-1] == "m1       12 kinds, such as memory=1Gi"
    assert "add -o wide" in hints
    assert len((await terminal.document("queue -A"))["groups"]) == 14
    wide = (await terminal.kruntimes("queue -n team-a -o wide"))[1].splitlines()
    assert sum(line.startswith("py ") for line in wide) == 12
    assert wide[0] == wide[-1] == outage


async def status_of(terminal: Terminal, path: str) -> int:
    with pytest.raises(HTTPError) as refused:
        await terminal.page(path)
    with refused.value as response:
        return int(response.code)


@scheduler_scene(namespaces=["team-a"])
async def test_an_unwatched_namespace_or_a_stopped_scheduler_gives_an_error_not_an_empty_queue(
    site: SchedulerCluster, capsys: Capture
) -> None:
    terminal = Terminal(site, capsys)
    site.run("r")
    site.start()
    await site.passes(1)
    assert await status_of(terminal, "/queue?runs=-1") == 400
    assert await status_of(terminal, "/queue?namespace=team-b") == 404
    await site.end_scheduler()
    assert await status_of(terminal, "/queue") == 503
    metrics = scraped(site.scheduler.metrics).decode()
    assert [name for name in ("pending_runs", "waiting_runs", "oldest_waiting") if name in metrics] == []


def test_permissions_in_one_namespace_are_enough_for_a_local_plan(here: Workstation, capsys: Capture) -> None:
    here.allow("list", "runs pods", "team-a")
    here.runtime_pod()
    for name in "abc":
        here.create("runs", "team-a", run_body(name))
    assert main(["queue", "-o", "json"]) == 0
    out, notes = capsys.readouterr()
    document = json.loads(out)
    groups = [(one["state"], one["reason"]) for one in document["groups"]]
    assert groups == [("waiting", "InsufficientCapacity"), ("queued", None)]
    assert [(run["name"], run["group"]) for run in document["runs"]] == [("a", 1), ("b", 1), ("c", 0)]
    assert notes.startswith("warning: this plan uses the default configuration: cannot ask the scheduler")
    assert notes.splitlines()[1].startswith("the scheduler gave no queue: ")
    assert "check that a scheduler is running" in notes

    assert main(["queue", "-A"]) == 2
    (line,) = capsys.readouterr().err.splitlines()
    assert "list runs" in line


def test_a_watch_prints_changes_and_outlasts_failures(
    here: Workstation, capsys: Capture, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupt() -> None:
        raise KeyboardInterrupt

    steps: list[Callable[[], None]] = [
        lambda: here.create("runs", "team-a", run_body("a")),
        lambda: None,
        lambda: here.allow("get", "pods"),
        lambda: None,
        lambda: here.allow("list", "*"),
        interrupt,
    ]
    monkeypatch.setattr(cluster_queue, "sleep", lambda _: steps.pop(0)())
    assert main(["queue", "--live", "--watch", "-o", "yaml"]) == 130
    out, notes = capsys.readouterr()
    assert [document["tiers"]["now"] for document in yaml.safe_load_all(out)] == [0, 1, 1]
    assert notes.count("trying again") == 1
