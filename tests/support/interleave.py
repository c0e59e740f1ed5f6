"""A pytest plugin that spreads the tests which mostly wait among those which compute, so that no core idles.

pytest-xdist hands out files in the order of collection. Without this plugin, all workers would wait for real
servers at the same time, and afterwards all of them would compute at the same time.
"""

import pytest

# The longest files are in the first folders.
_WAITING = ("deploy", "e2e", "browser", "contract")
# The waiting files start within this part of the session, so that none of them runs alone at its end.
_PART = 0.75


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Reorder the files, and keep the order of the tests within each file."""
    files = dict.fromkeys(item.path for item in items)
    folders = [config.rootpath / "tests" / name for name in _WAITING]
    waiting = [path for folder in folders for path in files if path.is_relative_to(folder)]
    computing = [path for path in files if path not in waiting]
    position = {path: index / len(computing) for index, path in enumerate(computing)}
    position |= {path: _PART * index / len(waiting) for index, path in enumerate(waiting)}
    items.sort(key=lambda item: position[item.path])
