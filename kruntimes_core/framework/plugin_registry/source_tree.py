"""Presents the source folder of a Python package as a distribution, without building or installing it."""

from __future__ import annotations

import os
import tomllib
from importlib.metadata import Distribution
from pathlib import Path
from typing import Any

from kruntimes_core.framework.plugin_registry.discovery import ENTRY_POINT_GROUP, relevant
from kruntimes_core.framework.plugin_registry.wrong_group import ignored_plugins
from kruntimes_core.model.messages import InputError


class SourceTree(Distribution):
    """The metadata that a folder with a `pyproject.toml` would have if it were installed."""

    def __init__(self, folder: Path) -> None:
        """Read the folder's `pyproject.toml`. Raises `InputError` if that fails or it lists no plugin."""
        self._folder = folder
        self.modules = (folder / "src" if (folder / "src").is_dir() else folder).absolute()
        """The folder from which its modules are imported."""
        file = folder / "pyproject.toml"
        try:
            project = tomllib.loads(file.read_text(encoding="utf-8"))["project"]
            self._files = {"METADATA": _metadata(project, folder), "entry_points.txt": _entry_points(project)}
            has_plugin = bool(project["entry-points"].get(ENTRY_POINT_GROUP))
        except OSError as error:
            advice = "name a plugin, a Python file, or the folder of a package"
            raise InputError(f"{file}: {str(error.strerror).lower()}: {advice}") from error
        except ValueError as error:
            raise InputError(f"{file}: {error}: correct it") from error
        except (KeyError, TypeError, AttributeError):
            self._files, has_plugin = {}, False
        if not has_plugin:
            for ignored in ignored_plugins(relevant([self])):
                raise InputError(f"{file}: {ignored.problem}: {ignored.advice}")
            raise InputError(
                f'{file} names no plugin: add it to [project.entry-points."{ENTRY_POINT_GROUP}"]'
            )

    def read_text(self, filename: str) -> str | None:
        """Return the text of a metadata file, or None if there is no such file."""
        return self._files.get(filename)

    def locate_file(self, path: str | os.PathLike[str]) -> Path:
        """Return the path of one of the distribution's files."""
        return self._folder / path


def _metadata(project: dict[str, Any], folder: Path) -> str:
    required = project.get("dependencies")
    lines = [f"Name: {project.get('name', folder)}", f"Version: {project.get('version', '')}"]
    if isinstance(required, list):
        lines += [f"Requires-Dist: {' '.join(str(one).split())}" for one in required]
    return "\n".join([*lines, ""])


def _entry_points(project: dict[str, Any]) -> str:
    lines = []
    for group, entries in project["entry-points"].items():
        if group.lower().startswith("kruntimes"):
            lines += [f"[{group}]", *(f"{name} = {value}" for name, value in entries.items())]
    return "\n".join(lines)
