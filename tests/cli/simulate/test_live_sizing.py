"""`simulate --live --pods-for` gives no number that depends on what a replay lacks."""

import json

import pytest

from embedded.bodies import run_body
from kruntimes_core.cli.cluster_access import ClusterAccess
from kruntimes_core.cli.main import main
from kruntimes_core.fake_cluster.object_builders import build_term, build_terms
from tests.cli.workstation import here

__all__ = ["here"]
WEB = {"app": "web"}
REQUIRED = build_terms(required=[build_term(WEB)])
APART = {"affinity": {"runAntiAffinity": REQUIRED}}
ALL_RUNS = "--pods-for=waitSeconds.max<=1"
QUOTA = "plugins: {enabled: [{name: Quota, arguments: {limits: {}}}]}"
SAVED = ["simulate", "--config=saved/config.yaml", "--trace=saved/runs.csv", "-f", "saved/objects.json"]


@pytest.fixture
def simulate(here, tmp_path, monkeypatch, capsys):
    """Simulates a cluster with a plain Run of py, and with the Run web, which has this spec."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "defaults.yaml").touch()

    def simulated(spec, *options):
        here.runtime_pod()
        here.create("runs", "team-a", run_body("plain"))
        here.create("runs", "team-a", run_body("web", spec=spec, labels=WEB))
        code = main(["simulate", "--live", "--config=defaults.yaml", "-o", "json", *options])
        return code, *capsys.readouterr()

    return simulated


@pytest.mark.parametrize(
    ("spec", "option"),
    [
        (APART, ALL_RUNS),
        (APART, "--pods-for=byRuntime[py].waitSeconds.max<=1"),
        (APART, "--pods-for=utilization[py/runs].mean<=0.5"),
        ({"affinity": {"runAffinity": REQUIRED}}, ALL_RUNS),
        ({"workspace": {"name": "w"}}, ALL_RUNS),
    ],
)
def test_a_constraint_that_a_replay_lacks_gives_no_number(simulate, tmp_path, spec, option):
    code, out, errors = simulate(spec, option, "--save=saved")
    assert (code, out, errors.count("\n")) == (2, "", 1)
    assert "1 Run (first: team-a/web, of the Runtime py)" in errors
    assert not (tmp_path / "saved").exists()


def test_a_preference_does_not_prevent_a_number(simulate):
    preferred = {"affinity": {"runAntiAffinity": build_terms(preferred=[(1, build_term(WEB))])}}
    _, out, _ = simulate(preferred, ALL_RUNS)
    assert [finding["met"] for finding in json.loads(out)["podsFor"]] == [True]


def test_another_runtime_can_be_sized(simulate):
    _, out, _ = simulate(APART | {"runtime": "js"}, "--pods-for=byRuntime[py].waitSeconds.max<=1")
    assert [finding["met"] for finding in json.loads(out)["podsFor"]] == [True]


@pytest.mark.parametrize(
    ("served", "options", "gives_number"),
    [([], [], False), (["team-a", "other"], [], False), (["team-a"], [], True), ([], ["-A"], True)],
)
def test_a_limit_on_all_namespaces_gives_a_number_only_if_all_were_read(
    simulate, tmp_path, monkeypatch, served, options, gives_number
):
    (tmp_path / "defaults.yaml").write_text(QUOTA)
    page = {"apiVersion": "kruntimes.io/namespaces/v1", "namespaces": served}
    monkeypatch.setattr(ClusterAccess, "get", lambda *_: page)
    code, out, errors = simulate({}, ALL_RUNS, *options)
    if gives_number:
        assert (code, json.loads(out)["warnings"]) == (0, [])
    else:
        assert (code, out, errors.count("\n")) == (2, "", 1)
        assert "plugin Quota counts the Runs of all namespaces" in errors


def test_a_simulation_without_a_search_still_runs(simulate):
    assert simulate(APART)[0] == 0


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("spec", "served", "options", "refusal"),
    [
        ({}, [], [], "plugin Quota counts the Runs of all namespaces"),
        ({}, ["team-a"], [], None),
        ({}, [], ["-A"], None),
        (APART, [], ["-A"], "1 Run (first: team-a/web, of the Runtime py)"),
    ],
)
def test_saved_input_gets_the_same_warning_and_refusal(
    simulate, tmp_path, monkeypatch, capsys, spec, served, options, refusal
):
    (tmp_path / "defaults.yaml").write_text(QUOTA)
    page = {"apiVersion": "kruntimes.io/namespaces/v1", "namespaces": served}
    monkeypatch.setattr(ClusterAccess, "get", lambda *_: page)
    _, live, _ = simulate(spec, "--save=saved", *options)
    assert main([*SAVED, "-o", "json"]) == 0
    assert capsys.readouterr().out == live
    assert main([*SAVED, ALL_RUNS]) == (2 if refusal else 0)
    assert refusal is None or refusal in capsys.readouterr().err.splitlines()[-1]


@pytest.mark.heavy
def test_saved_pods_can_be_sized_for_another_workload(simulate, tmp_path):
    (tmp_path / "defaults.yaml").write_text(QUOTA)
    simulate(APART, "--save=saved")
    (tmp_path / "saved/runs.csv").write_text("arrival,namespace\n0,team-a\n0,team-b\n")
    assert main([*SAVED, "--pods=1", ALL_RUNS]) == 0


def test_the_report_says_that_the_durations_are_estimates(simulate, tmp_path):
    _, _, errors = simulate({}, "--html=report.html", f"--save={tmp_path}/saved")
    (note,) = (line for line in errors.splitlines() if line.startswith("estimated the duration of 2 Runs"))
    report = (tmp_path / "report.html").read_text()
    assert note in report
    assert str(tmp_path) not in report
