"""`kruntimes simulate`: its inputs, outputs and exit codes."""

import csv
import json
import os
import subprocess
import sys
from pathlib import Path

import jsonschema
import pytest
import yaml

from kruntimes_core.cli.main import main
from kruntimes_core.simulation.scenario_reader import EXAMPLE

DUMP = str(Path(__file__).parents[3] / "docs/examples/cluster-dump.yaml")
HEAD = "apiVersion: kruntimes.io/scenario/v1\n"
THREE = "streams: [{name: a, bursts: {runs: 3}, duration: 10s}]\n"
ONE_SLOT = "fleet: [{pods: 1, capacity: {runs: 1}}]\n"


@pytest.fixture
def simulate(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    Path("t.csv").write_text("arrival,duration\n0,10\n0,10\n1,10\n")
    Path("s.yaml").write_text(HEAD + ONE_SLOT + THREE)

    def run(*arguments):
        code = main(["simulate", *arguments])
        return code, *capsys.readouterr()

    return run


def lives(simulate, *arguments):
    """The start, the end and the Pod of each Run."""
    code, _, errors = simulate(*arguments, "--runs-out", "out.csv")
    assert code == 0, errors
    with Path("out.csv").open(newline="") as file:
        return [(float(row["start"]), float(row["end"]), row["pod"]) for row in csv.DictReader(file)]


@pytest.mark.slow
def test_in_the_example_two_tenants_and_three_sizes_compete(simulate):
    code, out, errors = simulate("-o", "json")
    result = json.loads(out)
    assert (code, "example" in errors) == (0, True)
    assert (len(result["byTenant"]), len(result["bySize"])) == (2, 3)
    assert all(group["waitSeconds"]["p95"] > 1 for group in result["bySize"])


@pytest.mark.heavy
def test_a_trace_waits_for_the_given_pods(simulate):
    pods = ("--trace", "t.csv", "--pods", "1", "--capacity", "runs=1")
    assert lives(simulate, *pods) == [(0, 10, "py-0"), (10, 20, "py-0"), (20, 30, "py-0")]
    assert yaml.safe_load(simulate(*pods, "-o", "yaml")[1])["waitSeconds"]["max"] == 19
    first, second, _, _, waits, *_ = simulate(*pods)[1].splitlines()
    assert first.startswith("3 of 3 Runs placed in 30s")
    assert second == "They waited 9.67s on average. 95% started within 19s, and the longest wait was 19s."
    assert waits.split() == ["all", "3", "3", "9.67s", "10s", "19s", "19s", "19s"]


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("wait", "shown"),
    [
        ("119.4", "119s"),
        ("155.6", "2m36s"),
        ("10m59s", "10m59s"),
        ("3599.7", "1h"),
        ("8h59m10s", "8h59m"),
        ("47h59m50s", "2d"),
        ("478h41m", "19d23h"),
        ("26280h", "1095d"),
    ],
)
def test_a_long_wait_is_rounded_to_two_units(simulate, wait, shown):
    Path("t.csv").write_text(f"arrival,duration\n0,{wait}\n0,1\n")
    waits = simulate("--trace", "t.csv", "--pods", "1", "--capacity", "runs=1")[1].splitlines()[4]
    assert waits.split()[-1] == shown


def test_an_ignored_column_is_listed_and_counts_once_it_is_mapped(simulate):
    Path("t.csv").write_text("arrival,duration,CPU,tenant,memory,request.memory\n0,1,8,a,,\n0,1,8,b,,\n")
    one_pod = ("--trace", "t.csv", "--pods", "1")
    options = "--column request.cpu=CPU --column label.tenant=tenant"
    assert "ignored the columns 'CPU', 'tenant', 'memory'\n" in simulate(*one_pod)[2]
    assert lives(simulate, *one_pod, *options.split()) == [(0, 1, "py-0"), (1, 2, "py-0")]


