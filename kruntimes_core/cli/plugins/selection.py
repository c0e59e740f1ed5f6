"""Resolves `NAME | PATH` to an installed plugin, the plugin in a file, or those in a package's folder."""

import os
import sys
from collections.abc import Sequence
from pathlib import Path

from kruntimes_core.framework.configuration.active_plugins import not_installed
from kruntimes_core.framework.plugin_registry import PluginFile, PluginRegistry, SourceTree
from kruntimes_core.model.messages import InputError, did_you_mean


def select_plugins(wanted: str | None, files: Sequence[PluginFile]) -> tuple[PluginRegistry, tuple[str, ...]]:
    """Return a registry, and the names of the selected plugins in it.

    wanted: a name or a path. None selects the plugins of `files`, or all plugins if there are no files.
    files: the files that were given with `--plugin`.
    Raises: `InputError` if the plugin cannot be found.
    """
    if wanted is not None and (wanted.endswith(".py") or ".py:" in wanted):
        registry = PluginRegistry((), [PluginFile.read(wanted), *files])
        return registry, registry.names
    registry = PluginRegistry(files=files)
    if wanted is None:
        return registry, registry.file_names or registry.names
    if wanted in registry.names:
        return registry, (wanted,)
    if not os.path.exists(wanted) and os.sep not in wanted:
        raise InputError(f"{not_installed(wanted)}{did_you_mean(wanted, registry.names)}")
    tree = SourceTree(Path(wanted))
    registry = PluginRegistry([tree], files)
    # The folder goes first on the path, so that it wins even if a copy of the package is installed.
    sys.path.insert(0, os.path.abspath(tree.modules))
    return registry, registry.names
