"""The commands with a plugin that watches Nodes and a ConfigMap: from files, and from state dumps."""

import json
from copy import deepcopy
from pathlib import Path

import pytest
import yaml

from harness import SteppedScheduler
from kruntimes_core.cli.main import main
from kruntimes_core.engine.events import ObjectsGiven, ObjectsUnavailable
from kruntimes_core.framework.configuration import (
    Configuration,
    build_profiles,
    configuration_from,
    effective_document,
)
from kruntimes_core.framework.plugin_registry import PluginFile, PluginRegistry
from kruntimes_core.model.watch import Source
from kruntimes_core.testing import pod_object, run_object

PLUGIN = """
from kruntimes_core import Reject, Watch, hookimpl

class Gpu:
    name = "Gpu"
    api = ">=1.1,<2"
    reasons = {"NoGpu": "a Node with a GPU", "Paused": "the end of maintenance"}
    watches = {
        "nodes": Watch("nodes", keep=lambda node: {"gpu": [node["metadata"].pop("labels")["gpu"]]}),
        "switches": Watch("configmaps", selector="switch", keep=lambda found: found["data"]),
    }

    @hookimpl
    def filter(self, pod, watched):
        if watched["switches"].get("team-a/maintenance", {}).get("paused") == "true":
            return Reject("Paused")
        return None if watched["nodes"].get(pod.node, {}).get("gpu") == ("a100",) else Reject("NoGpu")
"""
NODES = [
    {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": {"gpu": gpu}}}
    for name, gpu in (("n0", "none"), ("n1", "a100"))
]
BARE = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n0", "labels": {}}}
SWITCH = (
    "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: maintenance, labels: {switch: }}\ndata:\n  paused: "
)
SCENARIO = """apiVersion: kruntimes.io/scenario/v1
fleet: [{pods: 2, capacity: {runs: 1}, nodes: [n0, n1]}]
streams: [{name: a, bursts: {runs: 3}, duration: 10s}]
"""


@pytest.fixture
def command(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    Path("gpu.py").write_text(PLUGIN)
    save("pods.yaml", run_object("r"), *(pod_object(f"py-{n}", node=f"n{n}") for n in range(2)))
    save("nodes.yaml", {"apiVersion": "v1", "kind": "List", "items": NODES})
    Path("s.yaml").write_text(SCENARIO + "objects: nodes.yaml\n")

    def run(line):
        return main([*line.split(), "--plugin", "gpu.py"]), *capsys.readouterr()

    return run


def save(name, *objects):
    Path(name).write_text(yaml.safe_dump_all(objects))


def decided(command, arguments):
    (made,) = json.loads(command(f"plan -o json {arguments}")[1])["decisions"]
    return made["pod"] or made["reason"]


def test_a_plan_reads_watched_objects_and_says_when_there_are_none(command):
    save("secret.yaml", {"apiVersion": "v1", "kind": "Secret", "stringData": {"token": "hunter2"}})
    code, out, errors = command("plan -f pods.yaml -f nodes.yaml -f nodes.yaml -f secret.yaml --explain")
    assert (code, "Scheduled on py-1" in out, "hunter2" in out + errors) == (0, True, False)
    assert "the input has no configmaps with switch, which the plugin Gpu watches" in errors
    assert "no nodes" not in errors
    assert "skipped 1 object of other kinds: 1 Secret\n" in errors
    code, out, errors = command("plan -f pods.yaml")
    assert (code, "NoGpu" in out, errors.count("the input has no nodes")) == (1, True, 1)


RACK = {"apiVersion": "example.com/v1beta1", "kind": "Rack", "metadata": {"name": "a", "namespace": "ops"}}
RACK_CRD = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "racks.example.com"},
    "spec": {"versions": [{"name": "v1", "served": False}, {"name": "v2", "served": True}]},
}


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("watch", "given", "said"),
    [
        ('"runs.kruntimes.io", version="v1"', RACK, "are served in version v1alpha1, not in v1: check"),
        ('"racks.example.com", version="v1"', RACK, "in version v1beta1, which are not converted to v1"),
        ('"racks.example.com", version="v1"', RACK_CRD, "are served in version v2, not in v1: check"),
        ('"racks.example.com", version="v2"', RACK_CRD, None),
        ('"racks.example.com", version="v1beta1"', RACK, None),
        ('"racks.example.com"', RACK, None),
        ('"runs.kruntimes.io"', RACK, None),
    ],
)
def test_a_plan_warns_of_a_version_that_the_input_or_the_platform_contradicts(command, watch, given, said):
    Path("gpu.py").write_text(PLUGIN.replace("watches = {", f"watches = {{'it': Watch({watch}, keep=len),"))
    save("given.yaml", given)
    code, _, errors = command("plan -f pods.yaml -f nodes.yaml -f given.yaml")
    assert (code, errors.count("check the version")) == (0, said is not None), errors
    assert (said or "") in errors


