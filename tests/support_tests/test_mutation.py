"""The mutation tool tells a fault that a test catches from one that survives or that no test reaches."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
SOURCE = """\
def checked(numbers):
    return min(numbers)

def weakly_checked(numbers):
    return min(numbers)

def unchecked(numbers):
    return any(numbers)
"""
TESTS = """
from sample import checked, weakly_checked

def test_sample():
    assert checked([1, 2]) == 1
    assert weakly_checked([1, 1]) == 1
"""


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="the tool needs Linux")
def test_only_the_mutants_that_no_test_catches_are_listed(tmp_path):
    (tmp_path / "sample.py").write_text(SOURCE)
    (tmp_path / "test_sample.py").write_text(TESTS)
    # The tool looks for the parts in the current folder.
    for folder in ("kruntimes_core", "plugins"):
        (tmp_path / folder).symlink_to(ROOT / folder)
    done = subprocess.run(
        [
            sys.executable,
            "-m",
            "pytest",
            "-q",
            "-Werror",
            "-pmutation",
            "test_sample.py",
            "--mutate=sample.py",
        ],
        cwd=tmp_path,
        env=os.environ | {"PYTHONPATH": str(ROOT / "tests/tools"), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.stdout.strip().splitlines()[:3] == [
        "survived sample.py:5#1 `min(numbers)` -> `max(numbers)`",
        "unreached sample.py:8#1 `any(numbers)` -> `all(numbers)`",
        "3 mutants: {'caught': 1, 'survived': 1, 'unreached': 1}",
    ], done.stdout + done.stderr
    assert (tmp_path / "sample.py").read_text() == SOURCE
