"""Results have a row for each Runtime of each namespace, and with `--by` for each value of a label."""

import json
import re
from pathlib import Path

import pytest

from kruntimes_core.cli.main import main

TRACE = """\
namespace,runtime,arrival,duration,label.priority,label.licence
busy,py,0,10,2,matlab
busy,py,0,10,,matlab
busy,py,0,10,10,matlab
calm,py,1,3,,matlab
calm,go,0,6,,
"""
ON_TRACE = "--trace t.csv --pods 1 --capacity runs=1"
SIZE = "simulate --trace t.csv --capacity runs=1 --pods-for"
QUOTA = "plugins: {enabled: [{name: Quota, arguments: {limits: {licence: {matlab: {runs: %d}}}}}]}"


@pytest.fixture
def run(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    Path("t.csv").write_text(TRACE)
    Path("default.yaml").write_text("")
    Path("sorted.yaml").write_text("plugins: {enabled: [PrioritySort]}")

    def run(line, expected=0):
        code = main(line.split())
        printed = capsys.readouterr()
        assert code == expected, printed
        return printed

    return run


def rows(text):
    return {first: rest for first, *rest in (re.split(r"  +", line) for line in text.splitlines())}


def test_runtimes_of_different_namespaces_have_their_own_rows_and_charts(run):
    shown = rows(run(f"simulate {ON_TRACE} --html r.html").out)
    assert [shown[f"runtime {name}"][-1] for name in ("busy/py", "calm/py", "go")] == ["20s", "0s", "0s"]
    assert [shown[name][-1] for name in ("busy/py", "calm/py", "go")] == ["100.0%", "10.0%", "20.0%"]
    page = Path("r.html").read_text()
    charts = dict(re.findall(r"<strong>runs of (\S+)</strong>.*\n<div data-chart='(.*?)'", page))
    lines = {name: dict(json.loads(chart)["lines"]) for name, chart in charts.items()}
    assert {name: (min(one["peak"]), max(one["capacity"])) for name, one in lines.items()} == {
        "busy/py": (1, 1),
        "calm/py": (0, 1),
        "go": (0, 1),
    }


def test_runs_that_are_never_placed_are_counted_in_their_namespace(run):
    Path("c.yaml").write_text(QUOTA % 0)
    shown = rows(run(f"simulate {ON_TRACE} --config c.yaml", 1).out)
    assert (shown["3"][0], shown["1"][0]) == ("busy/py", "calm/py")


def test_a_condition_must_give_the_namespace_of_a_name_that_is_not_unique(run):
    line = f"compare default.yaml sorted.yaml {ON_TRACE} --fail-if"
    assert "known are busy/py, calm/py, go" in run(f"{line} byRuntime[py].waitSeconds.max>1", 2).err
    run(f"{line} utilization[busy/py/runs].mean>90%", 1)


@pytest.mark.heavy
@pytest.mark.parametrize(("name", "needed"), [("py", {"busy": 3, "calm": 1}), ("busy/py", {"busy": 3})])
def test_a_runtime_is_sized_in_one_namespace_or_in_each(run, name, needed):
    out, err = run(f"{SIZE} byRuntime[{name}].waitSeconds.max<=0 -o json")
    assert {one["namespace"]: one["pods"] for one in json.loads(out)["podsFor"]} == needed
    assert "is simulated with 1 Pod (first: calm/go)" in err


def test_by_adds_a_row_for_each_value(run):
    shown = rows(run(f"simulate {ON_TRACE} --by priority --by absent --html r.html").out)
    assert [(name, cells[0], cells[-1]) for name, cells in shown.items() if name.startswith("label")] == [
        ("label priority=2", "1", "0s"),
        ("label priority=10", "1", "20s"),
        ("label priority=", "3", "10s"),
        ("label absent=", "5", "20s"),
    ]
    assert re.search(r"Waits by Label priority.*?>10</td><td>1</td>", Path("r.html").read_text(), re.DOTALL)
    assert "'priority=10' is no name of a label" in run("simulate --by priority=10", 2).err


@pytest.mark.parametrize("command", ["simulate", "compare default.yaml sorted.yaml"])
def test_a_label_that_no_run_has_gets_a_warning(run, command):
    out = run(f"{command} {ON_TRACE} --by priority --by priorty -o json").out
    assert [line for line in json.loads(out)["warnings"] if "the label" in line] == [
        "no Run has the label priorty, so its only row is for all Runs"
    ]


def test_a_comparison_shows_the_rows_of_a_label_even_if_they_are_equal_and_checks_them(run):
    condition = "--fail-if byLabel[priority=10].waitSeconds.max>1"
    shown = rows(run(f"compare default.yaml sorted.yaml {ON_TRACE} --by licence {condition}").out)
    assert shown["byLabel[priority=10].waitSeconds.p99"][:2] == ["20s", "0s"]
    assert shown["byLabel[licence=].waitSeconds.p99"][:2] == ["0s", "0s"]
    run(f"compare sorted.yaml default.yaml {ON_TRACE} {condition}", 1)


@pytest.mark.heavy
def test_saved_results_must_both_have_the_label(run):
    Path("a.json").write_text(run(f"simulate {ON_TRACE} --config sorted.yaml -o json").out)
    Path("b.json").write_text(run(f"simulate {ON_TRACE} --by priority -o json").out)
    for option in ("--by priority", "--fail-if byLabel[priority=10].waitSeconds.max>+1"):
        assert "a.json has no rows for the label" in run(f"compare a.json b.json {option}", 2).err
        run(f"compare b.json b.json {option}")


@pytest.mark.heavy
def test_pods_are_sized_for_the_runs_with_a_label(run):
    line = f"{SIZE} byLabel[priority=10].waitSeconds.max<=0 -o json --config"
    for configuration, needed in (("default.yaml", 3), ("sorted.yaml", 1)):
        (answer,) = json.loads(run(f"{line} {configuration}").out)["podsFor"]
        assert (answer["namespace"], answer["pods"]) == ("busy", needed)


@pytest.mark.heavy
def test_a_runtime_that_a_quota_stops_keeps_the_pods_of_its_last_trial_and_names_the_limit(run):
    Path("c.yaml").write_text(QUOTA % 2)
    out = run(f"{SIZE} waitSeconds.max<=0 --config c.yaml --html r.html", 1).out
    assert rows(out)["licence=matlab"][-2:] == ["2", "2"]
    _, busy, go, calm = re.split(r"\n\n(?=No number|The Runtime)", out)
    assert "The result is for the 19 Pods of its last trial." in busy
    assert "needs 1 Pod for waitSeconds.max<=0 when it is alone, but misses that" in calm
    named = "1 Run of it waited for the limit 2 of runs for licence=matlab (Quota)."
    assert [named in answer for answer in (busy, go, calm)] == [True, False, True]
    assert named in Path("r.html").read_text()


@pytest.mark.heavy
def test_a_limit_that_is_full_but_stops_no_run_is_not_blamed(run):
    Path("c.yaml").write_text(QUOTA % 4)
    out = run(f"{SIZE} waitSeconds.max<=1 --start-latency 2s --config c.yaml", 1).out
    assert rows(out)["licence=matlab"][-2:] == ["4", "4"]
    assert "waited for the limit" not in out
