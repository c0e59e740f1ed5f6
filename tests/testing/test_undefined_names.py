"""The check warns of a global name that a file never defines, and of no name in a correct file."""

import ast
import sys

import pytest

from kruntimes_core.framework.plugin_registry import PluginFile, PluginRegistry
from kruntimes_core.testing.conformance.report import Check
from kruntimes_core.testing.conformance.suite import check_conformance
from kruntimes_core.testing.conformance.undefined_names import undefined_names
from tests.docs.pages import ROOT

CORRECT = [
    "def f(): return len(__file__), __name__",
    "import os\ndef f(): unused = 1",
    "import typing\nif typing.TYPE_CHECKING:\n from a import A\ndef f(a: A): pass",
    "from a import *\ndef f(): return b",
    "def f(): return set_from_outside",
    pytest.param("def f(a):\n if a: pass\n" + " elif a: pass\n" * 400, id="a long chain"),
]
WRONG = [
    "def f():\n return lost, lost\ndef g(): return lost",
    "class K:\n def f(self): return lost\n lost = 1",
    "def f():\n return lost\nlost()",
]
RULE = """from kruntimes_core import hookimpl
from rare_helper import rare

@hookimpl
def filter(pod):
    if len(pod.name) == 4321:
        return Reject(rare())
    return None
"""


@pytest.mark.parametrize("source", CORRECT)
def test_a_correct_file_has_no_undefined_name(source):
    assert undefined_names(ast.parse(source), {"set_from_outside"}) == {}


@pytest.mark.parametrize("source", WRONG)
def test_an_undefined_name_is_found_at_its_first_use(source):
    assert undefined_names(ast.parse(source), set()) == {"lost": 2}


def test_no_supplied_plugin_or_example_has_one():
    patterns = ("plugins/*/**/*.py", "docs/examples/**/*.py")
    files = [file for pattern in patterns for file in ROOT.glob(pattern) if "tests" not in file.parts[-2:]]
    assert {file.relative_to(ROOT).parts[0] for file in files} == {"plugins", "docs"}
    assert [file for file in files if undefined_names(ast.parse(file.read_text()), set())] == []


def test_a_forgotten_import_on_a_rare_path_fails_only_the_strict_check(tmp_path, monkeypatch, request):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", list(sys.path))
    request.addfinalizer(lambda: sys.modules.pop("rare_helper"))
    (tmp_path / "rule.py").write_text(RULE)
    (tmp_path / "rare_helper.py").write_text("def rare():\n    return REASON\n")
    report = check_conformance(PluginRegistry((), [PluginFile.read("rule.py")]), "Rule")
    assert [(one.place, one.problem.partition(",")[0]) for one in report.findings(Check.LOAD)] == [
        ("rule.py:7", "the file never defines Reject"),
        ("rare_helper.py:2", "the file never defines REASON"),
    ]
    assert (report.passes(Check.LOAD), report.passes(Check.LOAD, strict=True)) == (True, False)
