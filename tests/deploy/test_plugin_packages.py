"""The three ways with hashes in which plugins come into a Pod, carried out in a folder.

`test_switch_over.py` builds and starts an image of one's own.
"""

import hashlib
import os
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

import pytest

from deployment.chart import DEPLOY, Rendered, render
from kruntimes_core import __version__
from tests.deploy.image import BuildError, Image
from tests.deploy.packages import write_plugin, write_wheel
from tests.deploy.reader import make_wheels
from tests.deploy.scratch import Builder

pytestmark = [pytest.mark.xdist_group("image"), pytest.mark.timeout(600)]
PLUGIN = "ZoneSpread"
HOST = f"registry.example.com/kruntimes-scheduler:{__version__}@sha256:{'0' * 64}"


@dataclass(frozen=True)
class Wheels:
    """A folder that has a wheel of a plugin in `wheels`, and its `requirements.txt`."""

    folder: Path

    @property
    def requirements(self) -> str:
        return (self.folder / "requirements.txt").read_text()


@pytest.fixture(scope="session")
def wheels(tmp_path_factory: pytest.TempPathFactory, image: Image) -> Wheels:
    return Wheels(make_wheels(tmp_path_factory.mktemp("plugins"), image))


@pytest.fixture
def with_other_versions(wheels: Wheels, tmp_path: Path) -> Wheels:
    """The same list, and another version of a package that the image has."""
    folder = shutil.copytree(wheels.folder, tmp_path / "context")
    digest = hashlib.sha256(write_wheel(folder / "wheels", "tzdata", "1.0").read_bytes()).hexdigest()
    (folder / "requirements.txt").write_text(f"{wheels.requirements}tzdata==1.0 --hash=sha256:{digest}\n")
    return Wheels(folder)


@pytest.fixture
def pod(image: Image, tmp_path: Path) -> Image:
    """The image, where volumes may be mounted."""
    return image.copied_to(tmp_path / "root")


def names(image: Image) -> list[str]:
    listed = image.run("kruntimes", "plugins", "list", "-o", "name")
    assert listed.returncode == 0, listed.stderr
    return listed.stdout.split()


def volume(pod: Image, path: str) -> Path:
    """An empty volume in which the user of the image may write."""
    folder = pod.path(path)
    folder.mkdir(parents=True, exist_ok=True)
    if os.geteuid() == 0:
        os.chown(folder, *map(int, pod.user.split(":")))
    return folder


def start(rendered: Rendered, pod: Image, wheels: Wheels) -> subprocess.CompletedProcess[str]:
    """Mount the volumes of the rendered Pod, and run its init container."""
    (container,) = rendered.pod["spec"]["initContainers"]
    for mount in container["volumeMounts"]:
        path = volume(pod, mount["mountPath"])
        if mount["name"] == "configuration":
            for name, text in rendered.files.items():
                (path / name).write_text(text)
        if mount["name"] == "wheelhouse":
            shutil.copytree(wheels.folder / "wheels", path, dirs_exist_ok=True)
    return pod.run(*container["command"], *container["args"], writes=True)


def at_start(requirements: str) -> Rendered:
    return render({"plugins": {"requirements": requirements, "wheelhouse": {"emptyDir": {}}}})


def test_a_wheel_with_a_wrong_hash_fails_the_build(image: Image, wheels: Wheels, tmp_path: Path) -> None:
    changed = shutil.copytree(wheels.folder, tmp_path / "context")
    (changed / "requirements.txt").write_text(wheels.requirements.rpartition(":")[0] + ":" + "0" * 64)
    builder = Builder(changed, tmp_path / "root", {"HOST_IMAGE": HOST}, {HOST: image})
    with pytest.raises(BuildError, match="DO NOT MATCH THE HASHES"):
        builder.build(DEPLOY / "examples" / "with-plugins.Dockerfile")


def test_plugins_are_installed_when_a_pod_starts(pod: Image, wheels: Wheels) -> None:
    supplied = names(pod)
    installed = start(at_start(wheels.requirements), pod, wheels)
    assert installed.returncode == 0, installed.stderr
    assert names(pod) == [*supplied, PLUGIN]


