"""The two test lines together run every test, and a deprecation fails only the second."""

import os
import re
import shutil
import subprocess
import sys
from configparser import ConfigParser
from pathlib import Path

import pytest

from lines import TOLERATED
from near_python import REPEATED

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]
TOX = ConfigParser(interpolation=None)
TOX.read(ROOT / "tox.ini")
BEHIND_A_PROXY = {"http_proxy": "http://127.0.0.1:9", "no_proxy": "kept.example"}
SAMPLE = """
import warnings
import pytest
from hypothesis import given, strategies

def test_new():
    from urllib.request import proxy_bypass_environment
    assert proxy_bypass_environment("127.0.0.1:8080") and proxy_bypass_environment("kept.example")

def test_deprecated(): warnings.warn("old", DeprecationWarning)

@pytest.mark.slow
def test_marked(): pass

@pytest.mark.heavy
def test_heavy(): pass

@pytest.mark.heavy
@pytest.mark.parametrize("size", ["small", pytest.param("large", marks=pytest.mark.slow)])
def test_sized(size): pass

@given(strategies.booleans())
def test_property(value): pass
"""


def test_the_first_line_met_no_deprecation(cache):
    if (tolerated := cache.get(TOLERATED, None)) is None:
        pytest.skip("the first line has not run in this checkout")
    assert tolerated == []


def test_the_files_to_repeat_in_the_awkward_environment_exist():
    """After a move, their heavy tests would otherwise be left out unnoticed."""
    assert [path for path in REPEATED if not (ROOT / path).exists()] == []


def outcomes(project, environment):
    """Run the kinds of tests that an environment of tox has, and return the outcome of each by its name."""
    (kinds,) = re.findall(r"KRUNTIMES_TESTS = (.*)", TOX[f"testenv:{environment}"]["set_env"])
    plugins = re.findall(r"-p (near_python)", TOX[f"testenv:{environment}"]["commands"])
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-rA", "--tb=no", "tests", *(f"-p{name}" for name in plugins)],
        cwd=project,
        env=os.environ | {"KRUNTIMES_TESTS": kinds, "COLUMNS": "200"} | BEHIND_A_PROXY,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED), done.stdout + done.stderr
    rows = [row.split() for row in done.stdout.splitlines() if row.startswith(("PASSED", "FAILED", "ERROR"))]
    return {row[1].partition("::test_")[2]: row[0] for row in rows}


def test_each_test_has_its_line_and_a_deprecation_fails_only_the_second(tmp_path):
    for name in ("conftest.py", "pyproject.toml", "tests/support/lines.py", "tests/support/near_python.py"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, tmp_path / name)
    (tmp_path / "tests/test_sample.py").write_text(SAMPLE)
    (tmp_path / "tests/deploy").mkdir()
    (tmp_path / "tests/deploy/test_folder.py").write_text("def test_in_a_slow_folder(): pass")
    (tmp_path / "tests/deploy/test_check.py").write_text(
        f"def test_warnings(cache): assert not cache.get({TOLERATED!r}, None)"
    )
    (tmp_path / "tests/plugin_execution").mkdir()
    (tmp_path / "tests/plugin_execution/test_threads.py").write_text(
        "import pytest\n@pytest.mark.heavy\ndef test_near_python(): pass"
    )
    fast, heavy = ("new", "deprecated", "property"), ("heavy", "sized[small]", "near_python")
    assert outcomes(tmp_path, "awkward") == dict.fromkeys((*fast, "near_python"), "PASSED")
    assert outcomes(tmp_path, "tests") == dict.fromkeys(fast, "PASSED")
    assert outcomes(tmp_path, "heavy") == dict.fromkeys(heavy, "PASSED")
    assert outcomes(tmp_path, "slow-tests") == {
        **dict.fromkeys((*heavy, "marked", "sized[large]", "in_a_slow_folder", "property"), "PASSED"),
        "warnings": "FAILED",
    }


@pytest.mark.parametrize(("cores", "workers"), [(2, 3), (64, 8)])
def test_a_large_host_gets_at_most_eight_workers(pytestconfig, monkeypatch, cores, workers):
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: range(cores), raising=False)
    assert pytestconfig.hook.pytest_xdist_auto_num_workers(config=pytestconfig) == workers