def test_only_a_namespaced_object_gets_the_default_namespace(command):
    Path("switch.yaml").write_text(SWITCH + "'true'")
    save("moved.yaml", NODES[1] | {"metadata": NODES[1]["metadata"] | {"namespace": "team-a"}})
    assert decided(command, "-f pods.yaml -f nodes.yaml -f switch.yaml -n team-a") == "Paused"
    assert decided(command, "-f pods.yaml -f moved.yaml -f switch.yaml") == "py-1"


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("written", "said"),
    [
        (SWITCH + "true", "x.yaml:5: ConfigMap default/maintenance: data.paused: true is not text"),
        (json.dumps(BARE), "x.yaml:1: Node n0 is given twice, and differs"),
        ("{apiVersion: v1, kind: Node, metadata: {}}", "x.yaml:1: Node: metadata.name is missing"),
        (
            "{apiVersion: kruntimes.io/dump/v1, kind: List, items: [], configuration: {}, watches: [3]}",
            "x.yaml:1: watches is not",
        ),
    ],
)
def test_a_bad_object_is_named_if_a_plugin_needs_it(command, written, said):
    Path("x.yaml").write_text(written)
    code, _, errors = command("plan -f pods.yaml -f nodes.yaml -f x.yaml")
    assert (code, said in errors, errors.count("\n")) == (2, True, 1), errors
    assert main(["plan", "-f", "pods.yaml", "-f", "nodes.yaml", "-f", "x.yaml"]) == 0


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("event", "expected"),
    [
        (ObjectsGiven(tuple(NODES)), "py-1"),
        (ObjectsGiven((BARE,)), "PluginError"),
        (ObjectsUnavailable(Source("nodes"), forbidden=True), "WatchForbidden"),
        (ObjectsUnavailable(Source("nodes"), forbidden=False), "WatchNotServed"),
        (None, "WatchNotListed"),
    ],
)
def test_a_dump_plans_as_the_scheduler_decides(command, event, expected):
    scheduler = SteppedScheduler(
        build_profiles(Configuration(), PluginRegistry(files=[PluginFile.read("gpu.py")]))
    )
    for one in [ObjectsGiven(()), deepcopy(event)] if event else ():
        scheduler.tell(one)
    for number in range(2):
        scheduler.pod(f"py-{number}", node=f"n{number}")
    scheduler.settle()
    scheduler.run("r")
    while scheduler.deliver():
        pass
    Path("dump.json").write_text("".join(scheduler.engine.dump(scheduler.now).json_pieces({})))
    scheduler.settle()
    assert (scheduler.pod_of("r") or scheduler.engine.find("team-a", "r").decision.reason) == expected
    assert decided(command, "-f dump.json") == expected
    assert "the input has no" not in command("plan -f dump.json")[2]
    if event is not None:
        assert decided(command, "-f dump.json -f nodes.yaml") == "py-1"


BY_GPU = """
from kruntimes_core import Watch, hookimpl

def keep(node):
    gpu = node["metadata"]["labels"]["gpu"]
    return {"gpu": gpu, "more": "x" * 70_000 if gpu == "none" else ""}

class Gpu:
    watches = {"nodes": Watch("nodes", keep=keep, index="gpu")}

    @hookimpl
    def prefilter(self, labels, watched):
        return watched["nodes"].get(labels["gpu"])

    @hookimpl
    def filter(self, state):
        return None
"""


