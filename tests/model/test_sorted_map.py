"""The map of the kept values, against a dict under generated changes."""

import random

import pytest

from kruntimes_core.model.sorted_map import SortedMap


def assert_same(actual, expected):
    items = sorted(expected.items())
    assert list(actual.each_item()) == list(actual.items()) == items
    assert list(zip(actual, actual.each_value(), strict=True)) == items
    assert len(actual) == len(expected)
    assert (actual.get("absent"), actual.get("absent", 7)) == (None, 7)


@pytest.mark.parametrize("order", ["ascending", "descending", "random"])
def test_it_equals_a_sorted_dict_while_it_grows_and_shrinks_and_earlier_versions_stay(order):
    draw = random.Random(order)
    keys = ["", *(f"k{number:03}" for number in range(600))]
    if order != "ascending":
        keys = keys[::-1] if order == "descending" else draw.sample(keys, len(keys))
    mixed = [(key, draw.choice([0, 1, None])) for key in draw.choices(keys, k=600)]
    growing, shrinking = [(key, 0) for key in keys], [(key, None) for key in keys]
    actual, expected, versions = SortedMap(), {}, []
    for step, (key, value) in enumerate([*growing, *mixed, *shrinking[:450], *mixed, *shrinking]):
        actual, expected[key] = actual.replacing(key, value), value
        assert actual.get(key) == value
        if step % 50 == 0:
            versions.append((actual, {key: value for key, value in expected.items() if value is not None}))
    for version in [*versions, (actual, {})]:
        assert_same(*version)
