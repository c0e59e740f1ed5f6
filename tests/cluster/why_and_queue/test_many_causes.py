"""A thousand Runs wait for five causes. Every output counts them correctly, and reports an outage first."""

import json
import re
from pathlib import Path
from typing import Any

import pytest
from engine_scenes import BASE_MESSAGE
from virtual.scheduler_cluster import SchedulerCluster

from kruntimes_core.cli.main import main
from kruntimes_core.explanation.waiting_words import FITS
from kruntimes_core.testing.harness import PODS, RUNS
from kruntimes_core.testing.objects import affinity_object, term_object, time_text
from tests.cluster.event_recorder.scene import EventWay
from tests.cluster.played import event_scene, scheduler_scene
from tests.cluster.why_and_queue.terminal import Terminal

CROWD: dict[str, tuple[int, dict[str, Any]]] = {
    "etl": (400, {"requests": {"cpu": 2}}),
    "web": (300, {"runtime": "node"}),
    "typo": (200, {"runtime": "pyhton"}),
    "report": (60, {"affinity": affinity_object(required=[term_object({"app": "db"})])}),
    "train": (40, {"requests": {"cpu": 16}}),
}
FIVE_CAUSES = [
    ("RuntimePodAvailability", "HeartbeatStale", "now", 300),
    ("RuntimePodAvailability", "PodTooSmall", "never", 40),
    ("RuntimePodAvailability", "InsufficientCapacity", "now", 400),
    ("host", "NoRuntimePods", "now", 200),
    ("RunAffinity", "AffinityNotSatisfied", "now", 60),
]
CAUSE_AND_REMEDY = [
    ("without a fresh heartbeat", "kubectl describe pod node-0"),
    ("more than a Pod of Runtime py has", "instead of 16"),
    ("short of cpu", "kruntimes scale py"),
    ("Runtime pyhton has no Pods", "Check the name"),
    ("required run affinity", "drops the required runAffinity term app=db"),
]
OUTAGE = [("RuntimePodAvailability", "HeartbeatStale", "now", 760), FIVE_CAUSES[1], FIVE_CAUSES[3]]


async def crowded(site: SchedulerCluster) -> None:
    """Create the Runs. The Pod of `node` is full at first, and its heartbeat goes stale later."""
    site.pod("py-0", capacity={"runs": 4, "cpu": 4})
    site.pod("node-0", runtime="node", beating=False)
    site.run("holds-py", requests={"cpu": 3}, pod="py-0")
    site.run("holds-node", runtime="node", pod="node-0")
    for name, (count, fields) in CROWD.items():
        for number in range(count):
            site.run(f"{name}-{number:03}", **fields)
    site.start()
    await site.passes(62)


def log_lines(site: SchedulerCluster) -> list[str]:
    return [line.split(maxsplit=1)[1] for line in site.log.splitlines() if "runs wait" in line]


def events(way: EventWay) -> list[tuple[str, str, int]]:
    """In the order of sending: the reason, the Run, and for how many Runs the Event stands."""
    return [
        (one["reason"], one["regarding"]["name"], 1 + int(re.findall(r"(\d+) more", one["note"])[0]))
        for one in way.events
    ]


def counted_alike(terminal: Terminal, causes: list[tuple[str, str, str, int]], dump: Path) -> str:
    """Compare metrics, the last log line and the plan of a dump with the causes. Returns the plan's notes."""
    site = terminal.site
    assert terminal.metric("pending_runs") == {"waiting": 1000}
    assert terminal.metric("waiting_runs") == {" ".join(cause[:3]): cause[3] for cause in causes}
    reasons = ", ".join(f"{tier}/{reason} {count}" for _, reason, tier, count in causes)
    assert f' runs=1000 reasons="{reasons}" oldest=team-a/etl-000 ' in log_lines(site)[-1]

    dump.write_text(
        json.dumps(
            {"apiVersion": "v1", "kind": "List", "items": [*site.server.all(PODS), *site.server.all(RUNS)]}
        )
    )
    assert main(["plan", "-f", str(dump)]) == 1
    notes = terminal.capsys.readouterr().err
    rows = re.findall(r"^  \w+ +(\w+) +(never|not now) +(\d+)$", notes, re.MULTILINE)
    assert rows[0][0] == "HeartbeatStale"
    for _, reason, tier, count in causes:
        assert sum(int(row[2]) for row in rows if row[:2] == (reason, FITS[tier])) == count
    return notes


@pytest.mark.heavy
@event_scene(after=60, repeat=1800)
async def test_metrics_log_events_and_plan_count_by_cause_and_report_an_outage_first(
    site: SchedulerCluster, way: EventWay, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    terminal = Terminal(site, capsys)
    await crowded(site)
    counted_alike(terminal, FIVE_CAUSES, tmp_path / "dump.json")
    assert terminal.metric("oldest_waiting_seconds") == pytest.approx({"now": 62, "never": 62})
    assert events(way) == [
        ("HeartbeatStale", "web-000", 300),
        ("NeverFits", "train-000", 40),
        ("FailedScheduling", "etl-000", 400),
        ("FailedScheduling", "typo-000", 200),
        ("FailedScheduling", "report-000", 60),
    ]

    site.silence("py-0")
    await site.passes(60)
    # A dump shows the time only by what else happened in the cluster.
    site.run("late", phase="Cancelled", metadata={"creationTimestamp": time_text(site.clock.now().wall)})
    assert counted_alike(terminal, OUTAGE, tmp_path / "dump.json").startswith("no heartbeat since ")
    _, line = log_lines(site)
    assert line.startswith("WARNING outage: no Runtime Pod of team-a/py, team-a/node has a fresh heartbeat")
    assert line.endswith(
        '"now/HeartbeatStale +460, now/InsufficientCapacity -400, now/AffinityNotSatisfied -60"'
    )
    assert events(way)[5:] == [("HeartbeatStale", "etl-000", 460)]
    assert site.status("etl-399")["message"] == BASE_MESSAGE, "a text changes only in the Run's own cycles"


@pytest.mark.heavy
@scheduler_scene()
async def test_one_queue_and_one_why_lead_to_cause_and_remedy(
    site: SchedulerCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    terminal = Terminal(site, capsys)
    await crowded(site)
    code, shown, hint = await terminal.kruntimes("queue -A")
    outage, _, _, *lines = shown.splitlines()
    rows = [re.split("  +", line) for line in lines if not line.startswith("Runtime ")]
    check = "(check runtimed, the clocks and the API servers)"
    assert (code, outage) == (0, f"outage: no Runtime Pod of team-a/node has a fresh heartbeat {check}")
    assert [row[1:4] for row in rows] == [[str(n), FITS[tier], reason] for _, reason, tier, n in FIVE_CAUSES]

    asked = [hint.partition("kruntimes ")[2], *(f"why team-a/{row[5]}" for row in rows[1:])]
    for line, (cause, remedy) in zip(asked, CAUSE_AND_REMEDY, strict=True):
        code, answer, _ = await terminal.kruntimes(line)
        assert code == 1
        assert cause in answer.splitlines()[0]
        assert remedy in answer


@scheduler_scene()
async def test_the_log_has_a_line_each_minute_only_while_runs_wait(site: SchedulerCluster) -> None:
    site.start()
    await site.passes(61)
    site.run("r")
    await site.passes(120)
    site.pod()
    await site.passes(60)
    start = 'INFO    runs wait runs=1 reasons="now/NoRuntimePods 1" oldest=team-a/r oldest_seconds='
    assert log_lines(site) == [f'{start}120 changed="now/NoRuntimePods +1"', f"{start}180 changed=nothing"]
