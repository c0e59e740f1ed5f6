"""The natural ways to read `watched` are right, or raise and say what to write."""

import copy
import json
import pickle

import pytest

from kruntimes_core import Reject, Watch, hookimpl
from kruntimes_core.framework.profile import PluginError
from kruntimes_core.framework.runtime.state_equality import StateKey, share_key
from kruntimes_core.model.kept_values import frozen_value
from kruntimes_core.testing import Cluster

VALUE = {"taints": [{"key": "b"}, {"key": "a"}]}
SWITCHES = Watch("configmaps", namespace="ops", keep=lambda obj: {"off": [*obj.get("data", {})]})


def rejecting_if(test):
    class Rule:
        reasons = {"Off": "the switch"}  # noqa: RUF012
        watches = {"it": SWITCHES}  # noqa: RUF012

        @hookimpl
        def filter(self, pod, watched):
            return Reject("Off") if test(pod, watched) else None

    cluster = Cluster()
    cluster.enable(Rule)
    cluster.pods("py-0")
    cluster.config_map("switches", {"py": ""}, namespace="ops")
    return cluster


@pytest.mark.parametrize(
    "test",
    [
        lambda pod, watched: watched["it"].get("switches"),
        lambda pod, watched: "switches" in watched["it"] and None not in watched["it"],
        lambda pod, watched: isinstance(watched["it"].get("ops/switches"), dict),
        lambda pod, watched: isinstance(watched.get("it").get("switches", {}).get("off"), list),
    ],
)
def test_a_natural_lookup_finds_the_object_and_its_change_wakes_the_run(test):
    cluster = rejecting_if(test)
    assert cluster.place("a").reason == "Off"
    cluster.delete("ConfigMap", "ops/switches")
    assert cluster.run("a").pod == "py-0"


@pytest.mark.parametrize(
    ("test", "advice"),
    [
        (lambda pod, watched: watched.get(pod.node), "write watched['it'].get(KEY)"),
        (lambda pod, watched: pod.node in watched, "write watched['it'].get(KEY)"),
        (lambda pod, watched: watched["it"].get((pod.namespace, pod.name)), "write a string"),
        (lambda pod, watched: pod in watched["it"], "write a string"),
    ],
)
def test_a_lookup_that_can_never_succeed_raises(test, advice):
    with pytest.raises(PluginError) as raised:
        rejecting_if(test).place("a")
    assert advice in str(raised.value)


@pytest.mark.parametrize(
    "change",
    [
        lambda value: value.pop("taints"),
        lambda value: value.update(a=1),
        lambda value: value.__ior__({"a": 1}),
        lambda value: value["taints"].sort(key=str),
        lambda value: value["taints"].__iadd__([1]),
        lambda value: value["taints"][0].__setitem__("key", "c"),
    ],
)
def test_only_a_copy_of_a_value_can_be_changed(change):
    value = frozen_value(VALUE)
    with pytest.raises(TypeError, match="change a copy"):
        change(value)
    copied = copy.deepcopy(value)
    change(copied)
    assert copied != value == VALUE == json.loads(json.dumps(value))


def test_equal_values_are_one_state_unless_a_hook_could_tell_them_apart():
    value = frozen_value(VALUE)
    assert {value: 1}[pickle.loads(pickle.dumps(value))] == 1  # noqa: S301
    assert share_key(value) == share_key(frozen_value(VALUE))
    assert StateKey(share_key(value)).by_value
    assert share_key(frozen_value({"a": [1]})) != share_key(frozen_value({"a": [True]}))
    assert frozen_value(["a"]) in {("a",)}
