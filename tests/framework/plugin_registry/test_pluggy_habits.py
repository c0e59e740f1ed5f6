"""Habits from other pluggy projects that do not work here are refused."""

import sys
from types import SimpleNamespace

import pluggy
import pytest

from kruntimes_core.framework.plugin_registry import PluginFile, PluginRegistry, SourceTree
from kruntimes_core.model.messages import InputError

MARKERS = """
import pluggy
from kruntimes_core import hookimpl
core = pluggy.HookimplMarker("kruntimes_core")
own = pluggy.HookimplMarker("kruntimes_acme")
"""
CLASS = "class Rule:\n  @hookimpl\n  def filter(self, pod): ...\n"
TOP = "@hookimpl\ndef score(pod): return 1\n"
MARKER = "is not marked as a hook: mark it with hookimpl from kruntimes_core"
GROUP = '[project.entry-points."kruntimes.plugins"]'


@pytest.fixture(params=["installed", "file"])
def registry_of(request, environment, monkeypatch):
    """Make a registry whose plugin Rule is installed, or comes from a file."""
    monkeypatch.setattr(sys, "path", list(sys.path))

    def make(source, target=":Rule"):
        if request.param == "installed":
            environment.install("Rule", MARKERS + source, value=target)
            return environment.registry()
        (environment.root / "rule.py").write_text(MARKERS + source)
        named = target if TOP in source else ""
        return PluginRegistry((), [PluginFile.read(f"{environment.root / 'rule.py'}{named}")])

    return make


@pytest.mark.parametrize(
    ("source", "cause"),
    [
        (CLASS.replace("hookimpl", "core"), f"filter {MARKER}"),
        (CLASS + "  @core\n  @staticmethod\n  def score(pod): ...", f"score {MARKER}"),
        (CLASS + "  @core\n  def admit(self): ...", f"admit {MARKER}"),
        (CLASS.replace("filter", "kruntimes_filter"), "'kruntimes_filter', which is not a hook"),
        ("class Rule:\n  def kruntimes_filter(self, pod): ...", "it has no hooks"),
    ],
)
def test_a_wrong_marker_or_a_prefix_is_the_cause_of_the_error(registry_of, source, cause):
    assert cause in registry_of(source).error("Rule").cause


@pytest.mark.parametrize(
    ("source", "target", "cause"),
    [
        (CLASS, "", "put all hooks into the class and use MODULE:Rule"),
        (CLASS + "def score(): ...", "", "use MODULE:Rule"),
        (CLASS, ".Rule", "No module named 'MODULE.Rule'"),
        (TOP, ":score", "it is a function: name the class or the module"),
    ],
)
def test_an_entry_point_that_misses_the_class_is_the_cause_of_the_error(environment, source, target, cause):
    module = environment.install("Rule", MARKERS + source, value=target)
    assert cause.replace("MODULE", module) in environment.registry().error("Rule").cause


@pytest.mark.parametrize(
    ("target", "cause"), [("", "the class Rule would be ignored"), (":Rule", "score would never be called")]
)
def test_a_hook_that_would_never_be_called_is_refused(registry_of, target, cause):
    assert cause in registry_of(CLASS + TOP, target).error("Rule").cause


@pytest.mark.parametrize(
    ("source", "target"),
    [
        (CLASS + "  @own\n  def backend(self): ...", ":Rule"),
        (CLASS + "  def kruntimes_filter(self): ...", ":Rule"),
        (CLASS + TOP + "filter = Rule().filter", ""),
        (TOP + "class Helper:\n  def filter(self): ...", ""),
        (TOP + "from kruntimes_backfill import Backfill", ""),
        (CLASS + "class Lazy:\n  def __getattribute__(self, name): 1 / 0\nlazy = Lazy()", ":Rule"),
    ],
)
def test_code_that_only_looks_like_a_lost_hook_loads(registry_of, source, target):
    assert registry_of(source, target).error("Rule") is None


def test_a_module_and_its_class_may_both_be_plugins(environment):
    module = environment.install("Rule", CLASS + TOP)
    with (environment.root / "acme_rule-1.0.dist-info" / "entry_points.txt").open("a") as file:
        file.write(f"Top = {module}\n")
    registry = environment.registry()
    assert registry.error("Rule") is registry.error("Top") is None


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ('[project.entry-points.kruntimes.plugins]\nA = "m:A"', f"splits it at the dot: write {GROUP}"),
        ('[project.entry-points]\nkruntimes.plugins.A = "m:A"', f"splits it at the dot: write {GROUP}"),
        (f'{GROUP}\nA = "m:A"\n[project.entry-points.kruntimes.plugins]\nB = "m:B"', "has no quotes"),
        ('[project.entry-points.kruntimes]\nplugins = ["A = m:A"]', GROUP),
        ('[project.entry-points.kruntimes]\nA = "src/m.py"', GROUP),
        (f'[{GROUP}]\nA = "m:A"', f"names no plugin: add it to {GROUP}"),
        ('[project.entry-points]\n"kruntimes.plugins" = "m:A"', "names no plugin"),
        ("project = 1", "names no plugin"),
        (f'{GROUP}\nA = ["m:A"]', 'write it as A = "MODULE:CLASS"'),
        (f'{GROUP}\nA.B = "m:A"', 'write it as A = "MODULE:CLASS"'),
        (f'{GROUP}\nA = "src/m.py:A"', 'write it as A = "MODULE:CLASS"'),
        (f'{GROUP}\nA = "m\\n:A"', 'write it as A = "MODULE:CLASS"'),
        (f'{GROUP}\n"#A" = "m:A"', 'write it as A = "MODULE:CLASS"'),
        (f"a = {'[' * 5000}", "correct it"),
    ],
    ids=lambda text: text[-30:],
)
def test_a_pyproject_of_the_wrong_form_is_refused_with_the_right_form(tmp_path, text, said):
    (tmp_path / "pyproject.toml").write_text(text)
    with pytest.raises(InputError) as caught:
        SourceTree(tmp_path)
    assert said in str(caught.value)


@pytest.mark.parametrize("option", ["", "tryfirst=True", "specname='filter'"])
def test_the_options_are_read_if_pluggy_keeps_them_in_an_object(registry_of, monkeypatch, option):
    create = pluggy.HookImpl.__init__

    def with_an_object(self, *arguments):
        create(self, *arguments)
        if isinstance(self.opts, dict):
            self.opts = SimpleNamespace(**self.opts)

    monkeypatch.setattr(pluggy.HookImpl, "__init__", with_an_object)
    error = registry_of(CLASS.replace("@hookimpl", f"@hookimpl({option})")).error("Rule")
    assert option.partition("=")[0] in error.cause if option else error is None
