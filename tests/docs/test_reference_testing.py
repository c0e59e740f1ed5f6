"""The reference of the testing kit has what the kit has, and the tests of our plugins need nothing else."""

import inspect
import re
from pathlib import Path

import pytest

from kruntimes_core import testing
from kruntimes_core.testing import strategies
from kruntimes_core.testing.api_server import ServedApi
from kruntimes_core.testing.conformance import Check
from tests.docs.pages import ROOT, first_column, page

KIT = page("docs/reference/testing-kit.md")


def as_shown(owner: object, name: str) -> str:
    member = getattr(owner, name, None)
    if not inspect.isfunction(member):
        return name
    bare = [
        one.replace(annotation=one.empty, default=one.empty)
        for one in inspect.signature(member).parameters.values()
        if one.name != "self"
    ]
    return f"{name}{inspect.Signature(bare)}"


@pytest.mark.parametrize("kind", [testing.Cluster, testing.Placement, testing.PluginContract, ServedApi])
def test_the_documented_members_of_each_class_match_the_code(kind: type) -> None:
    names = [
        name for name in (*vars(kind), *inspect.get_annotations(kind)) if not name.startswith(("_", "test_"))
    ]
    shown = {row for row in first_column(KIT.section(kind.__name__)) if not row.startswith(kind.__name__)}
    assert shown == {as_shown(kind, name) for name in names}


def test_functions_strategies_and_checks_are_listed() -> None:
    functions = {as_shown(testing, name) for name in testing.__all__ if name.islower()}
    assert set(first_column(KIT.section("Functions"))) == functions
    assert set(first_column(KIT.section("Strategies"))) == {
        as_shown(strategies, name) for name in strategies.__all__
    }
    assert first_column(KIT.section("The checks")) == list(Check)


@pytest.mark.parametrize("package", sorted(ROOT.glob("plugins/*/")), ids=lambda package: package.name)
def test_a_plugin_of_ours_is_tested_with_the_kit_alone(package: Path) -> None:
    text = "".join(path.read_text() for path in package.glob("tests/*.py"))
    modules = set(re.findall(r"^ *(?:from|import) ((?:kruntimes_core|tests)\S*)", text, re.MULTILINE))
    assert modules <= {"kruntimes_core", "kruntimes_core.testing", "kruntimes_core.testing.strategies"}
    assert "(PluginContract):" in text
