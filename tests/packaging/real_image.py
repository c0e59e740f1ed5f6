"""For `tox -e image` alone: buildah builds the Dockerfile on a real Debian, without a registry."""

import asyncio
import json
import os
import re
import ssl
import subprocess
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from shutil import copy, rmtree, which

import pytest
import rattler
from uv import find_uv_bin

from kruntimes_core import __version__
from kruntimes_core.framework.configuration import SUPPLIED
from realcluster.fixtures import cluster, namespace, service_account
from realcluster.servers import Cluster
from realcluster.workload import Workload, placed, saying
from tests.deploy.packages import write_plugin, write_wheel
from tests.docs.pages import page
from tests.e2e.schedulers import Start, start, work
from tests.packaging.fresh import windows_checkout

__all__ = ["cluster", "namespace", "service_account", "start", "work"]

pytestmark = pytest.mark.timeout(1800)
ROOT = Path(__file__).parents[2]
BASE = re.findall(r"^ARG BASE_IMAGE=(.+)$", (ROOT / "deploy/Dockerfile").read_text(), re.MULTILINE)[0]
"""Debian with Python gets this name, so that the build needs no argument and pulls nothing."""
IMAGE, DERIVED = f"registry.example.com/kruntimes-scheduler:{__version__}", "localhost/with-plugin"
SHIPPING = page("docs/operate/ship-plugins.md")
(DOCKERFILE,) = (block.text for block in SHIPPING.blocks if block.target == "Dockerfile")
REFERENCE = page("docs/reference/scheduler.md")
(WITH_SECRET,) = (block.text for block in SHIPPING.blocks if "type=secret" in block.text)
(UV_WITH_SECRET,) = (block.text for block in REFERENCE.blocks if "type=secret" in block.text)
PYTHON = re.findall(r"python:([\d.]+)", BASE)[0]
CERTIFICATES = "/etc/ssl/certs/ca-certificates.crt"
Command = Callable[..., str]


def run(*command: str | Path) -> str:
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.strip()


async def install_python(prefix: Path) -> None:
    """Install what the official image has in /usr/local. Debian's own Python is too old."""
    specs = [f"python={PYTHON}", "pip"]
    records = await rattler.solve(["conda-forge"], specs, virtual_packages=rattler.VirtualPackage.detect())
    await rattler.install(records, prefix, alternative_target_prefix="/usr/local", show_progress=False)


def make_base(buildah: Command, folder: Path) -> None:
    """Store Debian with Python as the image `BASE`."""
    run("debootstrap", "--variant=minbase", "--include=ca-certificates", "bookworm", folder)
    asyncio.run(install_python(folder / "usr/local"))
    # As in the official image.
    for bytecode in list(folder.glob("usr/local/lib/python3*/**/__pycache__")):
        rmtree(bytecode)
    container = buildah("from", "scratch")
    buildah("add", container, folder, "/")
    buildah("commit", "--rm", container, BASE)


def pip_settings() -> list[str]:
    """Mounts by which pip in the build finds and trusts the index that this machine uses."""
    files = {
        ssl.get_default_verify_paths().cafile: CERTIFICATES,
        # A build secret takes the usual place.
        "/etc/pip.conf": "/etc/xdg/pip/pip.conf",
    }
    return [f"--volume={here}:{there}:ro" for here, there in files.items() if here and Path(here).exists()]


def build(buildah: Command, tag: str, dockerfile: Path, context: Path, *options: str) -> None:
    how = ("--isolation=chroot", "--pull-never", "--network=host", *pip_settings(), *options)
    buildah("bud", *how, f"--tag={tag}", f"--file={dockerfile}", context)


def derive(buildah: Command, context: Path, dockerfile: str, *options: str) -> str:
    """Build a Dockerfile that starts from our image, and return a container of the result."""
    (context / "Dockerfile").write_text(dockerfile)
    build(buildah, DERIVED, context / "Dockerfile", context, *options)
    return buildah("from", "--pull-never", DERIVED)


def with_uv(context: Path, user: str, options: str = "") -> str:
    """Return the manual's Dockerfile with uv in place of pip, and put uv into the context."""
    copy(find_uv_bin(), context)
    install = f"USER {user}\nCOPY uv /bin/\nRUN SSL_CERT_FILE={CERTIFICATES} uv pip install {options}"
    return DOCKERFILE.replace("RUN pip install", install)


def private_index(context: Path) -> str:
    """Write a package that only a `pip.conf` leads to, and return the option that makes the file a secret."""
    write_wheel(context / "index", "my_plugin", "1.0")
    (context / "pip.conf").write_text("[global]\nfind-links = /index\n")
    return f"--secret=id=pip,src={context / 'pip.conf'}"


