"""A plugin's file in a package loads as it does when the package is installed."""

import json
import sys
from importlib import import_module, invalidate_caches
from importlib.metadata import Distribution
from pathlib import Path

import pytest
from imported import forget_modules

from kruntimes_core.framework.plugin_registry import PluginFile, PluginRegistry

RULE = """
from kruntimes_core import hookimpl
class Rule:
    limit = LIMIT
    @hookimpl
    def filter(self, pod): return None
"""
RELATIVE = f"from .limits import LIMIT{RULE}"
IMPORTS = [
    "from .limits import LIMIT",
    "from . import limits; LIMIT = limits.LIMIT",
    "from split.limits import LIMIT",
    "import split.limits; LIMIT = split.limits.LIMIT",
]


@pytest.fixture(autouse=True)
def own_imports(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [entry for entry in sys.path if entry])
    monkeypatch.setattr(sys, "meta_path", list(sys.meta_path))
    before = set(sys.modules)
    yield
    forget_modules(sorted(sys.modules.keys() - before), tmp_path)


def write(folder="split", **sources):
    """Write modules that print their names when they run."""
    Path(folder).mkdir(parents=True, exist_ok=True)
    for name, source in sources.items():
        Path(folder, f"{name}.py").write_text(f"print({name!r})\n{source}")
    invalidate_caches()


def registry(*arguments):
    return PluginRegistry((), map(PluginFile.read, arguments))


def rule(*arguments):
    return registry(*arguments).load("Rule").value


@pytest.mark.parametrize("line", IMPORTS)
@pytest.mark.parametrize("installed", [False, True])
@pytest.mark.parametrize("name", ["rule", "__init__"])
def test_each_file_runs_once_and_an_edit_is_loaded(line, installed, name, tmp_path, capsys):
    sources = {"__init__": "from .rule import Rule", "limits": "LIMIT = 3", name: line + RULE}
    write(**sources)
    if installed:
        sys.path.append(str(tmp_path))
    assert rule(f"split/{name}.py") is import_module("split").Rule
    assert sorted(capsys.readouterr().out.split()) == sorted(sources)
    write(**{name: f"{line}; 1 / 0{RULE}"})
    assert registry(f"split/{name}.py").error("Rule").origin == f"split/{name}.py:2"
    assert import_module("split").Rule.limit == 3
    write(**{name: f"{line}; LIMIT += 1{RULE}"})
    assert rule(f"split/{name}.py").limit == 4
    assert capsys.readouterr().out.split() == [name, name]


def test_an_import_may_go_up():
    write(__init__="from .rules.rule import Rule", limits="LIMIT = 3")
    write("split/rules", rule=f"from ..limits import LIMIT{RULE}", __init__="")
    assert rule("split/rules/rule.py").limit == 3


def test_a_file_in_an_installed_namespace_package_runs_once_and_an_edit_is_loaded(tmp_path, capsys):
    sys.path.append(str(tmp_path / "src"))
    for added in (0, 1):
        line = f"from acme.rules.limits import LIMIT; LIMIT += {added}"
        write("src/acme/rules", limits="LIMIT = 3", rule=line + RULE)
        assert rule("src/acme/rules/rule.py") is import_module("acme.rules.rule").Rule
        assert import_module("acme.rules.rule").Rule.limit == 3 + added
    assert capsys.readouterr().out.split() == ["rule", "limits", "rule"]


@pytest.mark.parametrize(("line", "path"), [(IMPORTS[0], [".", "src"]), (IMPORTS[2], ["."])])
def test_a_package_keeps_its_name_below_a_folder_that_python_could_import(line, path, tmp_path):
    write("src/split", __init__="", limits="LIMIT = 3", rule=line + RULE)
    sys.path += [str(tmp_path / folder) for folder in path]
    assert rule("src/split/rule.py") is import_module("split.rule").Rule


@pytest.mark.parametrize("importer", ["__init__", "limits"])
def test_each_module_runs_once_if_another_than_the_file_uses_the_name_of_the_package(
    importer, tmp_path, capsys
):
    sources = {"__init__": "", "limits": "", "rule": RELATIVE}
    sources[importer] = "import split.rule\n"
    sources["limits"] += "LIMIT = 3"
    write("src/split", unfinished="def", **sources)
    sys.path.append(str(tmp_path))
    assert rule("src/split/rule.py") is import_module("split.rule").Rule
    assert sorted(capsys.readouterr().out.split()) == sorted(sources)


