"""`simulate --live` with a real API server, a scheduler process, and a user who may only list."""

import csv
import json
import shlex
from pathlib import Path

from kruntimes_core.cli.main import main
from realcluster.client import Resource
from realcluster.scheduler import STEADY
from realcluster.workload import placed

PRIVATE = "for-nobody-else"
LIMITED = "plugins: {enabled: [{name: FairShare, arguments: {limits: {a: {runs: 1}}}}]}\n"
CLOSED = """
from kruntimes_core import Reject, Watch, hookimpl

class Closed:
    reasons = {"Closed": "an open pod"}
    watches = {"maps": Watch("configmaps", namespace="NAMESPACE", keep=lambda one: one["data"].get("pod"))}

    @hookimpl
    def prefilter(self, watched):
        return watched["maps"]["NAMESPACE/closed"]

    @hookimpl
    def filter(self, pod, state):
        return Reject("Closed") if pod.name == state else None
"""


def test_a_cluster_is_simulated_as_it_is_configured_and_the_result_can_be_repeated(
    cluster, work, start, service_account, tmp_path, monkeypatch, capsys
):
    monkeypatch.chdir(tmp_path)
    for name in ("py-0", "py-1"):
        work.pod(name, 2)
    closed = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "closed"},
        "data": {"pod": "py-0"},
    }
    assert work.client.create(Resource("", "v1", "configmaps"), closed, work.namespace).status == 201
    Path("closed.py").write_text(CLOSED.replace("NAMESPACE", work.namespace))
    scheduler = start(configuration=STEADY + LIMITED)
    for number in range(3):
        name = f"r{number}"
        work.run(
            name, labels={"tenant": "a"}, source={"inline": PRIVATE}, env=[{"name": "K", "value": PRIVATE}]
        )
        work.wait_for(name, placed)
        times = {
            "startTime": f"2099-01-01T0{number}:00:00Z",
            "completionTime": f"2099-01-01T0{number + 1}:00:00Z",
        }
        work.write(name, phase="Succeeded", outputs={"key": PRIVATE}, **times)

    def simulate(*resources):
        rule = {"apiGroups": ["", "kruntimes.io"], "resources": list(resources), "verbs": ["list"]}
        kubeconfig = cluster.kubeconfig_of(service_account([rule]).token, tmp_path)
        where = [
            f"--kubeconfig={kubeconfig}",
            "-n",
            work.namespace,
            "--debug-address",
            scheduler.address("debug"),
        ]
        what = shlex.split("--plugin closed.py --start-latency 0 --save saved --runs-out out.csv -o json")
        return main(["simulate", "--live", *where, *what]), *capsys.readouterr()

    for resources, said in ((["runs"], "the Pods"), (["runs", "pods"], "configmaps")):
        code, _, errors = simulate(*resources)
        assert (code, errors.startswith(f"error: cannot list {said}"), "forbidden" in errors) == (
            2,
            True,
            True,
        )
    code, out, errors = simulate("runs", "pods", "configmaps")
    assert code == 0, errors
    # The Pods have four slots, so only the scheduler's limit makes the last Run wait for two hours.
    assert round(json.loads(out)["waitSeconds"]["max"] / 3600) == 2
    assert [row["pod"] for row in csv.DictReader(Path("out.csv").read_text().splitlines())] == ["py-1"] * 3
    assert not [one for one in Path("saved").iterdir() if PRIVATE in one.read_text()]
    repeat = errors.partition("to repeat this, run: kruntimes ")[2].splitlines()[0]
    assert main([*shlex.split(repeat), "-o", "json"]) == 0
    assert capsys.readouterr().out == out
