"""A scheduler with the installed plugins, and a way to make schedulers with others."""

from collections.abc import Callable

import pytest

from harness import SteppedScheduler, installed_profiles
from kruntimes_core.framework.configuration import Profiles


@pytest.fixture(scope="session")
def profiles() -> Profiles:
    """The five supplied plugins, as the default configuration builds them."""
    return installed_profiles()


@pytest.fixture
def scheduler(profiles: Profiles) -> SteppedScheduler:
    """A leading scheduler with the five supplied plugins."""
    return SteppedScheduler(profiles)


@pytest.fixture
def make_scheduler(profiles: Profiles) -> Callable[..., SteppedScheduler]:
    """Schedulers with the five supplied plugins, and arguments of `SteppedScheduler`."""
    return lambda **arguments: SteppedScheduler(profiles, **arguments)


@pytest.fixture
def contested(scheduler: SteppedScheduler) -> SteppedScheduler:
    """One Pod with capacity for one of `r1` and `r2`; both are seen and nothing is decided yet."""
    scheduler.pod("py-0", runs=1)
    scheduler.run("r1")
    scheduler.run("r2")
    scheduler.observe()
    return scheduler