@pytest.fixture(scope="module")
def command(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[str, ...]]:
    """The command line of buildah with a store of its own."""
    assert os.geteuid() == 0, "debootstrap needs root"
    assert all(map(which, ("buildah", "debootstrap"))), "install buildah and debootstrap"
    folder = tmp_path_factory.mktemp("buildah")
    yield "buildah", "--storage-driver=vfs", f"--root={folder / 'store'}", f"--runroot={folder / 'run'}"
    rmtree(folder / "store")


@pytest.fixture(scope="module")
def buildah(command: tuple[str, ...], tmp_path_factory: pytest.TempPathFactory) -> Command:
    """Runs buildah on that store, which then has the image, built from a checkout with `core.autocrlf`."""
    buildah = partial(run, *command)
    make_base(buildah, tmp_path_factory.mktemp("debian") / "base")
    checkout = windows_checkout(tmp_path_factory.mktemp("checkout"), ".")
    build(buildah, IMAGE, checkout / "deploy/Dockerfile", checkout)
    return buildah


@pytest.fixture(scope="module")
def inside(buildah: Command) -> Command:
    """Runs a command in the image, as its user."""
    return partial(buildah, "run", "--isolation=chroot", buildah("from", "--pull-never", IMAGE), "--")


def test_its_entry_point_is_the_scheduler_and_its_user_is_not_root(buildah: Command, inside: Command) -> None:
    config = json.loads(buildah("inspect", "--type=image", IMAGE))["OCIv1"]["config"]
    assert "Place the Runs of a cluster" in inside(*config["Entrypoint"], "--help")
    assert inside("id", "-u") == "65532"


def test_it_has_the_supplied_plugins(inside: Command) -> None:
    assert set(SUPPLIED) <= set(inside("kruntimes", "plugins", "list", "-o", "name").split())


def test_it_starts_without_compiling_a_module(inside: Command) -> None:
    traced = inside("sh", "-c", "PYTHONVERBOSE=1 kruntimes-scheduler --help 2>&1")
    assert re.search(r"^# code object from .*/logging/__pycache__/", traced, re.MULTILINE)
    assert re.findall(r"^# code object from (.*\.py)$", traced, re.MULTILINE) == []


def test_it_runs_the_demo(inside: Command) -> None:
    demo = ("--demo", "--runs=9", "--failure-rate=0", "--duration=50ms", "--exit-when-done")
    # The image's user has no home.
    printed = inside("kruntimes", "dev", *demo, "--kubeconfig-out=/tmp/kubeconfig", "-o", "json")
    assert json.loads(printed)["runs"]["succeeded"] == 9


@pytest.mark.parametrize("path", ["bin/kruntimes", "pip.conf", "lib/*/site-packages/kruntimes_core"])
def test_its_user_cannot_replace_what_is_installed(inside: Command, path: str) -> None:
    with pytest.raises(AssertionError, match="Operation not permitted"):
        inside("sh", "-c", f"cd /opt/kruntimes && mv {path} moved")


def test_the_scheduler_from_the_dockerfile_of_the_manual_places_runs_by_its_plugin(
    buildah: Command,
    command: tuple[str, ...],
    cluster: Cluster,
    start: Start,
    work: Workload,
    tmp_path: Path,
    request: pytest.FixtureRequest,
) -> None:
    context = write_plugin(tmp_path / "context/my-plugin", "httpx", imports="httpx, httpcore").parent
    container = derive(buildah, context, DOCKERFILE)
    config = json.loads(buildah("inspect", "--type=image", DERIVED))["OCIv1"]["config"]
    assert config["User"] == "65532:65532"
    # The scheduler needs its kubeconfig, its configuration and the certificate under the same paths.
    tmp_path.chmod(0o755)
    mounts = [f"--volume={path}:{path}:ro" for path in (tmp_path, cluster.ca_file)]
    how = ("--isolation=chroot", "--network=host", *mounts)
    scheduler = start(program=(*command, "run", *how, container, "--", *config["Entrypoint"]))
    # The fixture would kill only buildah, which passes on SIGTERM but cannot pass on SIGKILL.
    request.addfinalizer(scheduler.stop)

    work.pod("py-0", runs=4)
    work.run("first")
    work.wait_for("first", placed)
    work.run("second")
    work.wait_for("second", saying('waiting for an idle runtime pod for runtime "py"'))
    work.pod("py-1", runs=4)
    work.wait_for("second", placed)
    assert work.get("second")["status"]["assignedPod"] == "py-1"


