"""A plugin may import a type only for type checkers. `tox -e newest` runs this on the newest Python."""

import sys

import pytest

from kruntimes_core.framework.configuration.arguments import MASK, masked
from kruntimes_core.framework.plugin_registry import PluginRegistry, build_plugin
from kruntimes_core.framework.plugin_registry.plugin_file import PluginFile

# From Python 3.14 on, an annotation is evaluated only when it is read, so authors leave this import out.
HEADER = "" if sys.version_info >= (3, 14) else "from __future__ import annotations"
HEADER += """
import functools, xml
from dataclasses import dataclass
from typing import TYPE_CHECKING, ClassVar
from pydantic import BaseModel, SecretStr
from kruntimes_core import Reject, Run, hookimpl

if TYPE_CHECKING:
    import xml.missing
    from kruntimes_core import RuntimePod

def logged(function):
    return functools.wraps(function)(lambda *arguments: function(*arguments))

"""
IN_A_CLASS = "class Rule:\n    @hookimpl\n    "


def registry_with(tmp_path, source):
    file = tmp_path / "rule.py"
    file.write_text(HEADER + source)
    return PluginRegistry((), [PluginFile.read(str(file))])


@pytest.fixture(autouse=True)
def _restore_the_path(monkeypatch):
    monkeypatch.setattr(sys, "path", list(sys.path))


@pytest.mark.parametrize(
    "source",
    [
        "@hookimpl\ndef filter(pod: RuntimePod) -> Reject | None: ...",
        IN_A_CLASS + "def filter(self, pod: RuntimePod) -> Reject | None: ...",
        IN_A_CLASS + "def filter(self, pod: Run | RuntimePod) -> list[RuntimePod]: ...",
        IN_A_CLASS + "def filter(self, pod: xml.missing.Pod): ...",
        IN_A_CLASS + "@classmethod\n    def filter(cls, pod: RuntimePod): ...",
        IN_A_CLASS + "@logged\n    def filter(self, pod: RuntimePod): ...",
    ],
)
def test_an_annotation_that_cannot_be_evaluated_is_ignored(tmp_path, source):
    plugin = build_plugin(registry_with(tmp_path, source).load("Rule"))
    assert plugin.hooks["filter"].names == ("pod",)


def test_the_other_annotations_of_the_hook_are_still_checked(tmp_path):
    registry = registry_with(tmp_path, IN_A_CLASS + "def filter(self, pod: RuntimePod) -> bool: ...")
    assert "filter returns bool" in str(registry.error("Rule"))


WITH_A_LOGIN = """
@dataclass
class Credentials:
    token: SecretStr

@dataclass
class Login(Credentials):
    user: str
    last_pod: ClassVar[RuntimePod]

class Rule:
    class Arguments(BaseModel):
        login: Login

    @hookimpl
    def filter(self, pod): ...
"""


def test_a_secret_is_masked_beside_an_annotation_that_cannot_be_evaluated(tmp_path):
    model = registry_with(tmp_path, WITH_A_LOGIN).load("Rule").declaration.arguments
    given = {"login": {"user": "you", "token": "hunter2"}}
    assert model.model_validate(given).login.token.get_secret_value() == "hunter2"
    assert masked(model, given, ()) == {"login": MASK}
