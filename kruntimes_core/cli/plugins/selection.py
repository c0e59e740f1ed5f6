"""Which plugins `NAME | PATH` means: an installed one, that of a file, or those of a package's folder."""

from __future__ import annotations

import os
import sys
from pathlib import Path

from kruntimes_core.framework.plugin_registry import PluginFile, PluginRegistry, SourceTree
from kruntimes_core.model.messages import InputError, did_you_mean


def select_plugins(wanted: str | None) -> tuple[PluginRegistry, tuple[str, ...]]:
    """A registry, and the names of the wanted plugins in it; None wants all. Raises `InputError`."""
    if wanted is not None and (wanted.endswith(".py") or ".py:" in wanted):
        registry = PluginRegistry((), [PluginFile.read(wanted)])
        return registry, registry.names
    registry = PluginRegistry()
    if wanted is None:
        return registry, registry.names
    if wanted in registry.names:
        return registry, (wanted,)
    if not os.path.exists(wanted) and os.sep not in wanted:
        for ignored in registry.ignored:
            if wanted in (ignored.name, ignored.entry_point.name, ignored.entry_point.attr):
                raise InputError(f"{ignored.problem}: {ignored.advice}")
        raise InputError(f"no plugin {wanted!r} is installed{did_you_mean(wanted, registry.names)}")
    tree = SourceTree(Path(wanted))
    registry = PluginRegistry([tree])
    # First on the path: the folder must win, even if a copy of the package is installed.
    sys.path.insert(0, os.path.abspath(tree.modules))
    return registry, registry.names
