"""`kruntimes compare` and `simulate --pods-for`, as users call them."""

import csv
import json
import re
from pathlib import Path

import pytest

from kruntimes_core.cli.main import main
from kruntimes_core.cli.simulate.comparison_output import shown_figure

# Packed, the two small Runs leave a whole Pod to the large one. Spread, it waits until they end.
TRACE = "arrival,duration,request.cpu,label.tenant\n0,10,1,shop\n0,10,1,shop\n1,10,2,lab\n"
ON_TRACE = "--trace t.csv --pods 2 --capacity runs=4,cpu=2"
FILES = {
    "t.csv": TRACE,
    "spread.yaml": "",
    "empty.json": "",
    "pack.yaml": "plugins: {disabled: [LeastLoaded], enabled: [MostLoaded]}",
    "any.yaml": "plugins: {disabled: [Picky]}",
    "picky.py": """\
from kruntimes_core import Reject, hookimpl

class Picky:
    host_api = ">=1,<2"
    reasons = {"NotForLab": "a Pod that takes the lab's runs"}

    @hookimpl
    def prefilter(self, labels):
        return labels.get("tenant") == "lab"

    @hookimpl
    def filter(self, pod, state):
        return Reject("NotForLab") if state else None
""",
    "random.yaml": """\
apiVersion: kruntimes.io/scenario/v1
fleet: [{pods: 3, capacity: {runs: 4, cpu: 2}}]
streams:
- {name: small, poisson: {perSecond: 1}, until: 15s, requests: {cpu: 1}, duration: 1s-3s}
- {name: large, poisson: {perSecond: 0.5}, until: 15s, requests: {cpu: 2}, duration: 1s-3s}
""",
}


