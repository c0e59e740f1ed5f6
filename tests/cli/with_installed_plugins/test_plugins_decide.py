"""Adding or removing an installed plugin changes plans, and missing plugins are reported."""

import json
import subprocess
import sys
from importlib.metadata import version
from pathlib import Path
from typing import Any

import pytest

from kruntimes_core import __version__
from kruntimes_core.testing import affinity_object, pod_object, run_object, term_object, workspace_object
from tests.cli.conftest import Command, Configure, Write
from tests.cli.plugin_folder import Completed, PluginFolder, Without
from tests.planner.planning import Object

ZONE = "topology.kubernetes.io/zone"
SUPPLIED = {
    "RuntimePodAvailability": "kruntimes-runtime-pod-availability",
    "RunAffinity": "kruntimes-run-affinity",
    "WorkspacePlacement": "kruntimes-workspace-placement",
    "PreferredRunAffinity": "kruntimes-preferred-run-affinity",
    "LeastLoaded": "kruntimes-least-loaded",
}
CONSTRAINTS = {"RunAffinity": "required affinity", "WorkspacePlacement": "workspace"}
OPTIONAL = (
    "kruntimes-backfill",
    "kruntimes-fair-queue",
    "kruntimes-fair-share",
    "kruntimes-label-filter",
    "kruntimes-most-loaded",
    "kruntimes-priority-sort",
    "kruntimes-quota",
)
EXAMPLE = "kruntimes-example-zone-spread"


def placed(result: Completed) -> dict[str, Any]:
    return {one["run"]: one["pod"] for one in json.loads(result.stdout)["decisions"]}


class TestZoneSpread:
    """The example of a third party, installed in every test environment and off by default."""

    @pytest.fixture
    def zones(self, manifests: Write) -> Path:
        pods = [
            pod_object(name, node=zone, capacity={"runs": runs})
            for name, zone, runs in (("py-a1", "a", "8"), ("py-a2", "a", "8"), ("py-b1", "b", "2"))
        ]
        nodes = [
            {"apiVersion": "v1", "kind": "Node", "metadata": {"name": zone, "labels": {ZONE: zone}}}
            for zone in "ab"
        ]
        there = run_object("x", pod="py-a1", labels={"app": "shop"})
        return manifests(*nodes, *pods, there, run_object("r", labels={"app": "shop"}), run_object("s"))

    def test_it_moves_a_run_to_the_emptier_zone(
        self, zones: Path, kruntimes: Command, configured: Configure
    ) -> None:
        config = configured("plugins: {enabled: [{name: ZoneSpread, weight: 3}]}")
        without = kruntimes("plan", "-f", zones, "-o", "json")
        spread = kruntimes("plan", "-f", zones, "-o", "json", "--config", config)
        assert placed(without)["r"] == "py-a2"
        assert placed(spread)["r"] == "py-b1"
        assert "ZoneSpread" not in without.stdout
        assert json.loads(spread.stdout)["plugins"][-1] == {
            "name": "ZoneSpread",
            "distribution": EXAMPLE,
            "version": version(EXAMPLE),
            "weight": 3,
        }

    def test_the_label_argument_changes_the_placement(
        self, zones: Path, kruntimes: Command, configured: Configure
    ) -> None:
        entry = "{name: ZoneSpread, weight: 3, arguments: {label: team}}"
        config = configured(f"plugins: {{enabled: [{entry}]}}")
        assert placed(kruntimes("plan", "-f", zones, "-o", "json", "--config", config))["r"] == "py-a2"

    def test_the_explanation_shows_the_scores_of_zone_spread(
        self, zones: Path, kruntimes: Command, configured: Configure
    ) -> None:
        config = configured("plugins: {enabled: [ZoneSpread]}")
        told = kruntimes("plan", "-f", zones, "-o", "json", "--explain", "--config", config)
        candidates = json.loads(told.stdout)["decisions"][0]["candidates"]
        given = {one["pod"]: one["scores"]["ZoneSpread"]["normalized"] for one in candidates}
        assert given == {"py-a1": 0, "py-a2": 0, "py-b1": 100}


