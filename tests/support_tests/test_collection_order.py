"""Two workers import the test files from opposite ends, and still agree on the order of the tests."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

SAMPLE = """
import os
import pytest

with open(os.environ["PYTEST_XDIST_WORKER"], "a") as imported:
    imported.write(__name__[-1])

@pytest.mark.parametrize("case", [1, 2])
def test_it(case): pass
"""


@pytest.mark.parametrize(("arguments", "orders"), [([], ["ab", "ba"]), (["test_a.py::test_it"], ["a", "a"])])
def test_the_second_worker_begins_at_the_end_unless_tests_are_named(tmp_path, arguments, orders):
    for name in "ab":
        (tmp_path / f"test_{name}.py").write_text(SAMPLE)
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-n", "2", "-p", "collection_order", *arguments],
        cwd=tmp_path,
        env=os.environ | {"PYTHONPATH": str(Path(__file__).parents[1] / "support")},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout
    assert [(tmp_path / worker).read_text() for worker in ("gw0", "gw1")] == orders
