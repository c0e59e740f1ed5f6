"""Both lines of the README install from wheels alone, on each machine that it names.

These tests ask the package index, so they also notice when a dependency stops publishing a wheel.
"""

import configparser
import subprocess

import pytest
from uv import find_uv_bin

from tests.packaging.fresh import ROOT

MACHINES = ["x86_64-manylinux_2_28", "aarch64-manylinux_2_28", "aarch64-apple-darwin"]


def resolved(machine, *options):
    """The `name==version` lines for the scheduler, tox, and the environments of the first test line."""
    tox = configparser.ConfigParser(interpolation=None)
    tox.read(ROOT / "tox.ini")
    groups = [
        tox[f"testenv:{name.strip()}"]["dependency_groups"] for name in tox["tox"]["env_list"].split(",")
    ]
    done = subprocess.run(
        [
            *(find_uv_bin(), "pip", "compile", "--quiet", "--no-header", "--no-annotate", *options),
            *(f"--python-platform={machine}", "--extra=testing"),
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


@pytest.mark.parametrize("machine", MACHINES)
def test_every_dependency_has_a_wheel(machine):
    versions = resolved(machine, "--only-binary=:all:")
    # pip prefers a newer source package to an older wheel, so allowing those must change nothing.
    assert versions == resolved(machine, "--offline")
    checks_rules = any(line.startswith("common-expression-language==") for line in versions)
    assert checks_rules == machine.startswith("x86_64")
