"""A set of Pods is an int, from which its members are read in three ways, depending on their number."""

import pytest

from kruntimes_core.framework.runtime.pod_set import bits_of, members


@pytest.mark.parametrize(
    "positions", [[], [7], [0, 1, 5], [3, 200, 999]], ids=["none", "one", "dense", "sparse"]
)
def test_the_members_of_a_set_are_its_positions_in_ascending_order(positions):
    assert members(bits_of(reversed(positions))) == positions
