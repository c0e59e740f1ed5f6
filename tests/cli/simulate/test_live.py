"""`simulate --live` and `compare --live` on a development cluster whose scheduler has a plugin of its own."""

import csv
import json
import shlex
import socket
from itertools import pairwise
from pathlib import Path
from urllib.request import Request, urlopen

import pytest
import yaml

from devcluster import running
from embedded.bodies import run_body
from kruntimes_core.cli.cluster_access import ClusterAccess
from kruntimes_core.cli.main import main

PRIVATE = "for-nobody-else"
RUNS = 4
CLOSED = '''
from kruntimes_core import Reject, Watch, hookimpl

class Closed:
    """Keeps Runs off the Pods that a ConfigMap lists."""

    reasons = {"Closed": "an open pod"}
    watches = {
        "maps": Watch("configmaps", namespace="default", keep=lambda one: one.get("data")),
        "runs": Watch("runs.kruntimes.io", keep=lambda run: True),
    }

    @hookimpl
    def prefilter(self, watched):
        return watched["maps"].get("default/closed", {}).get("pods", "")

    @hookimpl
    def filter(self, pod, state):
        return Reject("Closed") if pod.name in state.split() else None
'''
FIRST_ONLY = """
from kruntimes_core import Reject, Watch, hookimpl

class FirstOnly:
    reasons = {"NotFirst": "the first pod"}
    watches = {"pods": Watch("pods", selector="runtime=py", keep=lambda pod: pod["spec"]["containers"] and 1)}

    @hookimpl
    def prefilter(self, watched):
        return min(watched["pods"])

    @hookimpl
    def filter(self, pod, state):
        return None if state == f"{pod.namespace}/{pod.name}" else Reject("NotFirst")
"""
ONE_AT_A_TIME = {"name": "FairShare", "arguments": {"limits": {"a": {"runs": 1}}}}
LIVE = "--live --plugin closed.py"


def post(url, body):
    urlopen(Request(url, json.dumps(body).encode(), {"Content-Type": "application/json"})).close()  # noqa: S310


@pytest.fixture(scope="module")
def kubeconfig(tmp_path_factory):
    """Of a cluster with three Pods, of which py-2 is closed, and with ended Runs of the tenant a."""
    folder = tmp_path_factory.mktemp("live")
    (folder / "closed.py").write_text(CLOSED)
    (folder / "c.yaml").write_text(json.dumps({"plugins": {"enabled": [ONE_AT_A_TIME]}}))
    given = [f"--plugin={folder}/closed.py", f"--config={folder}/c.yaml", f"--kubeconfig-out={folder}/config"]
    with running(folder, "--capacity=runs=1", "--duration=1s", *given) as dev:
        closed = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "closed"}}
        post(f"{dev.url()}/api/v1/namespaces/default/configmaps", closed | {"data": {"pods": "py-2"}})
        runs = f"{dev.url()}/apis/kruntimes.io/v1alpha1/namespaces/default/runs"
        spec = {"source": {"inline": PRIVATE}, "env": [{"name": "KEY", "value": PRIVATE}]}
        for number in range(RUNS):
            post(runs, run_body(f"r{number}", spec=spec, labels={"tenant": "a"}, annotations={"a": PRIVATE}))
        ended = set()
        with urlopen(f"{runs}?watch=true", timeout=60) as events:  # noqa: S310
            while len(ended) < RUNS:
                run = json.loads(events.readline())["object"]
                assert run["spec"]["source"]["inline"] == PRIVATE
                if run.get("status", {}).get("phase") == "Succeeded":
                    ended.add(run["metadata"]["name"])
        yield folder / "config"


