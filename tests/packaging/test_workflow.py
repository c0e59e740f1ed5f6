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


def test_each_job_runs_on_the_supported_python():
    classifiers = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["classifiers"]
    supported = [one.rpartition(" ")[2] for one in classifiers if ":: Python :: 3." in one]
    for job in WORKFLOW["jobs"].values():
        setups = [step for step in job["steps"] if "setup-python" in step.get("uses", "")]
        assert [step["with"]["python-version"] for step in setups] == supported


def test_it_may_only_read():
    assert WORKFLOW["permissions"] == {"contents": "read"}
    assert not any("permissions" in job for job in WORKFLOW["jobs"].values())
    assert "secrets" not in PATH.read_text()


@pytest.mark.slow
def test_actionlint_accepts_it():
    done = subprocess.run([ACTIONLINT.need(), PATH], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
