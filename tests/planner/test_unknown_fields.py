"""`plan` warns of the fields below a Run's `resources` and `affinity` that kubectl would refuse."""

import json

import pytest

from kruntimes_core.cli.main import main
from kruntimes_core.testing import affinity_object, pod_object, run_object, term_object

TERM = term_object({"app": "db"})
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


@pytest.fixture
def warnings(tmp_path, capsys, monkeypatch):
    """Plans a Pod on line 1, and from line 3 on a Run with each spec on every second line."""
    monkeypatch.chdir(tmp_path)

    def planned(*specs):
        runs = [run_object(f"r{number}", namespace="a") for number in range(len(specs))]
        for run, spec in zip(runs, specs, strict=True):
            run["spec"].update(spec)
        (tmp_path / "a.yaml").write_text("\n---\n".join(map(json.dumps, [pod_object(namespace="a"), *runs])))
        main(["plan", "-f", "a.yaml"])
        return [line for line in capsys.readouterr().err.splitlines() if line.startswith("warning: ")]

    return planned


def test_one_warning_covers_all_runs_with_the_same_field(warnings):
    limits = {"resources": {"limits": {"gpu": "1"}}}
    first, second = warnings({}, limits, limits, {**limits, "affinity": {"podAntiAffinity": {}}})
    assert first == (
        "warning: a.yaml:5: Run a/r1 and 2 other Runs: spec.resources has no field 'limits',"
        " so kubectl refuses the Run and this plan ignores the field: known are requests"
    )
    assert second.startswith("warning: a.yaml:9: Run a/r3: spec.affinity has no field 'podAntiAffinity'")
    assert second.endswith("did you mean runAntiAffinity?")


def test_a_field_in_several_terms_counts_its_run_once(warnings):
    terms = [{**TERM, "namespaces": ["b"]}] * 2
    (warning,) = warnings({"affinity": {"runAffinity": {REQUIRED: terms}}})
    assert f"Run a/r0: spec.affinity.runAffinity.{REQUIRED} has no field 'namespaces'" in warning


def test_the_names_of_resources_and_labels_are_no_fields(warnings):
    spec = {"resources": {"requests": {"gpu": "1"}}, "affinity": affinity_object(required=[TERM])}
    assert warnings(spec) == []
