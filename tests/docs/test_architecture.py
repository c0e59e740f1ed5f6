"""The architecture page agrees with the code: its steps, plugins, files, packages and stages."""

import re
from configparser import ConfigParser

from kruntimes_core.engine.runs import Stage
from kruntimes_core.framework.plugin_registry import PluginRegistry
from tests.docs.pages import ROOT, first_column, page, rows

MAP = page("docs/design/architecture.md")


def rules() -> ConfigParser:
    parser = ConfigParser(interpolation=None)
    parser.read_string((ROOT / ".importlinter").read_text())
    return parser


def test_each_step_lists_the_supplied_plugins_that_have_its_hooks() -> None:
    registry = PluginRegistry()
    names = (folder.name.removeprefix("kruntimes-") for folder in ROOT.glob("plugins/*/"))
    plugins = [registry.load(name.title().replace("-", "")) for name in names]
    steps = list(rows(MAP.section("The way of one Run")))
    assert steps
    for step, hooks, said, *_ in steps:
        expected = {
            one.name if one.declaration.on_by_default else f"*{one.name}*"
            for one in plugins
            if set(hooks.split(", ")) & set(one.hooks)
        }
        assert set(said.split(", ")) == (expected or {"none"}), step


def test_the_file_and_the_tests_of_each_step_exist() -> None:
    for *_, file, tests in rows(MAP.section("The way of one Run")):
        assert (ROOT / "kruntimes_core" / file).is_file()
        assert all((ROOT / "tests" / path).exists() for path in tests.split(", "))


def test_the_layers_are_those_that_are_enforced() -> None:
    enforced = rules()["importlinter:contract:packages"]["layers"].split()
    assert first_column(MAP.section("Packages")) == enforced


def test_what_the_engine_never_imports_is_what_is_enforced() -> None:
    (sentence,) = re.findall(r"It never\simports (.*?)\. ", MAP.text, re.DOTALL)
    forbidden = rules()["importlinter:contract:engine"]["forbidden_modules"].split()
    assert set(re.findall(r"`(\w+)`", sentence)) == set(forbidden)


def test_the_stages_are_those_of_the_engine() -> None:
    assert first_column(MAP.section("Where a Run stands")) == [stage.name for stage in Stage]


def test_the_files_that_the_docstrings_of_packages_mention_exist() -> None:
    mentioned = [
        file.parent / name
        for file in (ROOT / "kruntimes_core").rglob("__init__.py")
        for name in re.findall(r"`([\w/]+(?:\.py|/))`", file.read_text())
    ]
    assert len(mentioned) > 20
    assert [path for path in mentioned if not path.exists()] == []


def test_the_files_of_the_diagram_exist() -> None:
    names = re.findall(r'class="file"[^>]*>([^<]+)<', (ROOT / "docs/images/engine.svg").read_text())
    assert names
    assert [name for name in names if not (ROOT / "kruntimes_core/engine" / name).exists()] == []


def test_the_files_that_a_new_python_can_break_and_their_tests_exist() -> None:
    table = list(rows(page("CONTRIBUTING.md").section("What a new Python or library can break")))
    assert table
    for files, *_, test in table:
        first, *beside = files.split(", ")
        path = ROOT / "kruntimes_core" / first
        assert all(one.is_file() for one in (path, *map(path.with_name, beside), ROOT / "tests" / test)), (
            files
        )
