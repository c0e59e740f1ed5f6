"""Habits from other pluggy projects that do not work here get an error or a warning."""

import sys
from importlib.machinery import PathFinder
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
MARKER = 'is marked with HookimplMarker("kruntimes_core") instead of "kruntimes": mark it with the hookimpl'
GROUP = '[project.entry-points."kruntimes.plugins"]'
PREFIX = "has a prefix, but hooks have none in kruntimes"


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
        (CLASS.replace("filter", "kruntimes_filter"), f"kruntimes_filter {PREFIX}: rename it to filter"),
        (CLASS.replace("filter", "kruntimes_core_pre_filter"), "rename it to prefilter"),
        ("class Rule:\n  def kruntimes_filter(self, pod): ...", "rename it to filter, and mark it with"),
        (CLASS.replace("hookimpl", "core").replace("filter", "kruntimes_filter"), f"{PREFIX}, and is marked"),
    ],
)
def test_a_wrong_marker_or_a_prefix_is_the_cause_of_the_error(registry_of, source, cause):
    assert cause in registry_of(source).error("Rule").cause


@pytest.mark.parametrize(
    ("source", "target", "cause"),
    [
        (CLASS, "", 'the hooks are in a class (Rule): write Rule = "MODULE:Rule"'),
        (CLASS + "def score(): ...", "", 'write Rule = "MODULE:Rule"'),
        (CLASS.replace("Rule", "Other").replace("hookimpl", "core"), "", 'write Rule = "MODULE:Other"'),
        (CLASS, ".Rule", 'write the entry point with a colon, as "MODULE:Rule"'),
        (TOP, ":score", "it is a function: name the class or the module"),
    ],
)
def test_an_entry_point_that_misses_the_class_is_the_cause_of_the_error(environment, source, target, cause):
    module = environment.install("Rule", MARKERS + source, value=target)
    assert cause.replace("MODULE", module) in environment.registry().error("Rule").cause


@pytest.mark.parametrize(
    ("source", "target", "hook", "problem"),
    [
        (CLASS + TOP, "", "score", "the class Rule is ignored, because the module itself is the plugin"),
        (CLASS + TOP, ":Rule", "filter", "score is never called, because it is at the top level"),
        (CLASS + "  def kruntimes_score(self, pod): ...", ":Rule", "filter", f"kruntimes_score {PREFIX}"),
        (CLASS + "  @core\n  def admit(self): ...", ":Rule", "filter", "admit is marked with HookimplMarker"),
    ],
)
def test_a_hook_that_is_never_called_is_reported_and_the_others_load(
    registry_of, source, target, hook, problem
):
    registry = registry_of(source, target)
    assert list(registry.load("Rule").hooks) == [hook]
    [omission] = registry.omissions("Rule")
    assert omission.problem.startswith(problem)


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
def test_code_that_only_looks_like_a_lost_hook_is_not_reported(registry_of, source, target):
    assert registry_of(source, target).omissions("Rule") == []


def test_a_module_and_its_class_may_both_be_plugins(environment):
    module = environment.install("Rule", CLASS + TOP)
    with (environment.root / "acme_rule-1.0.dist-info" / "entry_points.txt").open("a") as file:
        file.write(f"Top = {module}\n")
    registry = environment.registry()
    assert registry.omissions("Rule") == registry.omissions("Top") == []


@pytest.mark.parametrize(
    ("entry_points", "ignored"),
    [
        *(
            (f"[{group}]\nmy_rule = m:Rule", ["MyRule"])
            for group in (
                "kruntimes",
                "kruntimes_core",
                "kruntimes.plugin",
                "Kruntimes-Plugins",
                "kruntimes11",
            )
        ),
        ("[kruntimes]\nb = m:B\n[kruntimes.plugins]\nA = m:A", ["B"]),
        ("[kruntimes]\na = m\n[kruntimes.plugins]\nA = m:A", []),
        ("[kruntimes.acme.backends]\na = m:A", []),
        ("[console_scripts]\nkruntimes = m:main", []),
        ("[kruntimes]\nno equals sign", []),
    ],
)
def test_an_entry_point_in_a_similar_group_is_reported_and_not_loaded(environment, entry_points, ignored):
    environment.claim("acme", "1.0", "")
    (environment.root / "acme-1.0.dist-info" / "entry_points.txt").write_text(entry_points)
    registry = environment.registry()
    assert [one.name for one in registry.ignored] == ignored
    assert registry.names == (("A",) if "[kruntimes.plugins]" in entry_points else ())


@pytest.mark.parametrize("beside", ["", "[kruntimes.plugins]\nA = m:A"])
def test_a_malformed_entry_point_in_a_similar_group_is_reported(environment, beside):
    environment.claim("acme", "1.0", "")
    file = environment.root / "acme-1.0.dist-info" / "entry_points.txt"
    file.write_text(f"[kruntimes]\nrule = src/m.py:Rule\n{beside}")
    found = [(one.is_named("Other"), one.advice) for one in environment.registry().ignored]
    advice = f'move it to {GROUP} as Rule = "MODULE:CLASS", and install the package again'
    # Since 3.15, Python reads no entry point of such a file.
    assert found == ([(False, advice)] if sys.version_info < (3, 15) else [])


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


def test_a_wrong_marker_is_found_if_it_leaves_an_object(registry_of):
    source = "class Rule:\n  def filter(self, pod): ...\n  filter.kruntimes_core_impl = object()\n"
    assert MARKER in registry_of(source).error("Rule").cause


def test_a_plugin_loads_if_python_has_another_finder_for_paths(registry_of, monkeypatch):
    other = type("Other", (PathFinder,), {})
    monkeypatch.setattr(sys, "meta_path", [other if one is PathFinder else one for one in sys.meta_path])
    assert registry_of(CLASS).error("Rule") is None