def story() -> list[Object]:
    """A cluster in which each supplied plugin alone decides the placement of one Run."""
    near = affinity_object(required=[term_object({"app": "a"})])
    liking = affinity_object(preferred=[(100, term_object({"app": "a"}))])
    return [
        *[pod_object(name, capacity={"runs": "8"}) for name in ("py-0", "py-1")],
        *[pod_object(name, runtime="go", capacity={"runs": "8"}) for name in ("go-0", "go-1")],
        pod_object("ill-0", runtime="ill", ready=False),
        run_object("x", pod="py-1", labels={"app": "a"}),
        run_object("y", pod="go-0", labels={"app": "a"}, runtime="go"),
        workspace_object("ws", bound_pod="py-1"),
        run_object("r1-load"),
        run_object("r2-ill", runtime="ill"),
        run_object("r3-near", affinity=near),
        run_object("r4-tied", workspace="ws"),
        run_object("r5-liking", runtime="go", affinity=liking),
        run_object("r6-load", runtime="go"),
    ]


ALL = {
    "r1-load": "py-0",
    "r2-ill": None,
    "r3-near": "py-1",
    "r4-tied": "py-1",
    "r5-liking": "go-0",
    "r6-load": "go-1",
}
# What is decided otherwise without one of them. r5: go-0 is liked, go-1 is less loaded, equal: by name.
WITHOUT = {
    "RuntimePodAvailability": {"r2-ill": "ill-0"},
    "RunAffinity": {"r3-near": "py-0"},
    "WorkspacePlacement": {"r4-tied": "py-0"},
    "PreferredRunAffinity": {"r5-liking": "go-1"},
    "LeastLoaded": {"r6-load": "go-0"},
}


class TestTheSupplied:
    """Disabling or uninstalling any of the five default plugins changes the plan."""

    @pytest.fixture
    def cluster(self, manifests: Write) -> Path:
        return manifests(*story())

    def test_all_default_plugins_together_give_the_expected_placements(
        self, cluster: Path, kruntimes: Command
    ) -> None:
        assert placed(kruntimes("plan", "-f", cluster, "-o", "json")) == ALL

    @pytest.mark.parametrize("name", WITHOUT)
    def test_disabling_and_uninstalling_a_plugin_give_the_same_plan(
        self, name: str, cluster: Path, kruntimes: Command, configured: Configure, tmp_path: Path
    ) -> None:
        without_capacity = "allowNoCapacityFilter: true"
        disabling = configured(f"plugins: {{disabled: [{name}]}}\n{without_capacity}\n", "disabling.yaml")
        absent = disabling if name in CONSTRAINTS else configured(without_capacity, "absent.yaml")
        arguments = ("plan", "-f", cluster, "-o", "json", "--explain")
        disabled = kruntimes(*arguments, "--config", disabling)
        removed = Without(tmp_path / "without", SUPPLIED[name]).run(*arguments, "--config", absent)
        assert removed.stderr == ""
        assert json.loads(removed.stdout) == json.loads(disabled.stdout)
        assert name not in {one["name"] for one in json.loads(removed.stdout)["plugins"]}
        changed = {run: pod for run, pod in placed(disabled).items() if pod != ALL[run]}
        assert WITHOUT[name].items() <= changed.items()

    @pytest.mark.parametrize("name", CONSTRAINTS)
    def test_a_missing_constraint_plugin_is_an_error(self, name: str, cluster: Path, tmp_path: Path) -> None:
        refused = Without(tmp_path / "without", SUPPLIED[name]).run("plan", "-f", cluster)
        assert (refused.returncode, refused.stdout) == (2, "")
        assert refused.stderr == (
            f"error: plugin {name} is not installed, so profile default would place Runs against their"
            f" {CONSTRAINTS[name]}: reinstall kruntimes-core from its checkout or wheel, which includes"
            f" {SUPPLIED[name]}; to start without it, configure plugins: {{disabled: [{name}]}}\n"
        )

    def test_without_least_loaded_all_runs_go_to_the_first_pod_by_name(
        self, manifests: Write, kruntimes: Command, configured: Configure
    ) -> None:
        file = manifests(pod_object("py-0"), pod_object("py-1"), run_object("r1"), run_object("r2"))
        config = configured("plugins: {disabled: [LeastLoaded]}")
        assert set(placed(kruntimes("plan", "-f", file, "-o", "json")).values()) == {"py-0", "py-1"}
        alone = kruntimes("plan", "-f", file, "-o", "json", "--config", config)
        assert set(placed(alone).values()) == {"py-0"}

    def test_a_missing_capacity_filter_is_an_error_that_says_how_to_fix_it(
        self, cluster: Path, kruntimes: Command, configured: Configure, tmp_path: Path
    ) -> None:
        config = configured("plugins: {disabled: [RuntimePodAvailability]}")
        disabled = kruntimes("plan", "-f", cluster, "--config", config)
        assert (disabled.returncode, disabled.stdout) == (2, "")
        assert "enable RuntimePodAvailability, or set allowNoCapacityFilter: true" in disabled.stderr
        removed = Without(tmp_path / "without", SUPPLIED["RuntimePodAvailability"]).run("plan", "-f", cluster)
        assert (removed.returncode, removed.stdout) == (2, "")
        assert "kruntimes-runtime-pod-availability, or set" in removed.stderr
        assert len(removed.stderr.splitlines()) == len(disabled.stderr.splitlines()) == 1

    def test_no_slot_is_assigned_twice_whichever_plugins_are_asked(
        self, manifests: Write, kruntimes: Command, configured: Configure
    ) -> None:
        file = manifests(pod_object("py-0", capacity={"runs": "1"}), run_object("r1"), run_object("r2"))
        config = configured(
            "plugins: {disabled: ['*', RunAffinity, WorkspacePlacement]}\nallowNoCapacityFilter: true"
        )
        made = json.loads(kruntimes("plan", "-f", file, "--config", config, "-o", "json").stdout)
        assert [(one["pod"], one["reason"]) for one in made["decisions"]] == [
            ("py-0", "Assigned"),
            (None, "InsufficientCapacity"),
        ]

    def test_enabling_a_plugin_that_is_not_installed_is_an_error(
        self, cluster: Path, configured: Configure, tmp_path: Path
    ) -> None:
        config = configured("plugins:\n  enabled: [RunAffinity]\n")
        without = Without(tmp_path / "without", SUPPLIED["RunAffinity"])
        result = without.run("plan", "-f", cluster, "--config", config)
        assert (result.returncode, result.stdout) == (2, "")
        (line,) = result.stderr.splitlines()
        assert line.startswith(
            f"error: {config}:2: plugins.enabled[0]: plugin RunAffinity is not installed: "
        )
        assert line.endswith("kruntimes-run-affinity")


