"""Reading a source causes no warning, and has the same result if warnings are errors."""

import ast
import warnings
from types import ModuleType

import pytest

from kruntimes_core.framework.plugin_registry import PluginFile
from kruntimes_core.framework.plugin_registry.errors import InvalidPlugin
from kruntimes_core.framework.plugin_registry.parsing import parse_quietly
from kruntimes_core.framework.plugin_registry.sources import syntax_tree
from kruntimes_core.testing.conformance.undefined_names import undefined_names

# The parser warns of the escape.
SOURCE = r"""
class Rule:
    def filter(self, pod): return missing is "\d"
"""


@pytest.mark.parametrize("action", ["always", "error"])
def test_no_reader_warns(action, tmp_path, recwarn):
    path = tmp_path / "rule.py"
    path.write_text(SOURCE)
    module = ModuleType("rule")
    module.__file__ = str(path)
    warnings.simplefilter(action)
    with pytest.raises(InvalidPlugin, match=r"defines no Rul\b.*Rule"):
        PluginFile.read(f"{path}:Rul").plugin_in(module)
    tree = syntax_tree(module)
    warnings.simplefilter(action)
    assert undefined_names(tree, set()) == {"missing": 3}
    assert not recwarn.list


def test_the_warnings_and_filters_of_other_threads_are_kept(monkeypatch, recwarn):
    def meanwhile(*_):
        warnings.warn("shown", SyntaxWarning, stacklevel=1)
        warnings.filterwarnings("ignore", "hidden")

    with monkeypatch.context() as patch:
        patch.setattr(ast, "parse", meanwhile)
        parse_quietly(SOURCE)
    warnings.warn("hidden", stacklevel=1)
    assert [str(warning.message) for warning in recwarn] == ["shown"]
