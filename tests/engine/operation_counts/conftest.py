"""A scheduler with the five default plugins whose operations are counted."""

import pytest
from counting.crowd import Crowd

from kruntimes_core.framework.configuration import Profiles


@pytest.fixture
def crowd(profiles: Profiles) -> Crowd:
    """A leading scheduler that knows nothing yet."""
    return Crowd(profiles)
