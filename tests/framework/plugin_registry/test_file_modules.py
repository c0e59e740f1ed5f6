"""A file that is both a plugin and imported by another plugin runs once."""

import json
import sys

import pytest
from prometheus_client import REGISTRY

from kruntimes_core.framework.plugin_registry import LoadError, PluginFile, PluginRegistry
from kruntimes_core.framework.plugin_registry.collectors import registered_collectors

HOOK = "from kruntimes_core import hookimpl\n@hookimpl\ndef filter(pod): return None\n"
COUNTING = f"from prometheus_client import Counter\nCALLS = Counter('base_rule_calls', 'Calls.')\n{HOOK}"
ORDERS = pytest.mark.parametrize("order", [("BaseRule", "TopRule"), ("TopRule", "BaseRule")])


@pytest.fixture
def registry_of(tmp_path, monkeypatch):
    """Writes files and returns their registry. Afterwards, it undoes what they have done to the process."""
    for name in ("path", "meta_path"):
        monkeypatch.setattr(sys, name, list(getattr(sys, name)))
    before = registered_collectors()

    def registry_of(**sources):
        for name, source in sources.items():
            (tmp_path / f"{name}.py").write_text(source)
        return PluginRegistry((), [PluginFile.read(str(tmp_path / f"{name}.py")) for name in sources])

    yield registry_of
    for name in ("base_rule", "top_rule"):
        sys.modules.pop(name, None)
    for collector in registered_collectors().keys() - before.keys():
        REGISTRY.unregister(collector)


@ORDERS
def test_both_share_one_module_and_its_metric_also_after_each_edit(registry_of, order):
    for version in range(3):
        registry = registry_of(base_rule=f"{COUNTING}V = {version}\n", top_rule=f"import base_rule\n{HOOK}")
        loaded = {name: registry.load(name).value for name in order}
        assert loaded["TopRule"].base_rule is loaded["BaseRule"]
        assert version == loaded["BaseRule"].V
        loaded["BaseRule"].CALLS.inc()
        assert REGISTRY.get_sample_value("base_rule_calls_total") == 1


@ORDERS
def test_a_reload_of_the_scheduler_runs_no_file_again_and_reads_no_new_text(registry_of, order, tmp_path):
    registry = registry_of(base_rule=COUNTING, top_rule=f"import base_rule\n{HOOK}")
    loaded = {order[0]: registry.load(order[0]).value}
    (tmp_path / "base_rule.py").write_text("raise ValueError")
    loaded[order[1]] = registry.again().load(order[1]).value
    assert loaded["TopRule"].base_rule is loaded["BaseRule"]


@ORDERS
def test_files_may_import_each_other(registry_of, order):
    registry = registry_of(base_rule=f"import top_rule\n{COUNTING}", top_rule=f"import base_rule\n{HOOK}")
    loaded = {name: registry.load(name).value for name in order}
    assert loaded["TopRule"].base_rule.top_rule is loaded["TopRule"]


@ORDERS
@pytest.mark.parametrize("first_line", ["", "import top_rule\n"])
def test_a_file_that_fails_halfway_is_not_used(registry_of, order, first_line):
    broken = f"{first_line}{COUNTING}raise ValueError('halfway')\n"
    registry = registry_of(base_rule=broken, top_rule=f"import base_rule\n{HOOK}")
    for name in order[:1] if first_line else order:
        with pytest.raises(LoadError, match="ValueError: halfway"):
            registry.load(name)
    assert "base_rule" not in sys.modules


@pytest.mark.parametrize(
    ("line", "advice"),
    [
        ("from kruntimes_core import parse_quantity", "correct that name, or upgrade kruntimes-core"),
        ("import no_such_library", "run `pip check`"),
    ],
)
def test_the_advice_for_a_failed_import_fits_what_is_missing(registry_of, line, advice):
    assert f": {advice}" in registry_of(top_rule=f"{line}\n{HOOK}").error("TopRule").cause


def test_after_a_broken_edit_a_late_import_still_gets_the_last_good_version(registry_of):
    late = f"def base():\n    import base_rule\n    return base_rule\n{HOOK}"
    good = registry_of(base_rule=COUNTING, top_rule=late)
    top = good.load("TopRule").value
    assert top.base() is good.load("BaseRule").value
    with pytest.raises(LoadError):
        registry_of(base_rule="raise ValueError", top_rule=late).load("BaseRule")
    assert top.base() is good.load("BaseRule").value


@pytest.mark.parametrize("name", ["json", "colorsys", "pluggy"])
def test_a_file_hides_no_standard_or_installed_module(registry_of, name, monkeypatch, tmp_path):
    monkeypatch.delitem(sys.modules, "colorsys", raising=False)
    registry = registry_of(**{name: HOOK}, top_rule=f"import {name} as other\n{HOOK}")
    assert registry.load(name.title()).value.__file__ == str(tmp_path / f"{name}.py")
    assert not registry.load("TopRule").value.other.__file__.startswith(str(tmp_path))
    assert sys.modules["json"] is json
