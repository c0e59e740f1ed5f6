"""The commands of the Dockerfile, carried out in a folder: what is in the image, and that it works there."""

import re
import stat
from collections.abc import Iterator
from pathlib import Path

import pytest
from packaging.markers import Marker
from packaging.utils import canonicalize_name

from deployment.chart import DEPLOY, render
from kruntimes_core import __version__
from kruntimes_core.framework.configuration import SUPPLIED
from tests.deploy.image import Image

PLUGINS = [
    *SUPPLIED,
    "Backfill",
    "FairQueue",
    "FairShare",
    "LabelFilter",
    "MostLoaded",
    "PrioritySort",
    "Quota",
]
pytestmark = [pytest.mark.xdist_group("image"), pytest.mark.timeout(600)]
PYTHON = "/opt/kruntimes/bin/python"


def files(image: Image) -> Iterator[tuple[Path, int]]:
    for path in image.path("/opt/kruntimes").rglob("*"):
        if not path.is_symlink():
            yield path, path.stat().st_mode


def state(image: Image) -> dict[Path, int]:
    return {path: path.lstat().st_mtime_ns for path in image.root.rglob("*")}


def pins(text: str) -> dict[str, str]:
    """Return the version of each package that the text lists for this Python and machine."""
    found = re.findall(r"^([\w.-]+)==(\S+)(?: ; (.+?))?(?: \\)?$", text, re.MULTILINE)
    return {
        canonicalize_name(name): version
        for name, version, marker in found
        if not marker or Marker(marker).evaluate()
    }


def test_the_image_has_the_environment_of_the_scheduler_and_no_trace_of_its_build(image: Image) -> None:
    assert sorted(path.name for path in image.root.iterdir()) == ["opt", "plugins"]
    assert list(image.path("/plugins").iterdir()) == []
    assert [path.name for path in image.path("/opt").iterdir()] == ["kruntimes"]
    programs = {path.name for path in image.path("/opt/kruntimes/bin").iterdir()}
    assert {"kruntimes", "kubectl-kruntimes", "python", "pip"} <= programs
    assert not programs & {"hatchling", "uv", "pytest"}


def test_the_files_of_the_image_are_world_readable_and_writable_only_by_their_owner(image: Image) -> None:
    for path, mode in files(image):
        assert mode & stat.S_IROTH, path
        assert not mode & (stat.S_IWOTH | stat.S_ISUID | stat.S_ISGID), path
        # In a folder with the sticky bit, the group can only add files.
        assert not mode & stat.S_IWGRP or (stat.S_ISDIR(mode) and mode & stat.S_ISVTX), path


def test_the_image_has_exactly_the_locked_packages_and_kruntimes_core(image: Image) -> None:
    listed = image.run("pip", "--python", PYTHON, "list", "--format=freeze", writes=True)
    installed = pins(listed.stdout)
    ours = {name for name in installed if name.startswith("kruntimes-")}
    locked = pins((DEPLOY / "requirements.lock").read_text())
    assert {name: installed[name] for name in installed.keys() - ours} == locked
    assert ours == {"kruntimes-core"}


def test_the_image_lacks_no_dependency(image: Image) -> None:
    checked = image.run("pip", "--python", PYTHON, "check", writes=True)
    assert checked.returncode == 0, checked.stdout


def test_help_and_version_work_as_the_user_of_the_image_and_write_no_file(image: Image) -> None:
    before = state(image)
    helped = image.run(*image.entry_point, *image.command, "--help")
    assert (helped.returncode, helped.stderr) == (0, "")
    assert "Place the Runs of a cluster" in helped.stdout
    assert image.run("kruntimes", "--version").stdout.strip().endswith(__version__)
    assert state(image) == before


def test_the_supplied_plugins_are_active_in_the_image(image: Image) -> None:
    listed = image.run("kruntimes", "plugins", "list", "-o", "name")
    assert (listed.returncode, listed.stdout.split()) == (0, PLUGINS)


def test_without_a_cluster_the_scheduler_exits_with_one_line(image: Image) -> None:
    ended = image.run(*image.entry_point, *image.command, "--kubeconfig=/etc/kruntimes/none")
    assert ended.returncode == 2
    assert len(ended.stderr.splitlines()) == 1
    assert "Traceback" not in ended.stderr


def test_the_image_can_run_the_script_of_helm_test(image: Image) -> None:
    (container,) = render().one("Pod")["spec"]["containers"]
    script, _, _, replicas, _ = container["args"]
    ended = image.run(*container["command"], script, "127.0.0.1", "1", replicas, "0")
    assert (ended.returncode, ended.stdout) == (1, "")
    assert ended.stderr == "127.0.0.1 has 1 of 2 replicas: 127.0.0.1\n"


def test_the_modules_are_precompiled_as_unchecked_pyc_files(image: Image) -> None:
    compiled = list(image.path("/opt/kruntimes/lib").rglob("kruntimes_core/**/__pycache__/*.pyc"))
    sources = list(image.path("/opt/kruntimes/lib").rglob("kruntimes_core/**/*.py"))
    assert len(compiled) == len(sources)
    # PEP 552: flags of a file that is known by a hash, and not checked.
    assert all(path.read_bytes()[4:8] == b"\x01\0\0\0" for path in compiled)