def test_a_file_may_import_a_package_beside_it_with_the_name_of_its_folder(tmp_path):
    write(rule=IMPORTS[2] + RULE)
    write("split/split", __init__="", limits="LIMIT = 3")
    sys.path.append(str(tmp_path))
    assert rule("split/rule.py").limit == 3


def test_a_package_in_a_namespace_does_not_hide_the_library_of_its_name(tmp_path):
    write("acme/colorsys", __init__="", limits="from colorsys import ONE_THIRD as LIMIT", rule=RELATIVE)
    sys.path.append(str(tmp_path))
    assert rule("acme/colorsys/rule.py").limit == 1 / 3


def test_a_file_gets_the_edit_of_another_that_it_imports():
    for limit in (1, 2):
        write(__init__="", limits=f"LIMIT = {limit}", rule=IMPORTS[1] + RULE)
        assert rule("split/rule.py", "split/limits.py").limit == limit


def test_two_plugins_of_one_file_share_its_module():
    write(__init__="", limits="LIMIT = 3", rule=f"{RELATIVE}class Other(Rule): pass")
    both = registry("split/rule.py:Rule", "split/rule.py:Other")
    assert issubclass(both.load("Other").value, both.load("Rule").value)


@pytest.mark.parametrize("folder", ["json", "my-rules.v2"])
@pytest.mark.parametrize("name", ["rule", "__init__"])
def test_a_package_may_have_any_name_and_hides_no_module(folder, name):
    write(folder, **{"__init__": "", "limits": "LIMIT = 3", name: RELATIVE})
    assert rule(f"{folder}/{name}.py").limit == 3
    assert import_module("json") is json


def test_a_file_runs_once_if_an_installed_plugin_imports_it_first(tmp_path, capsys):
    write(__init__="from .rule import Rule", limits="LIMIT = 3", rule=RELATIVE)
    info = tmp_path / "split-1.dist-info"
    info.mkdir()
    (info / "METADATA").write_text("Metadata-Version: 2.1\nName: split\nVersion: 1\n")
    (info / "entry_points.txt").write_text("[kruntimes.plugins]\nInstalled = split:Rule\n")
    sys.path.append(str(tmp_path))
    both = PluginRegistry([Distribution.at(info)], [PluginFile.read("split/rule.py")])
    assert both.load("Installed").value is both.load("Rule").value
    assert capsys.readouterr().out.split() == ["__init__", "rule", "limits"]


def test_two_packages_of_one_name_stay_apart():
    write("a/split", __init__="", limits="LIMIT = 1", rule=RELATIVE)
    write("b/split", __init__="", limits="LIMIT = 2", rule=RELATIVE.replace("Rule", "Other"))
    both = registry("a/split/rule.py", "b/split/rule.py")
    assert [both.load(name).value.limit for name in ("Rule", "Other")] == [1, 2]


def test_a_broken_package_stops_its_files():
    write(__init__="1 / 0", rule=f"LIMIT = 1{RULE}")
    assert "ZeroDivisionError" in registry("split/rule.py").error("Rule").cause


def test_a_copy_of_a_supplied_plugin_leaves_the_name_to_the_original(tmp_path):
    write("kruntimes_most_loaded", __init__=RELATIVE, limits="LIMIT = 3")
    assert rule("kruntimes_most_loaded/__init__.py").limit == 3
    assert tmp_path not in Path(import_module("kruntimes_most_loaded").__file__).parents


@pytest.mark.parametrize("module", [".rule", "split.rule"])
def test_a_file_that_only_exports_a_plugin_says_what_to_name(module):
    write(__init__=f"from {module} import Rule", limits="LIMIT = 3", rule=RELATIVE)
    assert "use split/__init__.py:Rule" in registry("split/__init__.py").error("Split").cause
    assert rule("split/rule.py:Rule").limit == 3
    assert rule("split/__init__.py:Rule").limit == 3