@pytest.fixture
def command(kubeconfig, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KUBECONFIG", str(kubeconfig))
    Path("closed.py").write_text(CLOSED)
    Path("defaults.yaml").touch()

    def run(line, code=0):
        ended, (out, errors) = main(shlex.split(line)), capsys.readouterr()
        assert ended == code, errors
        return out, errors

    return run


@pytest.fixture
def refusing():
    """An address of ours at which nothing listens."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"--debug-address 127.0.0.1:{reserved.getsockname()[1]}"


@pytest.fixture
def change_page(monkeypatch):
    """Lets a function change what a debug page of the scheduler returns."""
    get = ClusterAccess.get

    def change_page(changed, change):
        def answer(access, path, query=None):
            found = get(access, path, query)
            if path == changed:
                change(found)
            return found

        monkeypatch.setattr(ClusterAccess, "get", answer)

    return change_page


def simulated_runs(command, options):
    command(f"simulate {options} --start-latency 0 --runs-out out.csv")
    with Path("out.csv").open(newline="") as file:
        return sorted((float(row["start"]), float(row["end"]), row["pod"]) for row in csv.DictReader(file))


def overlap(runs):
    return any(later[0] < earlier[1] for earlier, later in pairwise(runs))


def repeated(errors):
    return errors.partition("to repeat this, run: kruntimes ")[2].splitlines()[0]


@pytest.mark.slow
def test_the_configuration_is_the_schedulers_unless_one_is_given(command):
    assert not overlap(simulated_runs(command, LIVE))
    assert overlap(simulated_runs(command, f"{LIVE} --config defaults.yaml"))
    (line,) = [one for one in command(f"simulate {LIVE}")[1].splitlines() if one.startswith("plugins")]
    assert line.startswith("plugins with the scheduler's configuration: ")
    assert line.endswith("FairShare, Closed")


@pytest.mark.slow
def test_plugins_see_the_objects_that_they_watch(command):
    with_plugin = simulated_runs(command, f"{LIVE} --config defaults.yaml")
    without = simulated_runs(command, "--live --config defaults.yaml")
    assert [{pod for *_, pod in runs} for runs in (with_plugin, without)] == [
        {"py-0", "py-1"},
        {"py-0", "py-1", "py-2"},
    ]


@pytest.mark.slow
@pytest.mark.parametrize(
    "options",
    [
        "--save saved",
        "--save='-a b' --seed 7 --start-latency .2s --config defaults.yaml --pods 1 --capacity runs=2,cpu=1",
        "-A --save saved --start-time 2026-03-02T09:00:00+01:00 --pods-for 'waitSeconds.max<=60'",
    ],
)
def test_the_printed_command_repeats_a_simulation_without_the_cluster(command, monkeypatch, options):
    out, errors = command(f"simulate {LIVE} {options} -o json")
    monkeypatch.setenv("KUBECONFIG", "no-such-file")
    assert json.loads(out)["runs"]["placed"] == RUNS
    assert command(f"{repeated(errors)} -o json")[0] == out


@pytest.mark.heavy
def test_a_change_is_compared_with_what_runs_now_and_can_be_repeated(command):
    options = "--save saved --seeds 2 --fail-if 'waitSeconds.mean<-1%'"
    out, errors = command(f"compare {LIVE} defaults.yaml {options} -o json", 1)
    waits = json.loads(out)["figures"]["waitSeconds.mean"]
    assert waits["b"] < waits["a"]
    Path("defaults.yaml").unlink()
    again = command(f"{repeated(errors)} -o json", 1)[0].replace("saved/new.yaml", "defaults.yaml")
    assert again.replace("saved/config.yaml", "the scheduler's configuration") == out


@pytest.mark.slow
def test_a_plugin_file_applies_only_to_side_b_and_can_filter_the_live_pods(command):
    Path("first.py").write_text(FIRST_ONLY)
    errors = command(f"compare {LIVE} defaults.yaml --plugin first.py --seeds 1")[1]
    a, b = (line for line in errors.splitlines() if line.startswith("plugins with"))
    assert ("Closed" in a, "FirstOnly" in a, "FirstOnly" in b) == (True, False, True)
    assert {pod for *_, pod in simulated_runs(command, f"{LIVE} --plugin first.py")} == {"py-0"}


def test_saved_input_is_private_and_has_no_content_of_runs(command):
    command(f"simulate {LIVE} --save saved")
    files = sorted(Path("saved").iterdir())
    assert [(one.name, one.stat().st_mode & 0o777) for one in files] == [
        ("config.yaml", 0o600),
        ("objects.json", 0o600),
        ("runs.csv", 0o600),
    ]
    assert not [one for one in files if PRIVATE in one.read_text()]
    assert {one["kind"] for one in json.loads(files[1].read_text())["items"]} == {"Pod", "ConfigMap"}


def test_nothing_is_saved_if_an_output_cannot_be_written(command):
    command("simulate --live --config defaults.yaml --save today --html missing/r.html", 2)
    command("simulate --live --config defaults.yaml --save today --html today/r.html")
    assert Path("today/r.html").exists()


def test_nothing_is_overwritten(command):
    assert "is an input" in command(f"simulate {LIVE} --save saved --runs-out saved/runs.csv", 2)[1]
    before = {one: one.read_bytes() for one in Path("saved").iterdir()}
    assert "'saved' is not empty" in command(f"compare {LIVE} defaults.yaml --save saved", 2)[1]
    assert {one: one.read_bytes() for one in Path("saved").iterdir()} == before


def test_without_save_no_temporary_file_is_left_or_mentioned(command, monkeypatch, tmp_path):
    (scratch := tmp_path / "scratch").mkdir()
    monkeypatch.setattr("tempfile.tempdir", str(scratch))
    errors = command(f"simulate {LIVE} --html page.html")[1]
    assert "simulating the 3 Pods of the namespace default" in errors
    assert ("scratch" in errors, list(scratch.iterdir())) == (False, [])
    assert "the default configuration" not in Path("page.html").read_text()


@pytest.mark.heavy
@pytest.mark.parametrize("line", ["simulate --live", "compare --live defaults.yaml --seeds 1"])
def test_without_the_scheduler_the_configuration_must_be_given(command, refusing, line):
    out, errors = command(f"{line} {refusing} --save saved", 2)
    assert (out, errors.count("\n"), Path("saved").exists()) == ("", 1, False)
    assert errors.startswith("error: cannot ask the scheduler, so give its configuration with --config; ")
    assert "connection refused" in errors
    command(f"{line} {refusing} --config defaults.yaml")


def test_the_port_of_the_api_server_is_recognised_as_a_wrong_one(command, kubeconfig):
    address = yaml.safe_load(kubeconfig.read_text())["clusters"][0]["cluster"]["server"].partition("//")[2]
    errors = command(f"simulate --live --debug-address {address}", 2)[1]
    assert f"of the scheduler at {address}: there is no such page: name the debug port" in errors


def test_a_plugin_that_only_the_scheduler_has_is_named(command):
    errors = command("simulate --live", 2)[1]
    assert errors.startswith("error: the scheduler uses 1 plugin that this machine lacks: Closed (")


@pytest.mark.slow
def test_another_version_of_a_plugin_gets_a_warning(command):
    assert "warning: the plugin" not in command(f"simulate {LIVE}")[1]
    Path("closed.py").write_text(CLOSED + "# changed\n")
    assert "warning: the plugin Closed is " in command(f"simulate {LIVE}")[1]


@pytest.mark.parametrize(
    ("change", "said"),
    [
        (lambda page: page["plugins"]["enabled"][0].update(arguments={"key": "*" * 10}), "a masked secret"),
        (lambda page: page["plugins"]["enabled"][5]["arguments"].update(later=1), "later: unknown argument"),
        (lambda page: page.update(later=1), "later: unknown key"),
        (lambda page: page.update(apiVersion="kruntimes.io/config/v2"), "config/v2"),
    ],
)
def test_an_unusable_configuration_from_the_scheduler_gives_an_error_that_asks_for_config(
    command, change_page, change, said
):
    change_page("/configuration", change)
    (line,) = command(f"simulate {LIVE}", 2)[1].splitlines()
    assert "with --config" in line
    assert said in line


def test_the_configuration_in_a_state_dump_is_used_if_its_plugins_are_here(command, kubeconfig):
    (extension,) = yaml.safe_load(kubeconfig.read_text())["contexts"][0]["context"]["extensions"]
    with urlopen(f"http://{extension['extension']['address']}/dump") as page:
        Path("dump.json").write_bytes(page.read())
    Path("t.csv").write_text("arrival,duration\n0,1\n")
    line = "simulate --trace t.csv -f dump.json"
    assert "this machine lacks: Closed" in command(line)[1].splitlines()[0]
    errors = command(f"{line} --plugin closed.py")[1]
    assert ("default configuration" in errors, "FairShare, Closed" in errors) == (False, True)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("simulate --live -n kube-system", "the namespace kube-system has no Runs"),
        ("simulate --live -n a -A", "-n and -A exclude each other"),
        ("simulate --live --trace t.csv", "leave out --trace"),
        ("simulate --live s.yaml", "leave out the scenario"),
        ("simulate --live --save closed.py", "is not a folder"),
        ("simulate --live --save a/b", "is in a folder that does not exist"),
        ("simulate --live --save ''", "is not the name of a folder"),
        ("simulate --save a", "--save is for --live"),
        ("simulate --context a", "--context is for --live"),
        ("compare --live", "--live takes one file"),
        ("compare --live defaults.yaml defaults.yaml", "--live takes one file"),
        ("compare --live defaults.yaml -f d.yaml", "leave out -f"),
        ("compare defaults.yaml", "two files are needed"),
        ("compare a b c d", "unexpected argument 'd'"),
        ("compare a b --config c", "--config is for --live"),
    ],
)
def test_bad_input_gives_a_one_line_error(command, line, said):
    (error,) = command(line, 2)[1].splitlines()
    assert said in error


@pytest.mark.slow
def test_a_live_plan_gets_the_configuration_from_the_same_scheduler(command):
    plan = json.loads(command(f"plan {LIVE} -o json")[0])
    assert "configurationProblem" not in plan
    assert "FairShare" in [plugin["name"] for plugin in plan["plugins"]]