def test_a_scheduler_without_any_plugin_works_and_says_what_is_missing(
    manifests: Write, configured: Configure, tmp_path: Path
) -> None:
    bare = Without(tmp_path / "without", *SUPPLIED.values(), *OPTIONAL)
    file = manifests(pod_object("py-0"), run_object("r"))
    refused = bare.run("plan", "-f", file)
    assert (refused.returncode, refused.stdout) == (2, "")
    assert "kruntimes-runtime-pod-availability, or set allowNoCapacityFilter: true" in refused.stderr
    listed = bare.run("plugins", "list")
    assert (listed.returncode, listed.stdout) == (1, "")
    assert all(f" {distribution}" in listed.stderr for distribution in SUPPLIED.values())
    assert bare.run("--version").stdout == f"kruntimes {__version__}\n"
    config = configured(
        "allowNoCapacityFilter: true\nplugins: {disabled: ['*', RunAffinity, WorkspacePlacement]}"
    )
    document = json.loads(bare.run("plan", "-f", file, "--config", config, "-o", "json").stdout)
    assert document["plugins"] == []
    assert document["decisions"][0]["pod"] == "py-0"


def test_a_third_party_plugin_can_provide_the_capacity_filter(manifests: Write, tmp_path: Path) -> None:
    without = Without(tmp_path / "without", SUPPLIED["RuntimePodAvailability"])
    source = """
    class {name}:
        provides = {"capacity"}
        reasons = {"Full": "room"}
        @hookimpl
        def filter(self, pod, state):
            return None if pod.fits(state) else Reject("Full")
        @hookimpl
        def prefilter(self, request):
            return request
    """
    PluginFolder(without.root).install("acme-room", {"Room": source})
    file = manifests(pod_object("py-0", capacity={"runs": "1"}), run_object("r1"), run_object("r2"))
    result = without.run("plan", "-f", file, "-o", "json")
    decided = json.loads(result.stdout)["decisions"]
    assert [(one["run"], one["reason"], one["message"]) for one in decided] == [
        ("r1", "Assigned", ""),
        ("r2", "Full", "waiting for room"),
    ]


def test_the_scheduler_itself_imports_no_plugin() -> None:
    code = """
import sys
import kruntimes_core, kruntimes_core.testing
from kruntimes_core.cli.main import main
main(["--help"]); main(["plan", "--help"]); main(["plugins", "list", "--help"])
import kruntimes_core.planner.planner, kruntimes_core.framework.configuration
print(sorted(name for name in sys.modules if name.startswith("kruntimes_") and "core" not in name))
"""
    result = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert result.stdout.splitlines()[-1] == "[]"
