"""The workflow for GitHub Actions is valid, and runs what a contributor runs."""

import subprocess
import tomllib
from pathlib import Path

import pytest
import yaml

from programs import ACTIONLINT

ROOT = Path(__file__).parents[2]
PATH = ROOT / ".github" / "workflows" / "tests.yaml"
WORKFLOW = yaml.safe_load(PATH.read_text())


def commands(job):
    return [step["run"] for step in WORKFLOW["jobs"][job]["steps"] if "run" in step]


def test_it_runs_both_test_lines_as_they_are_documented():
    assert commands("first-line")[0] in (ROOT / "README.md").read_text().splitlines()
    assert commands("second-line")[-1] in (ROOT / "CONTRIBUTING.md").read_text().splitlines()


def test_the_first_line_and_the_heavy_tests_run_on_each_supported_python():
    classifiers = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["classifiers"]
    supported = [one.rpartition(" ")[2] for one in classifiers if ":: Python :: 3." in one]
    assert WORKFLOW["jobs"]["first-line"]["strategy"]["matrix"]["python"] == supported
    assert ".venv/bin/tox -e heavy" in commands("first-line")


def test_it_may_only_read():
    assert WORKFLOW["permissions"] == {"contents": "read"}
    assert not any("permissions" in job for job in WORKFLOW["jobs"].values())
    assert "secrets" not in PATH.read_text()


@pytest.mark.slow
def test_actionlint_accepts_it():
    done = subprocess.run([ACTIONLINT.need(), PATH], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
