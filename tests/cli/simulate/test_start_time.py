"""The clock of a simulation starts at the time of its trace, or at the time that the user gives."""

import json
import shlex
from pathlib import Path

import pytest

from kruntimes_core.testing import run_object
from kruntimes_core.testing.objects import pod_object

FROM_SEVEN = """
from kruntimes_core import Reject, hookimpl

class FromSeven:
    reasons = {"Closed": "waiting for seven in the morning"}

    @hookimpl
    def admit(self, now):
        opens = now.replace(hour=7, minute=0, second=0, microsecond=0)
        return Reject("Closed", retry_at=opens) if now < opens else None
"""
HEAD = "apiVersion: kruntimes.io/scenario/v1\nstreams:\n"
BURST = HEAD + "- {name: a, bursts: {runs: 1}, duration: 1s}\n"
JOB = "1 3600 0 10 1 -1 -1 1 -1 -1 1 1 1 -1 -1 -1 -1 -1\n"
DEFAULT = "2026-01-01T00:00:00Z"
FIVE = "2026-03-02T05:00:00Z"
HOUR = 3600


@pytest.fixture
def simulate(kruntimes, tmp_path, monkeypatch):
    """Return the start time, the longest wait under a rule that opens at 7:00 UTC, and the notes."""
    monkeypatch.chdir(tmp_path)
    Path("rule.py").write_text(FROM_SEVEN)

    def simulate(arguments):
        done = kruntimes("simulate", *shlex.split(arguments), "--plugin", "rule.py", "-o", "json")
        assert done.returncode == 0, done.stderr
        result = json.loads(done.stdout)
        return result.get("startTime"), result["waitSeconds"]["max"], done.stderr

    return simulate


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("trace", "start"),
    [
        (f"arrival\n2026-03-02T06:00:00Z\n{FIVE}\n", FIVE),
        ("arrival\n2026-03-02T06:00:00+01:00\n", FIVE),
        ('arrival\n"Sun, 1 Mar 2026 23:30:00 -0530"\n', FIVE),
        ("arrival\n2026-03-02 05:00:00\n", FIVE),
        ("arrival\n02.03.2026 05:00\n", FIVE),
        ("arrival\n3/13/26 9:00 AM\n3/2/26 5:00 AM\n", FIVE),
        ("arrival\n1772427600\n", FIVE),
        ("arrival (ms)\n1772427600000\n", FIVE),
        (f"arrival,Arrival Timestamp\n70,2026-03-02T05:01:00Z\n10,{FIVE}\n", FIVE),
        ("arrival,arrival_timestamp\n0,\n60,2026-03-02T05:01:00Z\n", FIVE),
        (f"; Version: 2.2\n; UnixStartTime: 1772424000\n{JOB}", FIVE),
        ("arrival\n05:00:00\n06:00:00\n", "2026-01-01T05:00:00Z"),
    ],
)
def test_the_clock_starts_at_the_first_arrival_of_a_trace(simulate, trace, start):
    Path("t.txt").write_text(trace)
    started, wait, notes = simulate("--trace t.txt")
    assert (started, wait) == (start, 2 * HOUR)
    assert "reads the time" not in notes


@pytest.mark.parametrize(
    "trace",
    [
        "arrival\n18000\n",
        "arrival\n30:00:00\n",
        "arrival\n0001-01-01T05:00:00+09:00\n",
        "arrival\n9999-12-31 23:59:59\n",
        "arrival,arrival_timestamp\n0,soon\n",
        JOB,
        f"; UnixStartTime: 0\n{JOB}",
    ],
)
def test_without_a_usable_time_the_clock_starts_at_midnight_and_a_note_says_so(simulate, trace):
    Path("t.txt").write_text(trace)
    started, wait, notes = simulate("--trace t.txt")
    assert (started, wait) == (DEFAULT, 7 * HOUR)
    assert f"FromSeven reads the time, and the simulation starts at {DEFAULT}" in notes


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("cell", "assumed"),
    [
        ("2026-03-02 05:00:00", "have no time zone, so they are read as UTC"),
        ("02/03/2026 05:00 UTC", "may begin with the day or the month"),
        ("05:00:00", "have no date"),
    ],
)
def test_an_assumption_is_reported_until_the_user_gives_the_time(simulate, cell, assumed):
    Path("t.csv").write_text(f"arrival\n{cell}\n")
    (note,) = [line for line in simulate("--trace t.csv")[2].splitlines() if "--start-time" in line]
    assert assumed in note
    started, wait, notes = simulate("--trace t.csv --start-time 2026-03-02T05:00:00+01:00")
    assert (started, wait, "--start-time" in notes) == ("2026-03-02T04:00:00Z", 3 * HOUR, False)


