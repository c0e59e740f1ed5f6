"""`pip install` in an image that is built from ours adds the plugin, or fails the build.

The commands run as the test's own user. `tests/packaging/real_image.py` shows what the image's user may do.
"""

from pathlib import Path

import pytest

from kruntimes_core import __version__
from tests.deploy.image import BuildError, Image
from tests.deploy.packages import write_plugin, write_wheel
from tests.deploy.reader import SHIPPING
from tests.deploy.scratch import Builder

pytestmark = [pytest.mark.xdist_group("image"), pytest.mark.timeout(600)]
HOST = f"registry.example.com/kruntimes-scheduler:{__version__}"
(DOCKERFILE,) = (block.text for block in SHIPPING.blocks if block.target == "Dockerfile")


def build(image: Image, context: Path, command: str = "pip install") -> Image:
    """Build the manual's Dockerfile, with another command in place of its `pip install`."""
    (context / "Dockerfile").write_text(DOCKERFILE.replace("pip install", command))
    return Builder(context, context / "root", {}, {HOST: image}).build(context / "Dockerfile")


def names(image: Image) -> list[str]:
    return image.run("kruntimes", "plugins", "list", "-o", "name").stdout.split()


def test_the_manual_has_the_dockerfile_that_is_built_here() -> None:
    assert DOCKERFILE in SHIPPING.section("Add plugins")


@pytest.mark.parametrize(
    "command", ["pip install", "python -m pip install", "pip install --upgrade pip && pip3 install"]
)
def test_pip_install_adds_the_plugin_and_its_dependencies(command: str, image: Image, tmp_path: Path) -> None:
    write_plugin(tmp_path / "my-plugin", "httpx", imports="httpx, httpcore")
    assert "OneAtATime" in names(build(image, tmp_path, command))


# `pip` and `pip3` are the same script, and a conflict is found by the `python -m pip` that it starts.
@pytest.mark.parametrize("command", ["pip install", "python -m pip install"])
def test_a_conflict_with_a_version_of_the_image_fails_the_build(
    command: str, image: Image, tmp_path: Path
) -> None:
    write_plugin(tmp_path / "my-plugin", "pydantic<2")
    with pytest.raises(BuildError, match=r"\(constraint\) pydantic==2"):
        build(image, tmp_path, command)


def test_a_build_backend_may_need_other_versions_than_the_image_has(image: Image, tmp_path: Path) -> None:
    project = write_plugin(tmp_path / "my-plugin") / "pyproject.toml"
    project.write_text(project.read_text().replace('["hatchling"]', '["hatchling", "tzdata==1.0"]'))
    write_wheel(tmp_path / "my-plugin" / "index", "tzdata", "1.0")
    assert "OneAtATime" in names(build(image, tmp_path, "pip install --find-links my-plugin/index"))


def test_an_absent_plugin_fails_the_build(image: Image, tmp_path: Path) -> None:
    write_plugin(tmp_path / "my-plugin")
    with pytest.raises(BuildError, match="no plugin 'OneAtATime' is installed"):
        build(image, tmp_path, "echo")


def test_a_broken_plugin_fails_the_build(image: Image, tmp_path: Path) -> None:
    write_plugin(tmp_path / "my-plugin", imports="not_declared")
    with pytest.raises(BuildError, match="not_declared"):
        build(image, tmp_path)


@pytest.mark.parametrize("options", ["", "--force-reinstall --no-deps kruntimes-core", "--target /plugins"])
def test_kruntimes_core_never_comes_from_an_index(options: str, image: Image, tmp_path: Path) -> None:
    index = write_plugin(tmp_path / "my-plugin", "kruntimes-core") / "index"
    for version in (__version__, "99"):
        write_wheel(index, "kruntimes_core", version)
    built = build(image, tmp_path, f"pip install --no-compile --find-links my-plugin/index {options}")
    assert "OneAtATime" in names(built)
    # The wheels of the index have no code.
    records = [path.read_text() for path in built.root.rglob("kruntimes_core-*.dist-info/RECORD")]
    assert records
    assert all("kruntimes_core/__init__.py" in record for record in records)


def test_a_plugin_that_needs_a_newer_kruntimes_core_fails_the_build(image: Image, tmp_path: Path) -> None:
    index = write_plugin(tmp_path / "my-plugin", "kruntimes-core>=99") / "index"
    write_wheel(index, "kruntimes_core", "99")
    with pytest.raises(BuildError, match="ResolutionImpossible"):
        build(image, tmp_path, "pip install --find-links my-plugin/index")
