"""With each plugin that an author may copy, a freed slot costs the same however long the queue is."""

from contextlib import chdir
from datetime import UTC, datetime
from unittest.mock import patch

import pytest

from kruntimes_core.cli.main import main
from kruntimes_core.cli.plugins.new import HOOKS
from kruntimes_core.framework.competing_hookspecs import SINGLE_HOOKS
from kruntimes_core.framework.plugin_registry import PluginFile, PluginRegistry
from kruntimes_core.framework.runtime import Runner
from kruntimes_core.testing import Cluster
from kruntimes_core.testing.plugins import build_alone, supplied_plugins
from tests.docs.pages import ROOT, all_pages

pytestmark = pytest.mark.heavy

SHORT_QUEUE = 8
LONG_QUEUE = 24
SOURCE = {"repoURL": "https://git.example.com/acme/jobs.git"}
BUSINESS_HOURS = datetime(2026, 1, 2, 9, tzinfo=UTC)


def examples():
    """Yield the source of each plugin in the example files and the code blocks of the manual."""
    for path in sorted((ROOT / "docs/examples").rglob("*.py")):
        if "@hookimpl" in path.read_text():
            yield pytest.param(path.read_text(), id=path.relative_to(ROOT).as_posix())
    for page in all_pages():
        # A block with the role `file` quotes one of the files above.
        blocks = [block for block in page.blocks if block.language == "python" and block.role != "file"]
        for number, block in enumerate(blocks, 1):
            if "@hookimpl" in block.text:
                yield pytest.param(block.text, id=f"{page.name}:{block.target or number}")


def cluster_with(path):
    """Return a cluster with the plugin of a file, and the default plugins that it does not replace."""
    file = PluginFile.read(str(path))
    plugin = build_alone(PluginRegistry((), [file]), file.name)
    cluster = Cluster()
    for default in supplied_plugins():
        if any(default.hooks.keys() & hooks and plugin.hooks.keys() & hooks for hooks in SINGLE_HOOKS):
            cluster.disable(default.name)
    cluster.advance((BUSINESS_HOURS - cluster.now).total_seconds())
    cluster.enable(plugin)
    return cluster


def labels_of(number):
    return {"tenant": "ab"[number % 2], "app": "shop", "repo": "shop", "job": str(number)}


def plans_for_freed_slots(path, waiting):
    """Free slots of a full Pod until a Run is placed, and return the number of plans for each slot."""
    cluster = cluster_with(path)
    cluster.node("node-1", {"topology.kubernetes.io/zone": "a"})
    # A filter's first read of a label costs one plan for each waiting Run, so let it see a free Pod before.
    cluster.pods("former", runs=2)
    assert cluster.place("early", labels=labels_of(0), source=SOURCE).pod
    cluster.end("early")
    cluster.delete_pod("former")
    cluster.pods("py-0", "py-1", runs=2)
    cluster.running("first", "second", on="py-0")
    cluster.running("third", "fourth", on="py-1")
    for number in range(waiting):
        cluster.submit(f"waiting-{number:02}", labels=labels_of(number), source=SOURCE)
    assert len(cluster.waiting) == waiting

    # Some examples keep the last slot of a Pod free, or need an empty Node, so they wait for further ends.
    plans = []
    for name in ("first", "second", "third", "fourth"):
        with patch.object(Runner, "plan", autospec=True, side_effect=Runner.plan) as plan:
            cluster.end(name)
        plans.append(plan.call_count)
        if len(cluster.waiting) < waiting:
            break
    assert cluster.placed != ["early"], "the plugin rejects all Runs of this scene, which then shows nothing"
    return plans


@pytest.mark.parametrize("source", list(examples()))
def test_the_plans_of_an_example_do_not_grow_with_the_queue(source, tmp_path):
    path = tmp_path / "example.py"
    path.write_text(source)
    assert plans_for_freed_slots(path, LONG_QUEUE) == plans_for_freed_slots(path, SHORT_QUEUE)


@pytest.mark.parametrize("hook", HOOKS)
def test_the_plans_of_a_template_do_not_grow_with_the_queue(hook, tmp_path):
    with chdir(tmp_path):
        assert main(["plugins", "new", f"fresh_{hook}", "--hook", hook]) == 0
    (path,) = tmp_path.rglob("__init__.py")
    assert plans_for_freed_slots(path, LONG_QUEUE) == plans_for_freed_slots(path, SHORT_QUEUE)
