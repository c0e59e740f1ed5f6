"""A reserved reason, and a declaration that would be ignored, are refused before the plugin is used."""

import re
from pathlib import Path

import pytest

from kruntimes_core.explanation.advice import FOR_OPERATOR, PERMANENT_REASONS
from kruntimes_core.framework.plugin_registry import LoadError, build_plugin
from kruntimes_core.framework.plugin_registry.reserved_reasons import (
    OF_CAPACITY,
    OF_THE_SCHEDULER,
    REASON_OWNERS,
)

ROOT = Path(__file__).parents[3]
RESERVED = {*OF_THE_SCHEDULER, *OF_CAPACITY, *REASON_OWNERS}


def built(environment, line, hook="filter", result="None"):
    source = f"class Rule:\n  {line}\n  @hookimpl\n  def {hook}(self): return {result}\n"
    environment.install("Rule", source)
    return build_plugin(environment.registry().load("Rule"))


@pytest.mark.parametrize(
    ("reason", "owner"),
    [
        ("RoomHeld", "the scheduler"),
        ("PodNotReady", "a plugin with provides"),
        ("LargerThanLimit", "FairShare and Quota"),
    ],
)
def test_a_reserved_reason_is_refused(environment, reason, owner):
    with pytest.raises(LoadError, match=f"{reason} is reserved for {owner}.*: choose another name"):
        built(environment, f"def __init__(self): self.reasons = {{'{reason}': 'a pod'}}")


def test_a_plugin_that_provides_capacity_may_use_the_reasons_for_that(environment):
    plugin = built(environment, "provides = {'capacity'}; reasons = {'InsufficientCapacity': 'a pod'}")
    assert list(plugin.reasons) == ["InsufficientCapacity"]


def test_each_reason_with_advice_or_an_alert_is_reserved():
    alerts = (ROOT / "deploy/monitoring/alerts.yaml").read_text()
    alerting = "|".join(re.findall(r'waiting_runs\{reason=~?"([^"]+)"', alerts)).split("|")
    assert {*FOR_OPERATOR, *PERMANENT_REASONS, *alerting} - RESERVED == set()


@pytest.mark.parametrize(
    ("line", "hook", "error"),
    [
        ("statefull = True", "filter", "statefull would be ignored: write stateful"),
        ("def __init__(self): self.onByDefault = False", "filter", "write on_by_default"),
        ("def __init__(self): self.on_by_default = False", "filter", "set it in the body of the class"),
        ("def __init__(self): self.default_weight = 2", "score", "set it in the body of the class"),
        ("global stateful; stateful = True", "filter", "move it into the class"),
        ("weight = 2", "score", "write default_weight"),
        ("default_weight = 2", "filter", "without the hook score"),
        ("group_label = 'tenant'", "queue_key", "without the hook group_key or group_cost"),
        ("flow_labels = {'tenant': ''}", "queue_key", "takes last_in_order or overtaken"),
    ],
)
def test_a_declaration_that_would_be_ignored_is_refused(environment, line, hook, error):
    with pytest.raises(LoadError, match=error):
        built(environment, line, hook)


@pytest.mark.parametrize(
    ("line", "result"), [("weight = 2", "self.weight"), ("seasons = {'winter': 2}", "self.seasons['winter']")]
)
def test_an_attribute_that_the_plugin_reads_is_its_own(environment, line, result):
    assert built(environment, line, "score", result).hooks["score"].function() == 2


def test_the_reference_lists_the_reserved_reasons():
    page = (ROOT / "docs/reference/plugin-api.md").read_text()
    section = page.partition("## Reserved reasons")[2].partition("\n#")[0]
    assert set(re.findall(r"`(\w+)`", section)) == RESERVED
