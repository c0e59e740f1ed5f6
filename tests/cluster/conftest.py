"""Fixtures that the tests of the package `cluster` share."""

import pytest

from harness import installed_profiles
from kruntimes_core.framework.configuration import Profiles
from realcluster.processes import free_ports


@pytest.fixture(scope="session")
def profiles() -> Profiles:
    """The five supplied plugins, as the default configuration builds them."""
    return installed_profiles()


@pytest.fixture
def unused_port() -> int:
    """A port of this machine that nobody listens on."""
    return free_ports(1)[0]
