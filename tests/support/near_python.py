"""A pytest plugin for `awkward`, which leaves out the heavy tests that have no reason to run a second time.

`slow-tests` runs all heavy tests. Most of them are large cases of logic whose small cases are fast tests.
"""

import pytest

# These depend on the interpreter's internals, or on the terminal, the time zone or the path of Python.
REPEATED = (
    "tests/cli/plugins/",
    "tests/cli/simulate/test_start_time.py",
    "tests/cli/test_bad_input.py",
    "tests/cli/test_dev_process.py",
    "tests/cli/test_imports.py",
    "tests/cli/test_memory.py",
    "tests/cli/test_plan.py",
    "tests/cli/test_scheduler_imports.py",
    "tests/cli/test_secrets_in_errors.py",
    "tests/cli/test_start.py",
    "tests/cluster/client/",
    "tests/framework/plugin_registry/",
    "tests/plugin_execution/",
    "tests/server/",
    "tests/testing/",
)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deselect the heavy tests of all other files."""
    config.hook.pytest_deselected(items=[item for item in items if not _is_repeated(item)])
    items[:] = filter(_is_repeated, items)


def _is_repeated(item: pytest.Item) -> bool:
    return item.get_closest_marker("heavy") is None or item.nodeid.startswith(REPEATED)
