"""Which plugins `NAME | PATH` means: an installed one, that of a file, or those of a package's folder."""

from __future__ import annotations

import os
import sys
import tomllib
from importlib.metadata import Distribution
from pathlib import Path

from kruntimes_core.framework.plugin_registry import ENTRY_POINT_GROUP, PluginFile, PluginRegistry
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
        raise InputError(f"no plugin {wanted!r} is installed{did_you_mean(wanted, registry.names)}")
    folder = Path(wanted)
    registry = PluginRegistry([_SourceTree(folder)])
    # First on the path: the folder must win, even if a copy of the package is installed.
    sys.path.insert(0, os.path.abspath(folder / "src" if (folder / "src").is_dir() else folder))
    return registry, registry.names


class _SourceTree(Distribution):
    """The metadata that a folder with a `pyproject.toml` would have if it were installed."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        file = folder / "pyproject.toml"
        try:
            project = tomllib.loads(file.read_text(encoding="utf-8"))["project"]
            lines = [
                f"{name} = {value}" for name, value in project["entry-points"][ENTRY_POINT_GROUP].items()
            ]
        except OSError as error:
            advice = "name a plugin, a Python file, or the folder of a package"
            raise InputError(f"{file}: {str(error.strerror).lower()}: {advice}") from error
        except ValueError as error:
            raise InputError(f"{file}: {error}: correct it") from error
        except (KeyError, TypeError, AttributeError):
            lines = []
        if not lines:
            raise InputError(
                f'{file} names no plugin: add it to [project.entry-points."{ENTRY_POINT_GROUP}"]'
            )
        self._files = {
            "METADATA": f"Name: {project.get('name', folder)}\nVersion: {project.get('version', '')}\n",
            "entry_points.txt": "\n".join([f"[{ENTRY_POINT_GROUP}]", *lines]),
        }

    def read_text(self, filename: str) -> str | None:
        return self._files.get(filename)

    def locate_file(self, path: str | os.PathLike[str]) -> Path:
        return self._folder / path
