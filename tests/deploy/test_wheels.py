"""Where the manual says that installing needs no compiler, the index has a wheel of each locked package."""

import re
import subprocess
import sys
from pathlib import Path

import pytest
from uv import find_uv_bin

from deployment.chart import DEPLOY
from tests.docs.pages import page

PAGES = ["README.md", "docs/getting-started.md", "docs/reference/scheduler.md"]
PLATFORMS = ["x86_64-manylinux_2_28", "aarch64-manylinux_2_28"]
"""The lock file is for the image. tests/packaging/test_no_compiler.py checks a plain `pip install`."""


def promised_version(name: str) -> str:
    return re.findall(r"Python (3\.\d+)", page(name).text)[0]


def install_wheels(version: str, platform: str, target: Path) -> subprocess.CompletedProcess[str]:
    command = [find_uv_bin(), "pip", "install", "--dry-run", "--no-deps", "--only-binary=:all:"]
    command += [f"--python={sys.executable}", f"--python-version={version}", f"--python-platform={platform}"]
    command += [f"--target={target}", f"--requirement={DEPLOY / 'requirements.lock'}"]
    return subprocess.run(command, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("platform", PLATFORMS)
def test_the_promised_python_has_all_wheels(platform: str, tmp_path: Path) -> None:
    (version,) = set(map(promised_version, PAGES))
    result = install_wheels(version, platform, tmp_path)
    assert result.returncode == 0, result.stderr