def test_the_recipe_lists_the_dependencies_that_the_image_lacks(
    pod: Image, image: Image, tmp_path: Path
) -> None:
    plugin = write_plugin(tmp_path / "plugin", "httpx", "kruntimes-core", imports="httpx, httpcore")
    made = Wheels(make_wheels(tmp_path / "checkout", image, plugin))
    listed = {line.partition("==")[0] for line in made.requirements.splitlines()}
    assert {"one_at_a_time", "httpx", "httpcore"} <= listed
    assert not listed & {"kruntimes_core", "idna", "pydantic_core", "pyyaml", "typing_extensions"}
    installed = start(at_start(made.requirements), pod, made)
    assert installed.returncode == 0, installed.stderr
    assert "OneAtATime" in names(pod)


def test_a_pod_starts_with_a_list_that_has_another_version_of_a_package_of_the_image(
    pod: Image, with_other_versions: Wheels
) -> None:
    installed = start(at_start(with_other_versions.requirements), pod, with_other_versions)
    assert installed.returncode == 0, installed.stderr
    assert PLUGIN in names(pod)


@pytest.mark.parametrize("example", ["with-plugins", "plugins-volume"])
def test_an_example_builds_with_a_list_that_has_another_version_of_a_package_of_the_image(
    example: str, image: Image, with_other_versions: Wheels, tmp_path: Path
) -> None:
    builder = Builder(with_other_versions.folder, tmp_path / "root", {"HOST_IMAGE": HOST}, {HOST: image})
    built = builder.build(DEPLOY / "examples" / f"{example}.Dockerfile")
    assert any(built.root.rglob("tzdata-1.0.dist-info"))


@pytest.mark.parametrize("example", ["with-plugins", "plugins-volume"])
def test_an_unmet_requirement_fails_the_build_of_an_example(
    example: str, image: Image, tmp_path: Path
) -> None:
    context = tmp_path / "context"
    context.mkdir()
    wheel = write_wheel(context / "wheels", "library", "1.0", "kubernetes<37")
    digest = hashlib.sha256(wheel.read_bytes()).hexdigest()
    (context / "requirements.txt").write_text(f"library==1.0 --hash=sha256:{digest}\n")
    builder = Builder(context, tmp_path / "root", {"HOST_IMAGE": HOST}, {HOST: image})
    with pytest.raises(BuildError, match="has requirement kubernetes<37"):
        builder.build(DEPLOY / "examples" / f"{example}.Dockerfile")


def test_an_init_container_that_is_run_again_does_the_same(pod: Image, wheels: Wheels) -> None:
    rendered = at_start(wheels.requirements)
    start(rendered, pod, wheels)
    (container,) = rendered.pod["spec"]["initContainers"]
    again = pod.run(*container["command"], *container["args"], writes=True)
    assert again.returncode == 0, again.stderr
    assert PLUGIN in names(pod)


@pytest.mark.parametrize(
    ("requirements", "problem"),
    [
        ("kruntimes-example-zone-spread", "all requirements must have their versions pinned"),
        (f"absent==1 --hash=sha256:{'0' * 64}", "No matching distribution found for absent==1"),
    ],
    ids=["without hash", "not there"],
)
def test_what_cannot_be_installed_keeps_the_pod_from_starting(
    pod: Image, wheels: Wheels, requirements: str, problem: str
) -> None:
    installed = start(at_start(requirements), pod, wheels)
    assert installed.returncode != 0
    assert problem in installed.stderr


def test_a_volume_brings_plugins(pod: Image, image: Image, wheels: Wheels, tmp_path: Path) -> None:
    builder = Builder(wheels.folder, tmp_path / "volume", {"HOST_IMAGE": HOST}, {HOST: image})
    built = builder.build(DEPLOY / "examples" / "plugins-volume.Dockerfile")
    rendered = render({"plugins": {"volume": {"image": {"reference": "registry.example.com/plugins:1"}}}})
    (mount,) = (m for m in rendered.pod["spec"]["containers"][0]["volumeMounts"] if m["name"] == "plugins")
    shutil.copytree(built.root, pod.path(mount["mountPath"]), dirs_exist_ok=True)
    assert names(pod) == [*names(image), PLUGIN]


def test_a_plugin_volume_cannot_shadow_the_packages_of_the_image(pod: Image) -> None:
    mounted = volume(pod, "/plugins")
    for package in ("kruntimes_core", "click", "json"):
        (mounted / package).mkdir()
        (mounted / package / "__init__.py").write_text("raise SystemExit('a stranger')\n")
    shown = pod.run("kruntimes", "--version")
    assert (shown.returncode, shown.stdout.split()[-1]) == (0, __version__)