@pytest.mark.parametrize(
    "lines",
    [
        "USER root\nCOPY my-plugin my-plugin\nRUN pip3 install ./my-plugin\nUSER 65532:65532",
        "COPY --chown=65532 my-plugin my-plugin\nRUN python -m pip install ./my-plugin",
    ],
    ids=["as root", "as the image's user"],
)
def test_a_plugin_may_use_setuptools_and_depend_on_the_scheduler(
    buildah: Command, lines: str, tmp_path: Path
) -> None:
    write_plugin(tmp_path / "my-plugin", "kruntimes-core", backend="setuptools")
    container = derive(buildah, tmp_path, f"FROM {IMAGE}\n{lines}\n")
    listed = buildah(
        "run", "--isolation=chroot", container, "--", "kruntimes", "plugins", "list", "-o", "name"
    )
    assert "OneAtATime" in listed.split()


@pytest.mark.parametrize(("user", "options"), [("root", "--system"), ("65532:65532", "")])
def test_uv_adds_a_plugin_with_its_bytecode(
    buildah: Command, user: str, options: str, tmp_path: Path
) -> None:
    write_plugin(tmp_path / "my-plugin", "httpx", "kubernetes", imports="httpx")
    container = derive(buildah, tmp_path, with_uv(tmp_path, user, options))
    compiled = "ls /opt/kruntimes/lib/*/site-packages/httpx/__pycache__"
    assert "_client." in buildah("run", "--isolation=chroot", container, "--", "sh", "-c", compiled)


@pytest.mark.parametrize("options", ["", "--upgrade"])
def test_uv_adds_a_plugin_that_depends_on_the_scheduler_as_the_user_of_the_image(
    buildah: Command, options: str, tmp_path: Path
) -> None:
    index = write_plugin(tmp_path / "my-plugin", "kruntimes-core") / "index"
    # This wheel has no code, so the Dockerfile's last line would fail with it.
    write_wheel(index, "kruntimes_core", "99")
    dockerfile = with_uv(tmp_path, "65532:65532", f"--find-links my-plugin/index {options}")
    derive(buildah, tmp_path, f"{dockerfile}RUN uv pip check\n")


def test_uv_pip_check_fails_for_a_plugin_that_needs_a_newer_scheduler(
    buildah: Command, tmp_path: Path
) -> None:
    write_plugin(tmp_path / "my-plugin", "kruntimes-core>=99")
    with pytest.raises(AssertionError, match="requires `kruntimes-core>=99`"):
        derive(buildah, tmp_path, f"{with_uv(tmp_path, '65532:65532')}RUN uv pip check\n")


def test_uv_as_root_does_not_replace_a_package_of_the_scheduler(buildah: Command, tmp_path: Path) -> None:
    write_plugin(tmp_path / "my-plugin", "kubernetes<37")
    with pytest.raises(AssertionError, match="No solution found"):
        derive(buildah, tmp_path, with_uv(tmp_path, "root"))


def test_a_build_secret_as_in_the_manual_gives_pip_its_index(buildah: Command, tmp_path: Path) -> None:
    dockerfile = f"FROM {IMAGE}\nCOPY index /index\n{WITH_SECRET.replace('install', 'install --no-index')}"
    derive(buildah, tmp_path, dockerfile, private_index(tmp_path))


def test_a_build_secret_as_in_the_manual_gives_uv_its_index(buildah: Command, tmp_path: Path) -> None:
    copy(find_uv_bin(), tmp_path)
    (tmp_path / "index").mkdir()
    wheel = write_wheel(tmp_path / "index/my-plugin", "my_plugin", "1.0")
    wheel.with_name("index.html").write_text(f'<a href="{wheel.name}">{wheel.name}</a>')
    (tmp_path / "uv.toml").write_text('index-url = "file:///index"\n')
    dockerfile = f"FROM {IMAGE}\nCOPY uv /bin/\nCOPY index /index\n{UV_WITH_SECRET}"
    derive(buildah, tmp_path, dockerfile, f"--secret=id=uv,src={tmp_path / 'uv.toml'}")


@pytest.mark.parametrize("target", ["/etc/pip.conf", "/root/.config/pip/pip.conf"])
def test_a_build_secret_for_root_alone_fails_the_build(buildah: Command, target: str, tmp_path: Path) -> None:
    dockerfile = (
        f"FROM {IMAGE}\nRUN --mount=type=secret,id=pip,target={target} pip install --no-index my-plugin"
    )
    with pytest.raises(AssertionError, match=f"user 65532 cannot read {target}"):
        derive(buildah, tmp_path, dockerfile, private_index(tmp_path))
