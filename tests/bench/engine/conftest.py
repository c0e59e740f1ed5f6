"""Fixtures for the engine bench: plugins, and a fake clock that only plugins advance."""

from collections.abc import Callable

import pytest
from counting.effort import Ticks

from harness import installed_profiles
from kruntimes_core.bench.engine.driver import EngineSetup
from kruntimes_core.bench.engine.shape import Shape
from kruntimes_core.engine.engine import Settings
from kruntimes_core.framework.configuration import Profiles


@pytest.fixture
def ticks() -> Ticks:
    return Ticks()


@pytest.fixture(scope="session")
def profiles() -> Profiles:
    """The five supplied plugins, as the default configuration builds them."""
    return installed_profiles()


@pytest.fixture
def means(profiles: Profiles, ticks: Ticks) -> EngineSetup:
    """The supplied plugins, on a clock that stands still."""
    return EngineSetup(profiles, Settings(), ticks, ticks)


@pytest.fixture
def tiny() -> Shape:
    """A cluster that is measured in no time."""
    return Shape(pods=6, runs=8, known=40, waiting=6, requests=3, cohorts=2, preferences=2)


@pytest.fixture
def means_of(ticks: Ticks) -> Callable[[Profiles], EngineSetup]:
    """Build an `EngineSetup` with other plugins, on the same clock."""
    return lambda profiles: EngineSetup(profiles, Settings(), ticks, ticks)
