"""For `tox -e lowest` alone: what it tests is each declared lower bound, and no later version."""

from importlib.metadata import requires, version

import pytest
from packaging.requirements import Requirement
from packaging.version import Version


@pytest.mark.parametrize("requirement", list(map(Requirement, requires("kruntimes-core"))), ids=str)
def test_the_lower_bound_is_installed(requirement: Requirement) -> None:
    (bound,) = (one.version for one in requirement.specifier if one.operator == ">=")
    assert Version(version(requirement.name)) == Version(bound), "another dependency needs more: raise it"