def test_a_scenario_has_a_start_time_that_the_option_replaces(simulate):
    Path("s.yaml").write_text(f"{BURST}startTime: {FIVE}\n")
    assert simulate("s.yaml")[:2] == (FIVE, 2 * HOUR)
    assert simulate("s.yaml --start-time 2026-03-02T06:00:00Z")[1] == HOUR


def test_the_first_trace_with_absolute_times_sets_the_start_time_of_a_scenario(simulate):
    Path("a.csv").write_text(f"arrival\n{FIVE}\n")
    Path("b.csv").write_text("arrival\n2026-03-02T09:00:00Z\n")
    streams = "- {name: a, trace: {file: a.csv}, from: 1h}\n- {name: b, trace: {file: b.csv}, from: %s}\n"
    Path("s.yaml").write_text(HEAD + streams % "5h")
    started, wait, notes = simulate("s.yaml")
    assert (started, wait, "stream b" in notes) == ("2026-03-02T04:00:00Z", 2 * HOUR, False)
    Path("s.yaml").write_text(HEAD + streams % "2h")
    assert "stream b begins at 2026-03-02T06:00:00Z, and not at 2026-03-02T09:00:00Z" in simulate("s.yaml")[2]


def test_the_traces_that_we_write_keep_the_time(simulate, kruntimes):
    Path("run.json").write_text(json.dumps(run_object("a", metadata={"creationTimestamp": FIVE})))
    Path("t.csv").write_text(kruntimes("trace", "-f", "run.json").stdout)
    assert simulate("--trace t.csv --runs-out out.csv")[:2] == (FIVE, 2 * HOUR)
    assert simulate("--trace out.csv")[:2] == (FIVE, 2 * HOUR)


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("time", "assumed"),
    [
        ("2026-03-02t05:00:00z", ""),
        ("Sun, 1 Mar 2026 23:30:00 -0530", ""),
        ("1772427600", ""),
        ("2026-03-02 05:00", "no time zone"),
        ("02/03/2026 5:00 AM UTC", "the day or the month"),
    ],
)
def test_a_start_time_is_spelled_as_in_a_trace(simulate, time, assumed):
    Path("s.yaml").write_text(f"{BURST}startTime: {time}\n")
    Path("plain.yaml").write_text(BURST)
    for arguments, source in (("s.yaml", "startTime"), (f"plain.yaml --start-time '{time}'", "--start-time")):
        started, _, notes = simulate(arguments)
        assert (started, f"{source} is read as {FIVE}" in notes) == (FIVE, bool(assumed))
        assert assumed in notes


@pytest.mark.parametrize(
    "time", ["09:00", "2026-02-30T05:00:00", "true", "1e99", "9999-12-31T23:59:59Z", "7"]
)
def test_a_bad_start_time_is_refused_with_an_example(simulate, kruntimes, time):
    Path("s.yaml").write_text(f"{BURST}startTime: {time}\n")
    for arguments in (["s.yaml"], ["--start-time", time]):
        done = kruntimes("simulate", *arguments)
        assert (done.returncode, "2026-03-02T09:00:00+01:00" in done.stderr) == (2, True)


def test_results_that_start_at_different_times_are_of_different_workloads(simulate, kruntimes):
    Path("s.yaml").write_text(BURST)
    for name, time in (("a.json", DEFAULT), ("b.json", FIVE)):
        Path(name).write_text(kruntimes("simulate", "s.yaml", "--start-time", time, "-o", "json").stdout)
    assert f"A starts at {DEFAULT}, and B at {FIVE}" in kruntimes("compare", "a.json", "b.json").stderr
    older = json.loads(Path("a.json").read_text())
    del older["startTime"]
    Path("a.json").write_text(json.dumps(older))
    assert json.loads(kruntimes("compare", "a.json", "b.json", "-o", "json").stdout)["sameWorkload"]


@pytest.mark.parametrize(
    ("created", "option", "noted"),
    [("2026-11-01", "", True), ("2025-11-01", "", False), ("2026-11-01", "--start-time 2026-12-01", False)],
)
def test_a_note_says_if_the_default_start_makes_pods_lose_their_age(simulate, created, option, noted):
    pod = pod_object("py-0", namespace="default")
    pod["metadata"]["creationTimestamp"] = f"{created}T00:00:00Z"
    Path("pods.json").write_text(json.dumps(pod))
    Path("t.txt").write_text("arrival,runtime\n0,py\n")
    _, _, notes = simulate(f"--trace t.txt -f pods.json {option}")
    assert ("to keep their age, give the present time with --start-time" in notes) is noted
