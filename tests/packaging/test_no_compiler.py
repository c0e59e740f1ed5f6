"""Both lines of the README install from wheels alone, on each Python and machine that it names.

These tests ask the package index, so they also notice when a dependency stops publishing a wheel.
"""

import configparser
import subprocess
from concurrent.futures import ThreadPoolExecutor
from itertools import product

import pytest
from uv import find_uv_bin

from tests.packaging.fresh import ROOT

PYTHONS = ["3.11", "3.12", "3.13", "3.14", "3.15"]
MACHINES = ["x86_64-manylinux_2_28", "aarch64-manylinux_2_28", "aarch64-apple-darwin"]


def resolved(python, machine, *options):
    """The `name==version` lines for the scheduler, tox, and the environments of the first test line."""
    tox = configparser.ConfigParser(interpolation=None)
    tox.read(ROOT / "tox.ini")
    groups = [
        tox[f"testenv:{name.strip()}"]["dependency_groups"] for name in tox["tox"]["env_list"].split(",")
    ]
    done = subprocess.run(
        [
            *(find_uv_bin(), "pip", "compile", "--quiet", "--no-header", "--no-annotate", *options),
            *(f"--python-version={python}", f"--python-platform={machine}", "--extra=testing"),
            *(f"--group={group}" for group in groups),
            *("pyproject.toml", "-"),
        ],
        input=tox["tox"]["requires"],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return done.stdout.split()


@pytest.fixture(scope="module")
def from_wheels():
    """The resolution of each pair. Several are made at once, because they mostly wait for the index."""
    with ThreadPoolExecutor(5) as pool:
        return {
            pair: pool.submit(resolved, *pair, "--only-binary=:all:") for pair in product(PYTHONS, MACHINES)
        }


@pytest.mark.parametrize(("python", "machine"), list(product(PYTHONS, MACHINES)))
def test_every_dependency_has_a_wheel(from_wheels, python, machine):
    versions = from_wheels[python, machine].result()
    # pip prefers a newer source package to an older wheel, so allowing those must change nothing.
    assert versions == resolved(python, machine, "--offline")
    checks_rules = any(line.startswith("common-expression-language==") for line in versions)
    assert checks_rules == (python != "3.15" or machine.startswith("x86_64"))