def test_each_namespace_and_runtime_of_a_trace_gets_its_pods(simulate):
    Path("t.csv").write_text("arrival,duration,namespace,runtime\n0,1,a,py\n0,1,b,py\n0,1,b,go\n0,1,b,go\n")
    found = lives(simulate, "--trace", "t.csv", "--pods", "1", "--capacity", "runs=1")
    assert found == [(0, 1, "py-0"), (0, 1, "py-0"), (0, 1, "go-0"), (1, 2, "go-0")]


def test_the_defaults_for_a_trace_with_only_arrival_times_are_applied_and_reported(simulate):
    Path("t.csv").write_text("when\n0\n0\n0\n")
    bare = ("--trace", "t.csv", "--column", "arrival=when")
    assert sorted(lives(simulate, *bare)) == [(0, 2, "py-0"), (0, 2, "py-1"), (0, 2, "py-2")]
    errors = simulate(*bare)[2]
    assert all(said in errors for said in ("take 2s", "3 Pods", "runs=4,cpu=8"))
    ends = {end for _, end, _ in lives(simulate, *bare, "--duration", "3s-5s")}
    assert len(ends) == 3
    assert all(3 <= end <= 5 for end in ends)


def test_the_pods_of_a_dump_are_idle(simulate):
    Path("t.csv").write_text("arrival,duration,namespace,runtime,request.cpu\n" + "0,1,team-a,py,4\n" * 3)
    found = lives(simulate, "--trace", "t.csv", "-f", DUMP)
    assert sorted(found) == [(0, 1, f"py-7d4f9-{number}") for number in range(3)]
    assert "as idle, without its" in simulate("--trace", "t.csv", "-f", DUMP)[2]


def test_another_number_of_pods_keeps_the_capacity_of_a_dump(simulate):
    Path("t.csv").write_text("arrival,duration,namespace,runtime,request.cpu\n" + "0,1,team-a,py,4\n" * 3)
    starts = [start for start, _, _ in lives(simulate, "--trace", "t.csv", "-f", DUMP, "--pods", "2")]
    assert starts == [0, 0, 1]


def test_another_capacity_does_not_revive_the_unavailable_pods_of_a_dump(simulate):
    # Of the two Pods of this Runtime, one is not running.
    Path("t.csv").write_text("arrival,duration,namespace,runtime\n" + "0,1,team-b,py\n" * 3)
    starts = [
        start for start, _, _ in lives(simulate, "--trace", "t.csv", "-f", DUMP, "--capacity", "runs=1")
    ]
    assert starts == [0, 1, 2]


@pytest.mark.parametrize(
    ("arguments", "starts"),
    [("", [2, 14, 26]), ("--start-latency 500ms", [0.5, 11, 21.5]), ("--start-latency 0", [0, 10, 20])],
)
def test_the_start_latency_replaces_that_of_the_scenario(simulate, arguments, starts):
    Path("s.yaml").write_text(HEAD + ONE_SLOT + THREE + "startLatency: 2s\n")
    assert [start for start, _, _ in lives(simulate, "s.yaml", *arguments.split())] == starts


def test_the_plugins_of_each_profile_are_named(simulate):
    (line,) = simulate("s.yaml")[2].splitlines()
    assert line.startswith("plugins with the default configuration: RuntimePodAvailability, RunAffinity, ")
    only = {"disabled": ["*", "RunAffinity", "WorkspacePlacement"], "enabled": ["RuntimePodAvailability"]}
    more = {
        "name": "own",
        "runtimes": ["py"],
        "plugins": only | {"enabled": [*only["enabled"], "MostLoaded"]},
    }
    Path("c.yaml").write_text(json.dumps({"plugins": only, "profiles": [more]}))
    assert simulate("s.yaml", "--config", "c.yaml")[2].splitlines() == [
        "plugins with c.yaml, profile default: RuntimePodAvailability",
        "plugins with c.yaml, profile own: RuntimePodAvailability, MostLoaded",
    ]