@pytest.fixture
def run(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    for name, text in FILES.items():
        Path(name).write_text(text)

    def run(line, code=0):
        ended = main(line.split())
        shown = capsys.readouterr()
        assert ended == code, shown
        return shown

    return run


def rows(text):
    return {cells[0]: cells[1:] for cells in (re.split(" {3,}", line) for line in text.splitlines())}


def test_a_trace_gives_exact_differences_also_by_tenant_and_size(run):
    out = run(f"compare spread.yaml pack.yaml {ON_TRACE}").out
    assert "exact for this workload" in out
    assert rows(out)["waitSeconds.mean"] == ["3s", "0s", "-3s", "-100.0%"]
    assert rows(out)["byTenant[lab].waitSeconds.p99"] == ["9s", "0s", "-9s", "-100.0%"]
    assert "bySize[cpu=2].waitSeconds.p99" in out
    assert "shop" not in out
    assert "INTERVAL" not in out


@pytest.mark.slow
def test_the_comparison_opens_with_the_waits_and_explains_the_figures_that_it_shows(run):
    out = run(f"compare spread.yaml pack.yaml {ON_TRACE}").out
    assert out.splitlines()[2] == "Placed Runs wait 3s on average with A, and 0s with B."
    assert rows(out)["runs.total"][:2] == ["3", "3"]
    explained = [line.partition(":")[0] for line in out.splitlines()[-5:-1]]
    assert explained == ["p50, p95, p99", "boundedSlowdown", "seconds", "utilization"]


@pytest.mark.parametrize(
    ("name", "value", "sign", "shown"),
    [
        ("waitSeconds.p99", 10.04, "-", "10.04s"),
        ("seconds", 5400, "-", "1h30m"),
        ("seconds", 5400, "+", "+1h30m"),
        ("byTenant[a].waitSeconds.max", -5400, "+", "-1h30m"),
        ("byTenant[seconds].runs.total", 5400, "-", "5400"),
    ],
)
def test_only_times_have_a_unit(name, value, sign, shown):
    assert shown_figure(name, value, sign) == shown


@pytest.mark.slow
def test_one_true_condition_fails_the_command(run):
    checks = "--fail-if waitSeconds.p99>+10% --fail-if waitSeconds.p99>20"
    run(f"compare spread.yaml pack.yaml {ON_TRACE} {checks}")
    shown = rows(run(f"compare pack.yaml spread.yaml {ON_TRACE} {checks}", 1).out)
    assert shown["waitSeconds.p99"] == ["0s", "9s", "+9s", "from 0"]
    assert (shown["waitSeconds.p99>+10%"][0], shown["waitSeconds.p99>20"][0]) == ("Failed", "Passed")


@pytest.mark.heavy
def test_each_side_is_the_mean_of_simulate_with_the_same_seeds(run):
    document = json.loads(run("compare spread.yaml pack.yaml random.yaml --seed 7 --seeds 2 -o json").out)
    a, b = (
        [
            json.loads(run(f"simulate random.yaml --config {config} --seed {seed} -o json").out)[
                "waitSeconds"
            ]
            for seed in (7, 8)
        ]
        for config in ("spread.yaml", "pack.yaml")
    )
    first, second = (after["mean"] - before["mean"] for before, after in zip(a, b, strict=True))
    middle, half = (first + second) / 2, 12.706205 * abs(first - second) / 2
    figure = document["figures"]["waitSeconds.mean"]
    assert (document["apiVersion"], document["seeds"]) == ("kruntimes.io/comparison/v1", [7, 8])
    assert half > 0
    assert figure["a"] == pytest.approx((a[0]["mean"] + a[1]["mean"]) / 2, abs=1e-6)
    assert figure["interval"] == pytest.approx([middle - half, middle + half], abs=1e-5)


@pytest.mark.slow
def test_a_configuration_does_not_differ_from_itself(run):
    out = run("compare pack.yaml pack.yaml random.yaml --seed 7 --seeds 2").out
    assert rows(out)["waitSeconds.mean"][2:] == ["0s", "0%", "0s to 0s"]
    assert "DIFFERENT" not in out


@pytest.mark.slow
def test_a_side_that_leaves_more_runs_unplaced_gets_a_warning_and_fails_the_condition(run):
    line = f"compare any.yaml spread.yaml {ON_TRACE} --plugin picky.py"
    assert "warning: B never places 1 of 3 Runs (Picky: " in run(line).err
    assert "B leaves more Runs unplaced" in run(f"{line} --fail-if waitSeconds.p99>+10%", 1).out


@pytest.mark.slow
def test_saved_results_give_the_same_figures(run):
    Path("a.json").write_text(run(f"simulate {ON_TRACE} -o json").out, encoding="utf-16")
    Path("b.yaml").write_text(run(f"simulate {ON_TRACE} --config pack.yaml -o yaml").out)
    saved = run("compare a.json b.yaml -o json")
    assert (saved.err, json.loads(saved.out)["sameWorkload"]) == ("", True)
    simulated = run(f"compare spread.yaml pack.yaml {ON_TRACE} -o json")
    assert json.loads(saved.out)["figures"] == json.loads(simulated.out)["figures"]


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("trace", "more", "said"),
    [
        (TRACE.replace("1,10,2", "1,11,2"), "", "their Runs differ"),
        (TRACE.replace("lab", "other"), "", "their Runs differ"),
        (TRACE, "--pods 3", "the same Runs, but other Pods"),
    ],
)
def test_results_of_different_workloads_get_a_warning(run, trace, more, said):
    Path("a.json").write_text(run(f"simulate {ON_TRACE} -o json").out)
    Path("t.csv").write_text(trace)
    Path("b.json").write_text(run(f"simulate {ON_TRACE} {more} -o json").out)
    assert said in run("compare a.json b.json").err


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("old", "new", "arguments", "said"),
    [
        ("", "", "pack.yaml r.json", "r.json is a result and pack.yaml a configuration"),
        ("", "", "r.json r.json --seed 0", "not simulated again"),
        ("", "", "r.json r.json --pods 3", "not simulated again"),
        ("", "", "pack.yaml random.yaml", "random.yaml is 'kruntimes.io/scenario/v1'"),
        ("", "", "pack.yaml none.yaml", "none.yaml: no such file"),
        ("", "", "empty.json empty.json", "empty.json is empty"),
        ("simulation/v1", "simulation/v2", "r.json r.json", "upgrade kruntimes"),
        ('"p95"', '"p96"', "r.json r.json", "r.json: waitSeconds.p95 is missing"),
        ('"total": 3', '"total": "3"', "r.json r.json", "r.json: runs.total must be a valid number"),
    ],
)
def test_bad_input_gives_a_one_line_error(run, old, new, arguments, said):
    Path("r.json").write_text(run(f"simulate {ON_TRACE} -o json").out.replace(old, new))
    shown = run(f"compare {arguments}", 2)
    assert (shown.out, shown.err.count("\n")) == ("", 1)
    assert said in shown.err


@pytest.mark.slow
def test_the_pods_that_are_needed_depend_on_the_configuration(run):
    line = "simulate --trace t.csv --capacity runs=4,cpu=2 --pods-for waitSeconds.p99<=2"
    out, err = run(line)
    assert [note.partition(":")[0] for note in err.splitlines()] == ["plugins with the default configuration"]
    assert "The Runtime default/py needs 3 Pods for waitSeconds.p99<=2." in out
    assert (rows(out)["2"], rows(out)["3"]) == (["no", "9s", "0"], ["yes", "0s", "0"])
    document = json.loads(run(f"{line} --config pack.yaml --runs-out runs.csv --html r.html -o json").out)
    assert (document["podsFor"][0]["pods"], document["waitSeconds"]["max"]) == (2, 0)
    assert len({row["pod"] for row in csv.DictReader(Path("runs.csv").read_text().splitlines())}) == 2
    assert "t.csv on 2 Pods" in Path("r.html").read_text()


@pytest.mark.heavy
def test_the_plugin_says_why_no_number_of_pods_helps(run):
    out = run(f"simulate {ON_TRACE} --plugin picky.py --pods-for waitSeconds.p99<=2", 1).out
    assert "No number of Pods" in out
    assert re.search(r"1 Run never placed: Picky: .*a Pod that takes the lab's runs", out)
