"""With `--live -n`, a plugin's watch sees other namespaces, but adds nothing to what is simulated."""

import json
import shlex
from datetime import UTC, datetime
from pathlib import Path

import pytest

from embedded.api import new_api
from embedded.bodies import namespace_body, pod_body, run_body, workspace_body
from embedded.place import serving
from kruntimes_core.cli.main import main
from kruntimes_core.fake_cluster.apiserver.kinds.strategy import MERGE
from kruntimes_core.fake_cluster.apiserver.requests import Patch
from kruntimes_core.testing import pod_object

NEIGHBOURS = '''
from kruntimes_core import Reject, Watch, hookimpl

class Neighbours:
    """Places no Run unless it sees the Pod and the workspace of team-b."""

    reasons = {"Unseen": "the objects of team-b"}
    watches = {
        name: Watch(resource, keep=lambda one: True)
        for name, resource in {
            "pods": "pods",
            "runs": "runs.kruntimes.io",
            "runtimes": "runtimes.kruntimes.io",
            "workspaces": "persistentworkspaces.kruntimes.io",
        }.items()
    }

    @hookimpl
    def prefilter(self, watched):
        return "team-b/py-0" in watched["pods"] and "team-b/w1" in watched["workspaces"]

    @hookimpl
    def filter(self, pod, state):
        return None if state else Reject("Unseen")
'''
LIVE = "--live --config defaults.yaml --plugin neighbours.py"


@pytest.fixture
def command(tmp_path, monkeypatch, capsys):
    """Runs a command on a cluster in which team-a and team-b each have a Pod, a Run and a workspace."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KUBECONFIG", "config")
    Path("defaults.yaml").touch()
    Path("neighbours.py").write_text(NEIGHBOURS)
    api = new_api()
    named = api.resources.named
    api.create(named("namespaces"), None, namespace_body("team-b"))
    ready = Patch(MERGE, {"status": pod_object(probed_at=datetime.now(UTC))["status"]})
    for namespace in ("team-a", "team-b"):
        api.create(named("pods"), namespace, pod_body())
        api.patch(named("pods"), namespace, "py-0", ready, "status")
        api.create(named("runs"), namespace, run_body())
        api.create(named("persistentworkspaces"), namespace, workspace_body())

    def command(line):
        code = main(shlex.split(line))
        out, notes = capsys.readouterr()
        assert code == 0, out + notes
        return out, notes

    with serving(api) as server:
        Path("config").write_text(
            "current-context: c\ncontexts: [{name: c, context: {cluster: c}}]\n"
            f"clusters: [{{name: c, cluster: {{server: '{server.url}'}}}}]\n"
        )
        yield command


def test_pods_of_other_namespaces_are_only_watched_also_after_saving(command):
    out, notes = command(f"simulate {LIVE} -n team-a --save saved -o json")
    assert "simulating the 1 Pod of the namespace team-a" in notes
    assert [use["mean"] for use in json.loads(out)["utilization"]] == [0.5]
    assert command(notes.partition("run: kruntimes ")[2].splitlines()[0] + " -o json")[0] == out


@pytest.mark.slow
@pytest.mark.parametrize(
    ("line", "said"),
    [
        (f"simulate {LIVE} -A", "simulating the 2 Pods of the cluster"),
        (f"simulate {LIVE} -n team-a --pods 3", "replacing them with 3 equal Pods"),
        (f"compare {LIVE} defaults.yaml -n team-a --seeds 1", "simulating the 1 Pod of the namespace team-a"),
    ],
)
def test_the_watch_sees_the_other_pods_whichever_are_simulated(command, line, said):
    assert said in command(line)[1]


@pytest.mark.slow
def test_other_commands_and_files_still_get_the_saved_pods(command):
    command(f"simulate {LIVE} -n team-a --save saved")
    Path("run.json").write_text(json.dumps(run_body(namespace="team-b")))
    assert "py-0" in command("plan -f saved/objects.json -f run.json")[0]
    objects = json.loads(Path("saved/objects.json").read_text())
    del objects["simulatedNamespace"]
    Path("all.json").write_text(json.dumps(objects))
    assert "the 2 Pods" in command("simulate --trace saved/runs.csv -f saved/objects.json -f all.json")[1]


@pytest.mark.heavy
@pytest.mark.parametrize("line", ["simulate", "compare quota.yaml --seeds 1"])
def test_the_first_line_and_the_document_say_that_a_limit_is_counted_in_one_namespace(command, line):
    Path("quota.yaml").write_text("plugins: {enabled: [{name: Quota, arguments: {limits: {}}}]}")
    out, notes = command(f"{line} --live --config quota.yaml -n team-a -o json")
    first = notes.splitlines()[0].removeprefix("warning: ")
    assert "only team-a was read" in first
    assert first in json.loads(out)["warnings"]