@pytest.mark.parametrize(("gpu", "expected"), [("a100", "py-0"), ("none", "PluginError")])
def test_a_dump_keeps_the_row_of_a_value_that_was_too_large(command, gpu, expected):
    Path("gpu.py").write_text(BY_GPU)
    scheduler = SteppedScheduler(
        build_profiles(Configuration(), PluginRegistry(files=[PluginFile.read("gpu.py")]))
    )
    scheduler.tell(ObjectsGiven(tuple(NODES)))
    scheduler.pod("py-0", node="n0")
    scheduler.settle()
    scheduler.run("r", labels={"gpu": gpu})
    while scheduler.deliver():
        pass
    Path("dump.json").write_text("".join(scheduler.engine.dump(scheduler.now).json_pieces({})))
    assert decided(command, "-f dump.json") == expected


@pytest.mark.heavy
def test_a_warning_says_that_the_watched_values_of_a_dump_came_from_other_plugin_arguments(command):
    for label in ("gpu", "spot"):
        rules = [{"runs": "", "nodes": label}]
        plugins = {"enabled": [{"name": "LabelFilter", "arguments": {"rules": rules}}]}
        save(f"{label}.yaml", {"apiVersion": "kruntimes.io/config/v1", "plugins": plugins})
    setup = configuration_from("gpu.yaml"), PluginRegistry()
    scheduler = SteppedScheduler(build_profiles(*setup))
    scheduler.tell(ObjectsGiven(tuple(NODES)))
    scheduler.pod(node="n0")
    scheduler.settle()
    about = {"configuration": effective_document(*setup)}
    Path("dump.json").write_text("".join(scheduler.engine.dump(scheduler.now).json_pieces(about)))
    warning = "LabelFilter kept of nodes with other arguments"
    for verb in ("plan", "simulate"):
        assert warning in command(f"{verb} -f dump.json --config spot.yaml")[2]
    assert warning not in command("plan -f dump.json --config gpu.yaml")[2]
    assert warning not in command("plan -f dump.json -f nodes.yaml --config spot.yaml")[2]


def test_simulated_pods_are_on_nodes(command):
    def longest_wait(arguments):
        return json.loads(command(f"simulate -o json {arguments}")[1])["waitSeconds"]["max"]

    assert longest_wait("s.yaml") == 20
    assert longest_wait("s.yaml --pods 4") == 10
    Path("t.csv").write_text("arrival,duration\n0,10\n0,10\n0,10\n")
    assert longest_wait("--trace t.csv -f pods.yaml -f nodes.yaml") == 10


@pytest.mark.heavy
def test_the_search_for_pods_finds_a_rare_node(command):
    Path("s.yaml").write_text(
        SCENARIO.replace("pods: 2", "pods: 30").replace("n0, ", "n0, " * 29) + "objects: nodes.yaml"
    )
    (answer,) = json.loads(command("simulate s.yaml -o json --pods-for waitSeconds.max<=0")[1])["podsFor"]
    assert answer["met"]


def test_a_comparison_says_once_what_its_simulations_lack(command):
    Path("a.yaml").write_text("apiVersion: kruntimes.io/config/v1\n")
    Path("s.yaml").write_text(SCENARIO.replace(", nodes: [n0, n1]", ""))
    errors = command("compare a.yaml a.yaml s.yaml")[2]
    assert (errors.count("the input has no nodes"), errors.count("no Pod is on a Node")) == (1, 1)


def test_an_error_in_the_keep_function_of_a_watch_ends_a_simulation(command):
    save("nodes.yaml", BARE)
    code, _, errors = command("simulate s.yaml")
    assert (code, "failed in keep: for n0 of the watch nodes: KeyError" in errors) == (2, True)


def test_the_engine_bench_places_runs_with_a_plugin_that_watches_nodes(command):
    Path("gpu.py").write_text(PLUGIN.replace('else Reject("NoGpu")', "else None"))
    sizes = "--pods 4 --runs 4 --known 0 --waiting 0 --repeat 1"
    code, _, errors = command(f"bench engine --workload placements --workload restart {sizes}")
    assert (code, "the plugin Gpu sees no nodes here" in errors) == (0, True)
    assert "placed" not in errors


def needing(watch, condition):
    """Write a plugin that lets a Run pass only if a condition on `run` and the kept values `it` is true."""
    Path("gpu.py").write_text(f"""
from kruntimes_core import Reject, Watch, hookimpl

class Needs:
    reasons = {{"Absent": "it"}}
    watches = {{"it": Watch({watch})}}

    @hookimpl
    def prefilter(self, run, watched):
        it = watched["it"]
        return {condition}

    @hookimpl
    def filter(self, state):
        return None if state else Reject("Absent")
""")


