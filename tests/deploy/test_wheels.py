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


def promised_versions(name: str) -> list[str]:
    ((first, last),) = re.findall(r"Python 3\.(\d+) to 3\.(\d+)", page(name).text)
    return [f"3.{minor}" for minor in range(int(first), int(last) + 1)]


def install_wheels(version: str, platform: str, target: Path) -> subprocess.CompletedProcess[str]:
    command = [find_uv_bin(), "pip", "install", "--dry-run", "--no-deps", "--only-binary=:all:"]
    command += [f"--python={sys.executable}", f"--python-version={version}", f"--python-platform={platform}"]
    command += [f"--target={target}", f"--requirement={DEPLOY / 'requirements.lock'}"]
    return subprocess.run(command, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("platform", PLATFORMS)
def test_each_promised_python_has_all_wheels(platform: str, tmp_path: Path) -> None:
    (versions,) = {tuple(promised_versions(name)) for name in PAGES}
    assert versions
    for version in versions:
        result = install_wheels(version, platform, tmp_path)
        assert result.returncode == 0, f"Python {version}: {result.stderr}"
