"""Static checks of the Dockerfiles: pinned packages, no root user, and a minimal build context."""

import re
import shutil
import subprocess
import sys
import venv
from pathlib import Path

import pytest
from uv import find_uv_bin

from deploy_files.locks import NAMES, ROOT, lock
from deployment.chart import DEPLOY, render
from kruntimes_core import __version__
from tests.deploy.dockerfile import Instruction, instructions, stages
from tests.deploy.packages import write_wheel

HOST = DEPLOY / "Dockerfile"
DERIVED = DEPLOY / "examples" / "with-plugins.Dockerfile"
EXAMPLES = sorted((DEPLOY / "examples").glob("*.Dockerfile"))
HASH = re.compile(r"    --hash=sha256:[0-9a-f]{64}( \\)?")
PINNED = re.compile(r"^[a-z0-9-]+==[^\s;]+( ; [^\\]+)? \\$")


def commands(path: Path) -> list[Instruction]:
    return [one for one in instructions(path) if one.name == "RUN"]


@pytest.mark.parametrize("path", [HOST, *EXAMPLES], ids=lambda path: path.name)
def test_every_base_image_is_a_build_argument_or_scratch(path: Path) -> None:
    declared = [one.value.partition("=")[0] for one in instructions(path) if one.name == "ARG"]
    bases = [stage[0].value.partition(" AS ")[0] for stage in stages(path)]
    assert set(bases) <= {*(f"${{{value}}}" for value in declared), "scratch"}


@pytest.mark.parametrize("machine", ["x86_64", "aarch64"])
def test_the_python_of_the_default_base_has_a_wheel_of_each_locked_package(
    machine: str, tmp_path: Path
) -> None:
    base = dict(instructions(HOST)[0].pairs)["BASE_IMAGE"]
    (version,) = re.findall(r"/python:(3\.\d+)-", base)
    command = [find_uv_bin(), "pip", "install", "--dry-run", "--no-deps", "--only-binary=:all:"]
    command += [f"--python={sys.executable}", f"--python-version={version}", f"--target={tmp_path}"]
    command += [f"--python-platform={machine}-manylinux_2_28"]
    command += [f"--requirement={DEPLOY / name}" for name in NAMES]
    resolved = subprocess.run(command, capture_output=True, text=True, check=False)
    assert resolved.returncode == 0, resolved.stderr


@pytest.mark.parametrize("path", [HOST, *EXAMPLES], ids=lambda path: path.name)
def test_nothing_is_installed_without_a_hash_or_from_source(path: Path) -> None:
    for one in commands(path):
        for install in re.findall(r"pip[^&;]* install [^&]*", one.value):
            assert "--no-deps" in install
            assert "--no-cache-dir" in install
            ours = "/wheels/*.whl" in install and "--no-index" in install
            assert ours or ("--require-hashes" in install and "--only-binary :all:" in install)
        assert not re.search(r"\b(apt-get|apk|curl|wget|gcc|make|sudo)\b", one.value)


@pytest.mark.parametrize("path", EXAMPLES, ids=lambda path: path.name)
def test_an_example_checks_the_requirements_that_its_installation_ignores(path: Path) -> None:
    assert re.search(r" install .*&& pip check\b", commands(path)[-1].value)


@pytest.mark.parametrize("path", [HOST, DERIVED], ids=lambda path: path.name)
def test_the_image_runs_as_a_numeric_non_root_user(path: Path) -> None:
    *_, last = stages(path)
    user = [one.value for one in last if one.name == "USER"][-1]
    assert user == "65532:65532"


def test_the_image_declares_its_entry_point_version_and_ports() -> None:
    *_, last = stages(HOST)
    said = {one.name: one for one in last}
    assert said["ENTRYPOINT"].words == ["kruntimes-scheduler"]
    assert "CMD" not in said
    assert dict(said["LABEL"].pairs)["org.opencontainers.image.version"] == __version__
    ports = [str(port["containerPort"]) for port in render().pod["spec"]["containers"][0]["ports"]]
    assert said["EXPOSE"].words == ports


def test_the_builder_gets_only_what_is_copied() -> None:
    allowed = re.findall(r"^!(.+)$", (ROOT / ".dockerignore").read_text(), re.MULTILINE)
    copied = [
        source
        for one in instructions(HOST)
        if one.name == "COPY" and not one.flag("from")
        for source in one.words[:-1]
    ]
    assert sorted(allowed) == sorted(copied)
    assert all((ROOT / source).exists() for source in copied)


@pytest.mark.parametrize("name", NAMES)
def test_each_lock_file_is_up_to_date_with_the_requirements(name: str, tmp_path: Path) -> None:
    locked = (DEPLOY / name).read_text()
    copy = tmp_path / name
    copy.write_text(locked)
    lock(name, copy)
    assert copy.read_text() == locked, "run `tox -e deploy-files`"


@pytest.mark.parametrize("name", NAMES)
def test_a_lock_pins_every_file_and_no_package_of_ours(name: str) -> None:
    lines = [line for line in (DEPLOY / name).read_text().splitlines() if not re.match(r" *#", line)]
    pins = [line for line in lines if not line.startswith("    ")]
    assert pins
    assert all(PINNED.match(line) for line in pins)
    assert all(HASH.fullmatch(line) for line in lines if line not in pins)
    assert not any(line.startswith("kruntimes") for line in pins)


@pytest.mark.parametrize("options", [(), ("--upgrade",), ("--reinstall",)])
def test_uv_leaves_the_scheduler_alone_for_a_plugin_that_depends_on_it(
    tmp_path: Path, options: tuple[str, ...]
) -> None:
    dockerfile = HOST.read_text().replace("/opt/kruntimes", str(tmp_path))
    venv.create(tmp_path, symlinks=True)
    (site,) = tmp_path.glob("lib/*/site-packages")
    shutil.unpack_archive(write_wheel(tmp_path, "kruntimes_core", "1.0"), site, "zip")
    for command in re.findall(r'&& (echo "kruntimes-core .*|cat core-constraint.*) \\', dockerfile):
        subprocess.run(["/bin/sh", "-ec", command], cwd=tmp_path, check=True)
    write_wheel(tmp_path / "index", "kruntimes_core", "99")
    plugin = write_wheel(tmp_path / "index", "my_plugin", "1.0", "kruntimes-core")
    done = subprocess.run(
        [find_uv_bin(), "pip", "install", "--no-index", f"--find-links={plugin.parent}", *options, plugin],
        env=dict(re.findall(r"\b(UV_\w+)=(\S+)", dockerfile)),
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    # The image's user may not replace the scheduler's files, not even with the same wheel.
    assert [path.parent.name for path in site.glob("*/INSTALLER")] == ["my_plugin-1.0.dist-info"]