RUN_PHASES = '"runs.kruntimes.io", version="v1alpha1", keep=lambda run: run["status"].pop("phase")'


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("scope", "namespace", "key"),
    [("Namespaced", None, "default/x"), ("Cluster", "ops", "x"), (None, None, "x")],
)
def test_the_definition_of_a_custom_resource_decides_its_keys(command, scope, namespace, key):
    needing('"racks.example.com", keep=lambda _: True', f"{key!r} in it")
    rack = {"apiVersion": "example.com/v1", "kind": "Rack", "metadata": {"name": "x", "namespace": namespace}}
    definition = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition"}
    spec = {"group": "example.com", "names": {"kind": "Rack"}, "scope": scope}
    save("nodes.yaml", rack, definition | {"spec": spec} if scope else None)
    assert decided(command, "-f pods.yaml -f nodes.yaml") == "py-0"
    for line in ("plan -f pods.yaml -f nodes.yaml", "simulate s.yaml"):
        assert ("no Rack of the input names a namespace" in command(line)[2]) == (scope is None)


def test_a_bind_of_a_plan_wakes_the_runs_that_wait_for_it(command):
    needing(RUN_PHASES, 'run.name == "r" or it["team-a/r"] == "Scheduled"')
    save("more.yaml", run_object("after"))
    made = json.loads(command("plan -o json -f more.yaml -f pods.yaml")[1])["decisions"]
    assert [(one["run"], one["outcome"]) for one in made] == [("r", "Scheduled"), ("after", "Scheduled")]


@pytest.mark.parametrize(
    ("phase", "timeout", "wait"),
    [("Scheduled", "1m", 2), ("Running", "1m", 4), ("Succeeded", "1m", 14), ("Timeout", "5s", 9)],
)
def test_a_simulated_run_goes_through_its_phases(command, phase, timeout, wait):
    needing(RUN_PHASES, f'run.name == "a-1" or it["default/a-1"] == "{phase}"')
    scenario = SCENARIO.replace("runs: 3}", f"runs: 2}}, timeout: {timeout}")
    Path("s.yaml").write_text(scenario + "startLatency: 2s\n")
    _, out, errors = command("simulate s.yaml -o json")
    assert (json.loads(out)["waitSeconds"]["max"], "the input has no" in errors) == (wait, False)


def test_simulated_pods_join_and_leave_the_watches(command):
    needing('"pods", keep=lambda _: True', 'list(it) == ["default/py-1"]')
    fleet = "fleet: [{pods: 1, capacity: {}, until: 7s}, {pods: 1, capacity: {runs: 3}, from: 3s}]"
    Path("s.yaml").write_text(SCENARIO.replace(SCENARIO.splitlines()[1], fleet))
    _, out, errors = command("simulate s.yaml -o json")
    assert (json.loads(out)["waitSeconds"]["max"], "the input has no" in errors) == (7, False)


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("watch", "arguments", "expected"),
    [
        (RUN_PHASES, "-f pods.yaml", '["Pending"]'),
        ('"pods", keep=lambda pod: "containers" in pod["spec"]', "-f pods.yaml", "[True, True]"),
        ('"pods", keep=lambda _: True', "--pods 1", "[True]"),
        ('"pods", keep=lambda _: True', "-f dump.json", "[True]"),
    ],
)
def test_watches_see_only_the_runs_and_pods_that_are_simulated(command, watch, arguments, expected):
    needing(watch, f"list(it.values()) == {expected}")
    scheduler = SteppedScheduler(build_profiles(Configuration(), PluginRegistry()))
    scheduler.pod()
    scheduler.settle()
    Path("dump.json").write_text("".join(scheduler.engine.dump(scheduler.now).json_pieces({})))
    one_run = SCENARIO.replace(SCENARIO.splitlines()[1], "dump: pods.yaml").replace("runs: 3", "runs: 1")
    Path("s.yaml").write_text(one_run)
    assert json.loads(command(f"simulate s.yaml -o json {arguments}")[1])["waitSeconds"]["max"] == 0


