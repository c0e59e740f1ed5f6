"""Distributions built from this checkout, and an environment that has nothing but what they need.

Nothing comes from an index. The installers find third-party packages in a wheelhouse, whose wheels have the
real metadata and only point to the files in the environment of the tests, so they install at once. What is
used and not declared is missing, and an installer that looks for one of our names fails.
"""

import os
import shlex
import shutil
import subprocess
import sys
import tarfile
from collections.abc import Iterable
from importlib.metadata import Distribution, distribution
from pathlib import Path
from zipfile import ZipFile

from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

ROOT = Path(__file__).parents[2]
HOST = "kruntimes-core"
SOURCES = {
    HOST: ROOT,
    **{folder.name: folder for folder in sorted((ROOT / "plugins").iterdir()) if folder.is_dir()},
}
"""Where each distribution of ours is built from, by its name."""
_BUILDERS = ("hatchling", "editables")
_SECONDS = 250


def built(source: Path, target: str, folder: Path) -> Path:
    """Build one distribution of a source tree into `folder`; target: `wheel` or `sdist`."""
    command = [sys.executable, "-m", "hatchling", "build", "--target", target, "--directory", str(folder)]
    _run(command, source)
    (file,) = folder.glob("*.whl" if target == "wheel" else "*.tar.gz")
    return file


def unpacked(sdist: Path, folder: Path) -> Path:
    """The source tree in an sdist."""
    with tarfile.open(sdist) as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)  # Debian 12 has no filters
        archive.extractall(folder)  # noqa: S202 - we built it
    (tree,) = folder.iterdir()
    return tree


def contents(wheel: Path) -> dict[str, bytes]:
    """Every file of a wheel, by its name."""
    with ZipFile(wheel) as archive:
        return {name: archive.read(name) for name in archive.namelist()}


def checkout(folder: Path) -> Path:
    """A copy of what a build reads of the working tree."""
    for name in ("kruntimes_core", "plugins"):
        shutil.copytree(ROOT / name, folder / name, ignore=shutil.ignore_patterns("__pycache__"))
    for name in ("pyproject.toml", "README.md", "LICENSE", ".gitignore"):
        shutil.copy(ROOT / name, folder)
    return folder


def windows_checkout(folder: Path, *paths: str) -> Path:
    """These paths of the working tree, as git checks them out with `core.autocrlf=true`."""
    git = ["git", "-c", "core.autocrlf=true", f"--git-dir={folder / '.git'}", f"--work-tree={ROOT}"]
    _run(["git", "init", "--quiet"], folder)
    _run([*git, "add", *paths], ROOT)
    _run([*git, "checkout-index", "--all", f"--prefix={folder}/"], ROOT)
    return folder


def fill_wheelhouse(folder: Path) -> Path:
    """Write a wheel for each third-party package that builds or runs the scheduler."""
    for needed in [*map(distribution, _BUILDERS), *_closure(HOST, *_BUILDERS)]:
        name = canonicalize_name(needed.name).replace("-", "_")
        (folder / name).mkdir()
        _link(needed, folder / name)
        info = f"{name}-{needed.version}.dist-info"
        files = {
            f"{name}.pth": f"{folder / name}\n",
            f"{info}/METADATA": needed.read_text("METADATA"),
            f"{info}/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
        }
        files[f"{info}/RECORD"] = "".join(f"{path},,\n" for path in [*files, f"{info}/RECORD"])
        with ZipFile(folder / f"{name}-{needed.version}-py3-none-any.whl", "w") as archive:
            for path, text in files.items():
                archive.writestr(path, text)
    return folder


class FreshEnvironment:
    """An empty virtual environment, whose `bin` is the PATH."""

    def __init__(self, folder: Path, wheelhouse: Path) -> None:
        _run([sys.executable, "-m", "venv", "--without-pip", str(folder)], ROOT)
        self._bin, self._wheelhouse = folder / "bin", wheelhouse
        (self.site,) = folder.glob("lib/python*/site-packages")

    def set_up(self, script: str) -> None:
        """Run a line of bash in the environment's folder, where installers know only the wheelhouse."""
        folder, wheels = self._bin.parent, str(self._wheelhouse)
        variables = {"PATH": os.environ["PATH"], "HOME": str(folder), "UV_OFFLINE": "1", "PIP_NO_INDEX": "1"}
        variables |= {"PIP_FIND_LINKS": wheels, "UV_FIND_LINKS": wheels, "PIP_COMPILE": "0"}
        _run(["/bin/bash", "-c", script], folder, variables)

    def install(self, wheel: Path) -> None:
        """Install a wheel of ours, with what it declares."""
        python = shlex.quote(sys.executable)
        self.set_up(f"{python} -m uv pip install --no-index --compile-bytecode -p bin/python {wheel}")

    def run(self, script: str, folder: Path) -> subprocess.CompletedProcess[str]:
        """Run a line of bash in `folder`, by a user whose home cannot be written to."""
        return subprocess.run(
            ["/bin/bash", "--noprofile", "--norc", "-o", "pipefail", "-c", script],
            cwd=folder,
            # Not even root makes a file there.
            env={"PATH": f"{self._bin}:{os.defpath}", "HOME": "/proc"},
            capture_output=True,
            text=True,
            check=False,
            timeout=_SECONDS,
        )


def _closure(*names: str) -> Iterable[Distribution]:
    """The third-party distributions that these need without any extra, each once."""
    found: dict[str, Distribution] = {}
    waiting = list(names)
    while waiting:
        for line in distribution(waiting.pop()).requires or ():
            needed = Requirement(line)
            key = canonicalize_name(needed.name)
            if key not in found and (needed.marker is None or needed.marker.evaluate({"extra": ""})):
                found[key] = distribution(needed.name)
                waiting.append(needed.name)
    return found.values()


def _link(installed: Distribution, site: Path) -> None:
    for top in sorted({file.parts[0] for file in installed.files or () if file.parts[0] != ".."}):
        if top != "__pycache__" and not top.endswith(".dist-info"):
            (site / top).symlink_to(str(installed.locate_file(top)))


def _run(command: list[str], folder: Path, variables: dict[str, str] | None = None) -> None:
    done = subprocess.run(
        command, cwd=folder, env=variables, capture_output=True, text=True, check=False, timeout=_SECONDS
    )
    assert done.returncode == 0, done.stdout + done.stderr


SUPPLIED = {
    "RuntimePodAvailability": "kruntimes-runtime-pod-availability",
    "RunAffinity": "kruntimes-run-affinity",
    "WorkspacePlacement": "kruntimes-workspace-placement",
    "PreferredRunAffinity": "kruntimes-preferred-run-affinity",
    "LeastLoaded": "kruntimes-least-loaded",
}
