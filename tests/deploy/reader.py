"""A reader who types what a page says at a cluster."""

from __future__ import annotations

import shlex
import shutil
from collections.abc import Iterable
from pathlib import Path

import yaml

from tests.deploy.image import Image
from tests.deploy.scratch import Builder
from tests.docs.pages import ROOT, Block, blocks_of, page
from tests.docs.shell import typed

ROLE = "on a cluster"
GUIDE = page("docs/operate/replace-the-go-scheduler.md")
INSTALL, MONITOR, UPGRADE = (page(f"docs/operate/{name}.md") for name in ("install", "monitor", "upgrade"))
PLATFORM_CHART = Path(__file__).with_name("data") / "platform-chart"


def follow(blocks: Iterable[Block], environment: dict[str, str], folder: Path) -> None:
    """Write the files and run the commands of these blocks, in a checkout below `folder`."""
    checkout = folder / "checkout"
    if not checkout.exists():
        checkout.mkdir()
        (checkout / "deploy").symlink_to(ROOT / "deploy")
        (checkout / PLATFORM_CHART.name).symlink_to(PLATFORM_CHART)
    for block in blocks:
        if block.role == "write":
            target = checkout / block.target
            target.parent.mkdir(exist_ok=True)
            target.write_text(block.text)
        if block.role == "set in":
            target = checkout / block.target
            before = yaml.safe_load(target.read_text()) if target.exists() else {}
            target.write_text(yaml.safe_dump(before | yaml.safe_load(block.text)))
        if block.role == ROLE:
            _type(block, checkout, environment)


def make_wheels(checkout: Path, image: Image, plugin: Path = ROOT / "docs/examples/zone-spread") -> Path:
    """Run the script of "Pin plugins by hash" in the image, and return the folder that it fills."""
    shutil.copytree(plugin, checkout / "my-plugin")
    *_, shell, _, flags, script = shlex.split(
        blocks_of(INSTALL.section("Pin plugins by hash"))[0].text.replace("\\\n", "")
    )
    image.shell(shlex.join([shell, flags, script]), {}, checkout)
    return checkout / "extra"


def build_with_plugins(checkout: Path, base: Image, root: Path) -> tuple[str, Image]:
    """Carry out the manual's `docker build` without a container engine; gives the tag and the image."""
    build, push = blocks_of(INSTALL.section("An image of your own"))[0].text.replace("\\\n", "").splitlines()
    _, _, *words, context = shlex.split(build)
    options = dict(zip(words[::2], words[1::2], strict=True))
    assert push == f"docker push {options['--tag']}"
    name, value = options["--build-arg"].split("=")
    assert f"docker push {value.partition('@')[0]}\n" in INSTALL.section("Build the image")
    builder = Builder(checkout / context, root, {name: value}, {value: base})
    return options["--tag"], builder.build(ROOT / options["--file"])


def _type(block: Block, folder: Path, environment: dict[str, str]) -> None:
    line = f"/bin/bash -euc {shlex.quote(block.text)} < /dev/null"
    printed, status = typed([line, "echo $?"], folder, environment)
    assert status == "0\n", f"{block.text}{printed}"
