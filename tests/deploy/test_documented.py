"""What the documentation says to type at a cluster is typed: the real helm and kubectl answer."""

import subprocess
from pathlib import Path

import pytest

from tests.deploy.reader import (
    COMPANY,
    GUARD,
    GUIDE,
    INSTALL,
    MONITOR,
    REFERENCE,
    ROLE,
    SHIPPING,
    UPGRADE,
    follow,
)
from tests.docs.pages import Block, Page, all_pages, blocks_of

pytestmark = pytest.mark.xdist_group("documented")

PAGES = [
    page
    for page in all_pages()
    # Runbooks share a cluster: test_runbooks.py. The other three are one story: test_switch_over.py.
    # The README's commands are those of other pages: test_rollouts.py.
    if page.name not in ("README.md", "docs/runbooks.md", GUIDE.name, MONITOR.name, UPGRADE.name)
    # `steps` has the commands of these two.
    and page.name not in (GUARD.name, SHIPPING.name)
    # test_company_guide.py has this one.
    and page.name != COMPANY.name
    and any(block.role == ROLE for block in page.blocks)
]
LISTED_NAMESPACES = {INSTALL.name: ["team-a"], "docs/operate/sizing.md": ["team-b", "team-c"]}
"""The namespaces that a page puts into the chart's `namespaces`, and that its reader already has."""


def steps(page: Page) -> list[Block]:
    """Return the blocks of a page. The guard and plugins need a release, so they come before its removal."""
    if page.name != INSTALL.name:
        return page.blocks
    installing, uninstalling = page.text.split("\n## Uninstall\n")
    turning_on, turning_off = GUARD.text.split("\n## Turn off the guard\n")
    policies = REFERENCE.section("In a namespace with policies")
    parts = (installing, policies, turning_on, SHIPPING.text, turning_off, uninstalling)
    return [block for part in parts for block in blocks_of(part)]


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_the_commands_work_one_after_the_other(
    page: Page, environment: dict[str, str], tmp_path: Path
) -> None:
    for name in LISTED_NAMESPACES.get(page.name, ()):
        subprocess.run(["/bin/bash", "-c", f"kubectl create namespace {name}"], env=environment, check=True)
    follow(steps(page), environment, tmp_path)

    # A namespace may also contain the platform and its Runs, so no page deletes one.
    namespaces = subprocess.check_output(["/bin/bash", "-c", "kubectl get namespaces"], env=environment)
    assert b"Terminating" not in namespaces
