"""The map of the snapshots, against a dict under generated changes."""

import pickle
import random
import tracemalloc

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kruntimes_core.model.persistent_map import PersistentMap


def assert_same(actual, expected):
    assert len(actual) == len(expected)
    assert dict(actual.items()) == dict(actual.unordered_items()) == expected
    assert all(key in actual and actual.get(key) == value for key, value in expected.items())
    assert "absent" not in actual
    assert (actual.get("absent"), actual.get("absent", 7)) == (None, 7)
    assert actual == expected
    built_at_once = PersistentMap(dict(reversed(expected.items())))
    assert actual == built_at_once
    assert hash(actual) == hash(built_at_once)
    assert list(actual.items()) == list(built_at_once.items())


def changed(version, key, value):
    """The next version of a map and of its dict. The value None deletes."""
    actual, expected = version
    if value is not None:
        return actual.set(key, value), expected | {key: value}
    if key not in expected:
        with pytest.raises(KeyError):
            actual.delete(key)
        return version
    return actual.delete(key), {k: v for k, v in expected.items() if k != key}


@given(
    size=st.sampled_from([0, 3, 64, 68, 90]),
    changes=st.lists(st.tuples(st.integers(0, 40), st.integers(0, 99), st.none() | st.integers(0, 2))),
)
def test_a_change_of_any_version_acts_as_on_a_dict_and_leaves_all_other_versions_alone(size, changes):
    first = {f"k{number}": 0 for number in range(size)}
    versions = [(PersistentMap(first), first)]
    for back, number, value in changes:
        before = versions[-1 - back % len(versions)]
        assert set(before[0]) == set(before[1])
        after = changed(before, f"k{number}", value)
        assert (after[0] == before[0]) == (after[1] == before[1])
        versions.append(after)
    for version in versions:
        assert_same(*version)


@pytest.mark.parametrize("seed", range(3))
def test_a_map_stays_equal_to_a_dict_while_it_grows_large_and_shrinks_to_nothing(seed):
    draw = random.Random(seed)
    keys = [f"k{number}" for number in range(600)]
    growing = [(key, draw.randrange(3)) for key in draw.choices(keys, k=1_200)]
    shrinking = [(key, None) for key in draw.sample(keys, len(keys))]
    version = (PersistentMap(), {})
    for step, (key, value) in enumerate(growing + shrinking):
        version = changed(version, key, value)
        if step % 25 == 0:
            assert_same(*version)
    assert_same(version[0], {})


def test_maps_that_differ_in_one_value_are_unequal_whatever_their_numbers_of_parts():
    grown = PersistentMap()
    for number in range(200):
        grown = grown.set(number, 0)
    assert grown != PersistentMap(dict.fromkeys(range(200), 0) | {5: 1})


def test_a_pickled_map_is_equal_and_has_the_same_order():
    original = PersistentMap({f"k{number}": number for number in range(200)}).delete("k5").set("new", 1)
    copy = pickle.loads(pickle.dumps(original))  # noqa: S301
    assert copy == original
    assert list(copy.items()) == list(original.items())


def bytes_of_a_change(large):
    tracemalloc.start()
    try:
        kept = large.set(0, "changed")
        assert kept[0] == "changed"
        return tracemalloc.get_traced_memory()[0]
    finally:
        tracemalloc.stop()


def test_a_change_copies_a_small_part_of_a_map_that_grew_large_and_less_once_it_has_shrunk():
    many = PersistentMap()
    for number in range(10_000):
        many = many.set(number, None)
    assert bytes_of_a_change(many) < 15_000  # the whole dict has 300,000
    few = many
    for number in range(2, 10_000):
        few = few.delete(number)
    assert bytes_of_a_change(few) < 2 * bytes_of_a_change(PersistentMap({0: None, 1: None}))
