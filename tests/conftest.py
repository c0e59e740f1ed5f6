"""Undoes what loading a plugin file or running a scheduler does to the process, so that order cannot matter.

To import this file, pytest creates the package `tests`, so that `tests/faults` can also run alone.
"""

import gc
import sys
from pathlib import Path

import pytest
from imported import forget_modules

from kruntimes_core.model import declared_secrets


@pytest.fixture(autouse=True)
def _usual_import_path(tmp_path_factory):
    """Loading a plugin file puts its folder on `sys.path`, where later tests would find its modules."""
    path, modules = list(sys.path), list(sys.modules)
    yield
    temporary = tmp_path_factory.getbasetemp()
    for folder in [one for one in sys.path if one not in path and Path(one).is_relative_to(temporary)]:
        sys.path.remove(folder)
        forget_modules(sys.modules.keys() - modules, Path(folder))


@pytest.fixture(autouse=True)
def _no_declared_secrets():
    """A process never forgets a plugin's secrets, which would be masked in the errors of later tests."""
    yield
    declared_secrets._pieces.clear()


@pytest.fixture(autouse=True)
def _usual_garbage_collection():
    """A scheduler changes the thresholds of the collector."""
    thresholds = gc.get_threshold()
    yield
    gc.set_threshold(*thresholds)
