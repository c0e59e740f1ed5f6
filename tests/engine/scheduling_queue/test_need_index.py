"""The index that finds, in order, the items that fit some capacity."""

import random
from datetime import timedelta

import pytest

from kruntimes_core.engine.scheduling_queue.need_index import NeedIndex, least
from kruntimes_core.model.need import Need

MINUTE, HOUR = timedelta(minutes=1), timedelta(hours=1)


def at_most(cpu):
    return lambda need: need.request["cpu"] <= cpu


@pytest.mark.parametrize("seed", range(3))
def test_the_index_finds_what_a_sorted_list_finds_while_it_grows_and_shrinks(seed):
    chance, index, expected = random.Random(seed), NeedIndex(), {}

    def check():
        in_order = sorted(expected, key=expected.get)
        cpu = chance.randrange(100)
        assert (len(index), list(index.matching())) == (len(expected), in_order)
        assert list(index.matching(at_most(cpu))) == [item for item in in_order if expected[item][1] <= cpu]
        if expected:
            assert index.least.request == {"cpu": min(cpu for _, cpu in expected.values())}

    for step in range(300):
        item = chance.randrange(300)
        key, cpu = expected[item] = chance.random(), chance.randrange(100) + (300 - step) // 10
        index.put(item, key, Need({"cpu": cpu}))
        check()
    for item in chance.sample(range(300), 300):
        index.discard(item)
        expected.pop(item, None)
        check()


def test_a_search_among_2000_items_tests_few_of_them():
    index, tested = NeedIndex(), []
    for item in range(2000):
        index.put(item, item, Need({"cpu": 1 if item == 1990 else 2}))
    assert list(index.matching(lambda need: tested.append(need) or at_most(1)(need))) == [1990]
    assert len(tested) < 200


@pytest.mark.parametrize(
    ("requests", "expected"),
    [
        ([{"cpu": 2}] * 3, {"cpu": 2}),
        ([{"cpu": 2, "gpu": 1}, {"cpu": 3}, {"cpu": 1, "gpu": 2}], {"cpu": 1, "gpu": 0}),
    ],
    ids=["one request", "several requests"],
)
def test_the_least_need_is_no_larger_than_any_of_the_needs(requests, expected):
    needs = list(map(Need, requests, [HOUR, MINUTE, timedelta.max], [False, False, True], strict=True))
    assert least(needs) == Need(expected, MINUTE, open_ended=True)
    assert not least(needs[:2]).open_ended
