"""Copies the version from `kruntimes_core/__init__.py` into the files that repeat it."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[3]
_NUMBER = r"\d+\.\d+\.\d+"
_IMAGE = r"kruntimes-scheduler:|<repository>:"
_TAG = r"^ *(?:tag|newTag): \"?"
# For each pattern of files, what stands before the version in them.
_BEFORE = {
    "pyproject.toml": r'^version = "',
    "README.md": _IMAGE,
    "docs/**/*.md": rf"{_IMAGE}|{_TAG}|^\| `kruntimes-core` \| ",
    "deploy/Dockerfile": rf'{_IMAGE}|image\.version="',
    "deploy/examples/*": _IMAGE,
    "deploy/chart/Chart.yaml": r'^version: |^appVersion: "',
    "deploy/chart/ci/*.yaml": _TAG,
}


def current():
    """Return the version in the checkout, which may differ from that of the installed package."""
    (version,) = re.findall(
        rf'__version__ = "({_NUMBER})"', (ROOT / "kruntimes_core/__init__.py").read_text()
    )
    return version


def changes(version):
    """Return the new text of each file that has another version."""
    changed = {}
    for pattern, before in _BEFORE.items():
        for path in ROOT.glob(pattern):
            text = path.read_text()
            new = re.sub(rf"({before}){_NUMBER}", rf"\g<1>{version}", text, flags=re.MULTILINE)
            if new != text:
                changed[path] = new
    return changed
