"""A result of `prefilter` that cannot work as a state is an error that says what to write instead."""

from dataclasses import dataclass
from itertools import cycle
from types import SimpleNamespace

import pytest

from kruntimes_core import InvalidRun, Reject
from kruntimes_core.framework.profile import PluginError, Profile
from kruntimes_core.framework.runtime import Runner
from kruntimes_core.testing import make_pod, make_run, make_snapshot
from kruntimes_core.testing.plugins import fake_plugin


@dataclass(frozen=True)
class Rule:
    names: object


def plan(state):
    plugin = fake_plugin(prefilter=lambda: state, filter=lambda pod, state: None, reasons=["Closed"])
    return Runner(Profile(plugins=(plugin,))).plan(make_run("r"), make_snapshot(make_pod("a")))


@pytest.mark.parametrize(
    ("state", "advice"),
    [
        (Reject("Closed"), "return the Reject from admit"),
        (InvalidRun("Bad", "why"), "raise it"),
        ((name for name in "ab"), r"\(generator\).*turn it into a tuple"),
        (("a", map(str, "ab")), r"\(map\)"),
        ([{"names": iter([])}], "turn it into a tuple"),
        (frozenset([iter([])]), "turn it into a tuple"),
        (Rule((iter([]),)), "turn it into a tuple"),
        (SimpleNamespace(names=iter([])), "turn it into a tuple"),
    ],
)
def test_the_state_is_refused(state, advice):
    with pytest.raises(PluginError, match=advice):
        plan(state)


def test_other_states_are_accepted():
    circular = []
    circular.append(circular)
    for state in (circular, range(3), {"a": 1}.keys(), cycle("ab"), ("a", Reject("Closed"))):
        assert plan(state).pod.name == "a"
