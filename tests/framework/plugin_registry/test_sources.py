"""An older scorer keeps its weight if any part of its source reads `default_weight`."""

import py_compile
import sys
import zipfile
from importlib import import_module
from pathlib import Path

import pytest
from imported import forget_modules

from kruntimes_core.framework.plugin_registry import PluginFile, PluginRegistry

SCORER = """
from kruntimes_core import hookimpl
class Warm{}:
    default_weight = 10
    @hookimpl
    def score(self, pod): return 7
"""
DECLARING = SCORER.format("")
HELPER = "def weigh(plugin): return plugin.default_weight"


@pytest.fixture(autouse=True)
def own_imports(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "meta_path", list(sys.meta_path))
    before = set(sys.modules)
    yield
    forget_modules(sorted(sys.modules.keys() - before, reverse=True), tmp_path)


def weight_of_import():
    registry = PluginRegistry(())
    registry.register("Warm", import_module("warm").Warm)
    return registry.load("Warm").weight(None)


@pytest.mark.parametrize(
    ("source", "weight"),
    [
        (DECLARING + HELPER, 1),
        (f"from beside import weigh{DECLARING}", 1),
        (f"from .tools import indirect{DECLARING}", 1),
        ("from library import Base" + SCORER.format("(Base)"), 1),
        (f"from library import weigh{DECLARING}", 10),
        (DECLARING, 10),
    ],
)
def test_the_source_is_the_module_with_its_own_imports_and_its_bases(source, weight):
    files = {
        "shop/__init__.py": "",
        "shop/warm.py": source,
        "shop/beside.py": HELPER,
        "shop/tools/indirect.py": "from .helper import weigh",
        "shop/tools/helper.py": HELPER,
        "library.py": f"{HELPER}\nclass Base: pass",
    }
    Path("shop/tools").mkdir(parents=True)
    for name, text in files.items():
        Path(name).write_text(text)
    import_module("shop.beside")  # as another plugin might
    registry = PluginRegistry((), [PluginFile.read("shop/warm.py")])
    assert registry.load("Warm").weight(None) == weight


@pytest.mark.parametrize(("host_api", "weight"), [(">=1,<2", 1), (">=1.6,<2", 10)])
def test_without_its_source_a_plugin_that_may_be_older_keeps_its_weight(host_api, weight):
    Path("source.py").write_text(f"{DECLARING}    host_api = {host_api!r}")
    py_compile.compile("source.py", "warm.pyc")
    assert weight_of_import() == weight


def test_the_source_may_be_in_an_archive(monkeypatch, tmp_path):
    with zipfile.ZipFile("plugins.zip", "w") as archive:
        archive.writestr("warm.py", DECLARING)
    monkeypatch.syspath_prepend(tmp_path / "plugins.zip")
    assert weight_of_import() == 10