def test_runs_in_a_namespace_without_pods_get_a_warning(simulate):
    Path("s.yaml").write_text(HEAD + ONE_SLOT + THREE.replace("10s", "10s, namespace: other"))
    code, _, errors = simulate("s.yaml")
    assert (code, "no Pods of the Runtime py in the namespace other" in errors) == (1, True)


def test_a_scenario_in_which_no_run_arrives_has_a_result(simulate):
    stream = "streams: [{name: a, poisson: {perSecond: 0.000001}, until: 1s, duration: 1s}]"
    Path("s.yaml").write_text(HEAD + stream)
    code, out, _ = simulate("s.yaml", "--capacity", "runs=1e99", "--runs-out", "out.csv")
    assert (code, out.startswith("0 of 0 Runs placed")) == (0, True)


def test_pods_replaces_the_number_of_a_scenario_and_keeps_the_capacity(simulate):
    assert [start for start, _, _ in lives(simulate, "s.yaml", "--pods", "2")] == [0, 0, 10]


def test_pods_come_and_go_and_runs_start_late(simulate):
    fleet = "fleet: [{pods: 1, capacity: {runs: 1}, until: 5s}, {pods: 1, capacity: {runs: 2}, from: 1m}]\n"
    Path("s.yaml").write_text(HEAD + "startLatency: 500ms\n" + fleet + THREE)
    assert lives(simulate, "s.yaml") == [(0.5, 10.5, "py-0"), (60.5, 70.5, "py-1"), (60.5, 70.5, "py-1")]


def test_affinity_and_timeouts_take_effect(simulate):
    Path("s.yaml").write_text(f"""{HEAD}
fleet: [{{pods: 1, capacity: {{runs: 9}}}}]
streams:
  - name: a
    bursts: {{runs: 2}}
    duration: 1h
    timeout: 3s
    labels: {{app: x}}
    affinity:
      runAntiAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector: {{matchLabels: {{app: x}}}}
            topologyKey: kruntimes.io/runtime-pod
""")
    assert lives(simulate, "s.yaml") == [(0, 3, "py-0"), (3, 6, "py-0")]


def test_a_run_that_never_fits_gives_exit_code_1_and_the_reason(simulate):
    Path("s.yaml").write_text(HEAD + ONE_SLOT + THREE.replace("10s", "10s, requests: {gpu: 1}"))
    code, out, _ = simulate("s.yaml")
    assert code == 1
    assert out.splitlines()[-1].split()[:4] == ["3", "py", "a-1", "RuntimePodAvailability"]


