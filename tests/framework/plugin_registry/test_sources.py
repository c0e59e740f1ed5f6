"""An older scorer keeps its weight if any part of its source reads `default_weight`."""

import py_compile
import runpy
import sys
import zipfile
from importlib import import_module
from importlib.util import module_from_spec, spec_from_file_location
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


def weight_of(scorer):
    registry = PluginRegistry(())
    registry.register("Warm", scorer)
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
    assert weight_of(import_module("warm").Warm) == weight


def test_the_source_may_be_in_an_archive(monkeypatch, tmp_path):
    with zipfile.ZipFile("plugins.zip", "w") as archive:
        archive.writestr("warm.py", DECLARING)
    monkeypatch.syspath_prepend(tmp_path / "plugins.zip")
    assert weight_of(import_module("warm").Warm) == 10


LIBRARY = """
import functools
from kruntimes_core import hookimpl
def wrapping(hook): return functools.wraps(hook)(lambda self, pod: hook(self, pod))
def hiding(hook): return lambda self, pod: hook(self, pod)
class Base:
    @hookimpl
    def score(self, pod): return 7
"""
INHERITING = "class Warm(Base):\n    default_weight = 10\n"
SHAPES = {
    "plain": DECLARING,
    "wrapped": DECLARING.replace("def score", "@wrapping\n    def score"),
    "hidden": DECLARING.replace("def score", "@hiding\n    def score"),
    "static": DECLARING.replace("@hookimpl", "@staticmethod\n    @hookimpl").replace("self, ", ""),
    "base in the file": LIBRARY + INHERITING,
    "property": f"{INHERITING}    own = property(lambda self: 1)\n",
    "cached": f"{INHERITING}    own = functools.cache(lambda self: 1)\n",
    "partial": f"{INHERITING}    own = functools.partialmethod(lambda self: 1)\n",
    "module": "default_weight = 10\n@hookimpl\ndef score(pod): return 7\n",
}


def module_by_path(name, path):
    spec = spec_from_file_location(name, path)
    module = module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


@pytest.mark.parametrize("shape", SHAPES)
@pytest.mark.parametrize(("line", "weight"), [("", 10), (HELPER, 1), ("from shop.tools import weigh", 1)])
def test_a_scorer_that_is_loaded_by_its_path_has_the_weight_of_an_installed_one(shape, line, weight):
    Path("shop/tools").mkdir(parents=True)
    Path("shop/tools/__init__.py").write_text(HELPER)
    Path("library.py").write_text(LIBRARY)
    Path("shop/warm.py").write_text(f"from library import *\n{SHAPES[shape]}{line}")
    # The second name belongs to another module.
    scorers = [module_by_path(name, "shop/warm.py") for name in ("warm", "library")]
    scorers.append(import_module("shop.warm"))
    if shape != "module":
        classes = [runpy.run_path("shop/warm.py")["Warm"], *(module.Warm for module in scorers)]
        scorers = [*classes, classes[0]()]
    assert list(map(weight_of, scorers)) == [weight] * len(scorers)


@pytest.mark.parametrize(("line", "weight"), [("", 10), (HELPER, 1)])
def test_a_class_without_functions_that_is_loaded_by_its_path_has_the_source_of_its_base(line, weight):
    Path("library.py").write_text(LIBRARY + line)
    Path("warm.py").write_text(f"from library import Base\n{INHERITING}")
    assert weight_of(runpy.run_path("warm.py")["Warm"]) == weight_of(import_module("warm").Warm) == weight
