"""The error for a common mistake in a hook says what to write instead."""

import re
from fractions import Fraction

import pytest

from kruntimes_core.framework.runtime.plugin_calls import check_normalized_scores, check_scores, describe
from kruntimes_core.testing import PluginError, make_pod, make_run
from kruntimes_core.testing.plugins import fake_plugin


@pytest.mark.parametrize(
    ("score", "helps"),
    [(0.5, True), (Fraction(1, 3), True), (float("nan"), False), (True, False), (None, False)],
)
def test_a_fractional_score_points_to_normalize(score, helps):
    plugin = fake_plugin(score=lambda pod: score)
    with pytest.raises(PluginError, match="return an int from 0 to 100") as raised:
        check_scores(plugin, [score])
    assert ("add a `normalize`" in str(raised.value)) == helps
    with pytest.raises(PluginError, match=r"give ints from 0 to 100$"):
        check_normalized_scores(plugin, [score], 1)


@pytest.mark.parametrize("part", ["metadata", "spec", "status"])
@pytest.mark.parametrize(("word", "make"), [("pod", make_pod), ("run", make_run)])
def test_a_part_of_a_kubernetes_object_points_to_attributes_that_exist(word, make, part):
    value = make("a")
    with pytest.raises(AttributeError) as raised:
        getattr(value, part)
    advised = re.findall(rf"{word}\.(\w+)", describe(raised.value))
    assert advised
    assert set(advised) <= set(dir(value))
    assert ("labels" in advised) == (part == "metadata")


@pytest.mark.parametrize(("value", "name"), [({}, "metadata"), ("node-1", "labels")])
def test_a_missing_attribute_of_another_object_gets_no_hint(value, name):
    with pytest.raises(AttributeError) as raised:
        getattr(value, name)
    assert describe(raised.value) == f"AttributeError: {raised.value}"