@pytest.mark.slow
def test_a_seed_gives_the_same_bytes_in_every_process(simulate):
    Path("s.yaml").write_text(EXAMPLE.read_text().replace("10m", "20s"))
    arguments = ["s.yaml", "--seed", "7", "-o", "json", "--runs-out", "out.csv"]
    here = simulate(*arguments)[1], Path("out.csv").read_bytes()
    command = [sys.executable, "-m", "kruntimes_core.cli", "simulate", *arguments]
    environment = os.environ | {"PYTHONHASHSEED": "12345"}
    there = subprocess.run(command, env=environment, capture_output=True, text=True, check=True).stdout
    assert (there, Path("out.csv").read_bytes()) == here
    assert simulate("s.yaml", "-o", "json")[1] != there


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        ("s.yaml --runs-out ./s.yaml", "is not a list of simulated Runs"),
        ("--runs-out s.yaml", "'s.yaml' is not a list of simulated Runs, and would be overwritten"),
        ("s.yaml --runs-out c.yaml/", "is not a list of simulated Runs"),
        ("s.yaml --runs-out trace", "is not a list of simulated Runs"),
        ("--trace t.csv --runs-out link.csv", "is an input"),
        ("s.yaml --config empty --runs-out empty", "is an input"),
        ("s.yaml --runs-out none/out.csv", "a folder that does not exist"),
        ("s.yaml --runs-out .", "is a folder"),
        ("s.yaml --trace t.csv", "exclude each other"),
        ("t.csv", "give a trace with --trace"),
        ("none.yaml", "no such file"),
        ("s.yaml --duration 1s", "--duration is for --trace"),
        ("--trace t.csv --column arrival", "NAME=HEADER"),
        ("--trace t.csv --pods 100001", "not in the range 1<=x<=100000"),
        ("s.yaml --pods 2000000", "not in the range 1<=x<=100000"),
        ("s.yaml --start-latency -1s", "'-1s' is not a duration"),
        ("s.yaml --pods-for waitSeconds.p99<=2mins", "or a duration such as 500ms or 2m"),
        ("s.yaml --start-latency 2", "'2' is not a duration"),
    ],
)
def test_bad_input_is_refused_and_nothing_is_lost(simulate, arguments, said):
    Path("c.yaml").write_text("{}")
    Path("empty").touch()
    Path("trace").write_text("name,arrival,duration\na,0,1\n")
    Path("link.csv").symlink_to("t.csv")
    before = {path: path.read_bytes() for path in Path().iterdir()}
    code, out, errors = simulate(*arguments.split())
    assert (code, out) == (2, "")
    assert said in errors.splitlines()[-1]
    assert {path: path.read_bytes() for path in Path().iterdir()} == before


@pytest.mark.parametrize(("name", "content"), [("runs", ""), ("a.csv", "notes"), ("A.CSV", "notes")])
def test_runs_out_replaces_an_empty_file_a_csv_file_and_its_earlier_output(simulate, name, content):
    Path(name).write_text(content)
    for latency in ("1s", "2s"):
        before = Path(name).read_bytes()
        assert simulate("--trace", "t.csv", "--start-latency", latency, "--runs-out", name)[0] == 0
        assert Path(name).read_bytes() != before


def test_the_schema_takes_the_example_and_refuses_an_unknown_distribution(simulate):
    validator = jsonschema.Draft202012Validator(json.loads(simulate("--schema")[1]))
    example = yaml.safe_load(EXAMPLE.read_text())
    validator.validate(example | {"startLatency": None})
    example["streams"][0]["duration"] = {"normal": "1s"}
    assert not validator.is_valid(example)


SIZING = ("--pods-for", "waitSeconds.max<=1")


@pytest.mark.parametrize("source", [("--trace", "t.csv"), ("s.yaml",)])
def test_serial_dates_of_a_spreadsheet_give_no_number_of_pods(simulate, source):
    Path("t.csv").write_text("arrival,duration\n46023.25,60\n46023.5,60\n")
    Path("s.yaml").write_text(HEAD + ONE_SLOT + "streams: [{name: a, trace: {file: t.csv}}]")
    code, out, errors = simulate(*source, *SIZING)
    assert (code, out) == (2, "")
    assert "save the column as dates, or write 'arrival (s)'" in errors.splitlines()[-1]
    code, _, errors = simulate(*source)
    assert (code, "as dates" in errors) == (0, True)


@pytest.mark.parametrize(
    ("text", "columns"),
    [
        ("arrival (s)\n46023.25\n", ()),
        ("arrival\n46023.25s\n", ()),
        ("at\n46023.25\n", ("--column", "arrival (s)=at")),
        ("at,real_wait\n46023.25,0\n", ("--column", "start (s)=at")),
        ("name,arrival,estimated,duration,timeout,namespace,runtime\na,46023,false,1,,,\n", ()),
        ("name,arrival,start,end,pod,wait,reason\na,46023,,,,,\n", ()),
    ],
)
def test_arrivals_that_are_known_to_be_seconds_are_not_taken_for_dates(simulate, text, columns):
    Path("t.csv").write_text(text)
    code, _, errors = simulate("--trace", "t.csv", *columns, *SIZING)
    assert (code, "as dates" in errors) == (0, False)
