"""The natural way to read a value in a rule is right, or is refused."""

from fractions import Fraction

import pytest

from kruntimes_core import Reject, hookimpl, parse_amount
from kruntimes_core.testing import Cluster, make_targets

WEB = {"app": "web"}


def cluster_with(**hooks):
    """Return a cluster with one Pod of eight slots, and a plugin that has these hooks."""
    marked = {name: hookimpl(hook) for name, hook in hooks.items()}
    cluster = Cluster()
    cluster.enable(type("Rule", (), {"host_api": ">=1,<2", "reasons": {"No": "no"}, **marked}))
    cluster.pods("py-0", runs=8)
    return cluster


def no_if(condition):
    return Reject("No") if condition else None


LIMITS_OF_TWO = {
    "a loop": {"filter": lambda self, pod: no_if(sum(one == WEB for one in pod.targets) >= 2)},
    "len": {"filter": lambda self, pod: no_if(len(pod.targets) >= 2)},
    "len in prefilter": {
        "prefilter": lambda self, targets: len(targets),
        "filter": lambda self, state: no_if(state >= 2),
    },
}


@pytest.mark.parametrize("hooks", LIMITS_OF_TWO.values(), ids=LIMITS_OF_TWO)
def test_a_limit_of_two_places_two_runs_with_equal_labels(hooks):
    cluster = cluster_with(**hooks)
    assert [cluster.place(name, labels=WEB).pod for name in "abcd"] == ["py-0", "py-0", None, None]


@pytest.mark.parametrize(
    "read", [lambda t: t[WEB], lambda t: t.get(WEB), lambda t: t.keys(), lambda t: t.values(), dict]
)
def test_targets_are_no_mapping(read):
    with pytest.raises(TypeError, match=r"one entry for each Run.*targets\.items\(\)"):
        read(make_targets([WEB, WEB]))


@pytest.mark.parametrize(
    ("quantity", "amount"), [("1.2Gi", Fraction(6 * 2**30, 5)), ("500m", Fraction(1, 2)), ("1.5Ki", 1536)]
)
def test_parse_amount_is_exact(quantity, amount):
    assert parse_amount(quantity) == amount
    assert type(parse_amount(quantity)) is type(amount)


@pytest.mark.parametrize("quantity", ["-1m", "8Ei", "1K", None])
def test_parse_amount_refuses_what_is_no_amount(quantity):
    with pytest.raises(ValueError, match="write"):
        parse_amount(quantity)
