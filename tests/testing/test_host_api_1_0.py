"""A plugin that was written for host API 1.0 still loads, conforms and decides as it did."""

import hashlib
from pathlib import Path

import pytest

from kruntimes_core import hookimpl
from kruntimes_core.framework.configuration import SUPPLIED
from kruntimes_core.framework.plugin_registry import PluginFile
from kruntimes_core.testing import Cluster, PluginContract
from tests.testing.host_api_1_0 import Veteran


def test_the_frozen_plugin_file_is_unchanged() -> None:
    text = Path(__file__).with_name("host_api_1_0.py").read_bytes()
    assert hashlib.sha256(text).hexdigest().startswith("f38ad23b0a6f8146")


class TestContract(PluginContract):
    plugin = Veteran
    host_api = "1.0"


def test_the_frozen_plugin_places_runs_without_the_supplied_plugins() -> None:
    cluster = Cluster()
    for name in SUPPLIED:
        cluster.disable(name)
    cluster.enable(Veteran, arguments={"pause": 10})
    cluster.pods("py-0", runs=8)
    cluster.pods("py-1", runs=4)
    cluster.workspace("ws", pod="py-0")
    cluster.submit("a", "b", labels={"noisy": ""})
    cluster.submit("urgent", labels={"urgent": ""}, workspace="ws")
    assert cluster.run("b").reason == "Held"
    assert cluster.place("late", labels={"pause": ""}).message == "waiting for its pause"
    assert cluster.place("bad", annotations={"forbidden": ""}).phase == "Failed"
    cluster.advance(10)
    placed = [(name, cluster.run(name).pod) for name in cluster.placed]
    assert placed == [("urgent", "py-0"), ("a", "py-0"), ("b", "py-1"), ("late", "py-1")]


@pytest.mark.parametrize("declared", [None, ">=1,<2", "==1.0", "<1.1", "~=1.0.0"])
def test_an_older_plugin_may_use_the_names_of_newer_hooks_for_other_purposes(declared: str | None) -> None:
    class Older:
        host_api = declared
        group_label = 7
        postfilter = property(lambda self: 1)

        def __init__(self):
            self.group_key = len

        def admit(self, pod):
            return pod.name == "py-1"

        @hookimpl
        def score(self, pod):
            return 100 * self.admit(pod)

    cluster = Cluster()
    cluster.enable(Older)
    cluster.pods("py-0", "py-1")
    assert cluster.place("a").pod == "py-1"


@pytest.mark.parametrize(
    ("rest", "plugin"),
    [
        ("class Rule:\n    @mark\n    def filter(self): ...", "Rule"),
        ("@mark\ndef filter(): ...", None),
        ("score = mark(lambda: 0)", None),
        ("from elsewhere import score", None),
        ("", "Gate"),
    ],
)
def test_a_helper_class_with_admit_is_not_the_plugin_of_a_file(
    tmp_path: Path, rest: str, plugin: str | None
) -> None:
    head = "from kruntimes_core import hookimpl as mark\nclass Gate:\n    def admit(self): ...\n"
    (tmp_path / "rule.py").write_text(head + rest)
    assert PluginFile.read(str(tmp_path / "rule.py")).attribute == plugin
