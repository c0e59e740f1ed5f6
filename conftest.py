"""Settings of hypothesis, of the garbage collector and of parallel workers, for all tests."""

import gc
import os
import signal

import pytest
from hypothesis import HealthCheck, settings

# A test that fails on one machine has to fail on the next, however busy that is.
settings.register_profile(
    "kruntimes", derandomize=True, deadline=None, database=None, suppress_health_check=[HealthCheck.too_slow]
)
settings.load_profile("kruntimes")

# With the default of 700, the tests of large clusters spend half of their time in collections.
gc.set_threshold(20_000)

# A background job starts with SIGINT ignored, and the processes that tests interrupt would inherit that.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_auto_num_workers():
    """`-n auto`: one more than there are cores, because many tests wait for a process or a Lease."""
    cores = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count()
    return cores + 1


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    """`--dist loadgroup`: a file without a group is one, so that one worker alone starts its fixtures."""
    if config.getoption("loadgroup", False):
        for item in items:
            if item.get_closest_marker("xdist_group") is None:
                item.add_marker(pytest.mark.xdist_group(item.path.stem))
