"""Settings of hypothesis and of the garbage collector for all tests."""

import gc

from hypothesis import settings

# A test that fails on one machine has to fail on the next, however busy that is.
settings.register_profile("kruntimes", derandomize=True, deadline=None, database=None)
settings.load_profile("kruntimes")

# With the default of 700, the tests of large clusters spend half of their time in collections.
gc.set_threshold(20_000)