def test_a_simulation_builds_no_object_that_nobody_watches(command, monkeypatch):
    for name in ("encode_run", "encode_pod"):
        monkeypatch.setattr(f"kruntimes_core.simulation.own_objects.{name}", None)
    assert command("simulate s.yaml")[0] == 0


def test_a_plan_of_a_dump_does_not_count_a_namespace_that_was_never_listed_as_empty(
    tmp_path, monkeypatch, capsys
):
    monkeypatch.chdir(tmp_path)
    Path("seats.py").write_text(
        "from kruntimes_core import Reject, hookimpl\n"
        "reasons = {'NoSeat': 'a seat'}\n"
        "@hookimpl\n"
        "def admit(cluster_usage): return Reject('NoSeat') if cluster_usage.of('', '') else None\n"
    )
    scheduler = SteppedScheduler(build_profiles(Configuration(), PluginRegistry()))
    scheduler.pod("py-0")
    scheduler.settle()
    scheduler.run("r")
    scheduler.observe()
    for unlisted, reason in (([], "Assigned"), (["team-b"], "UsageNotListed")):
        scheduler.engine.serve(unlisted)
        Path("dump.json").write_text("".join(scheduler.engine.dump(scheduler.now).json_pieces({})))
        main(["plan", "-f", "dump.json", "--plugin", "seats.py", "-o", "json"])
        (decision,) = json.loads(capsys.readouterr().out)["decisions"]
        assert decision["reason"] == reason


UNTAINTED = """
from kruntimes_core import Reject, Watch, hookimpl

class Untainted:
    reasons = {"Tainted": "a Node without taints"}
    watches = {"taints": Watch("nodes", keep=lambda node: node.get("spec", {}).get("taints"))}

    @hookimpl
    def filter(self, pod, watched):
        return Reject("Tainted") if watched["taints"].get(pod.node) else None
"""


def test_a_plan_waits_for_a_node_that_its_input_lacks_unless_the_input_cannot_tell(command):
    Path("gpu.py").write_text(UNTAINTED)
    save("other.yaml", {**BARE, "metadata": {"name": "other"}})
    save("n1.yaml", NODES[1])
    assert decided(command, "-f pods.yaml") == "py-0"
    assert decided(command, "-f pods.yaml -f other.yaml") == "NodeNotSeen"
    assert decided(command, "-f pods.yaml -f n1.yaml") == "py-1"

    scheduler = SteppedScheduler(
        build_profiles(Configuration(), PluginRegistry(files=[PluginFile.read("gpu.py")]))
    )
    scheduler.tell(ObjectsGiven((NODES[1],)))
    scheduler.settle()
    dump = json.loads("".join(scheduler.engine.dump(scheduler.now).json_pieces({})))
    (watch,) = dump["watches"]
    assert (watch["seen"], watch["values"]) == (["n1"], {})
    save("dump.yaml", dump)
    assert decided(command, "-f pods.yaml -f dump.yaml") == "py-1"
    watch["seen"] = []
    save("dump.yaml", dump)
    assert decided(command, "-f pods.yaml -f dump.yaml") == "NodeNotSeen"
    assert decided(command, "-f pods.yaml -f dump.yaml -f n1.yaml") == "py-1"
    del watch["seen"]  # as in the dumps of earlier releases
    save("dump.yaml", dump)
    assert decided(command, "-f pods.yaml -f dump.yaml") == "py-0"


def test_a_simulation_counts_the_runs_of_a_node(command):
    Path("gpu.py").write_text(
        "from kruntimes_core import Reject, hookimpl\n"
        "name, reasons = 'Alone', {'NodeBusy': 'an idle Node'}\n"
        "@hookimpl\n"
        "def filter(node): return Reject('NodeBusy') if node.targets else None\n"
    )
    Path("s.yaml").write_text(SCENARIO.replace("pods: 2", "pods: 8"))
    assert json.loads(command("simulate s.yaml -o json")[1])["waitSeconds"]["max"] == 10
    (answer,) = json.loads(command("simulate s.yaml -o json --pods-for waitSeconds.max<=10")[1])["podsFor"]
    assert answer["pods"] == 2
    Path("s.yaml").write_text(SCENARIO.replace(", nodes: [n0, n1]", ""))
    assert "counts the Runs of a Node, but no Pod is on a Node" in " ".join(
        command("simulate s.yaml")[2].split()
    )
