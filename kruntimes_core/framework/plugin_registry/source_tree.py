"""Presents the source folder of a Python package as a distribution, without building or installing it."""

import os
import re
import tomllib
from importlib.metadata import Distribution, EntryPoint
from pathlib import Path
from typing import Any

from kruntimes_core.framework.plugin_registry.discovery import ENTRY_POINT_GROUP
from kruntimes_core.framework.plugin_registry.plugin_file import plugin_name
from kruntimes_core.model.messages import InputError

# Other characters could make the line in `entry_points.txt` a comment, a heading, or another entry point.
_NAME = re.compile(r"\w[\w .-]*")


class SourceTree(Distribution):
    """The metadata that a folder with a `pyproject.toml` would have if it were installed."""

    def __init__(self, folder: Path) -> None:
        """Read the folder's `pyproject.toml`. Raises `InputError` if that fails or it lists no plugin."""
        self._folder = folder
        self.modules = (folder / "src" if (folder / "src").is_dir() else folder).absolute()
        """The folder from which its modules are imported."""
        file = folder / "pyproject.toml"
        project = _table(_read(file), "project")
        groups = _groups(project)
        for group, entries in groups.items():
            for name, target in entries.items():
                problem = _mistake(group, name, target)
                if problem:
                    raise InputError(f"{file}: {problem}")
        self._files = {"METADATA": _metadata(project, folder), "entry_points.txt": _entry_points(groups)}
        if not groups.get(ENTRY_POINT_GROUP):
            raise InputError(
                f'{file} names no plugin: add it to [project.entry-points."{ENTRY_POINT_GROUP}"]'
            )

    def read_text(self, filename: str) -> str | None:
        """Return the text of a metadata file, or None if there is no such file."""
        return self._files.get(filename)

    def locate_file(self, path: str | os.PathLike[str]) -> Path:
        """Return the path of one of the distribution's files."""
        return self._folder / path


def _read(file: Path) -> dict[str, Any]:
    """Return the contents of a TOML file. Raises `InputError`."""
    try:
        return tomllib.loads(file.read_text(encoding="utf-8"))
    except OSError as error:
        advice = "name a plugin, a Python file, or the folder of a package"
        raise InputError(f"{file}: {str(error.strerror).lower()}: {advice}") from error
    except (ValueError, RecursionError) as error:
        raise InputError(f"{file}: {error}: correct it") from error


def _table(parent: dict[str, Any], key: str) -> dict[str, Any]:
    """Return the table under a key, or an empty one if the key is missing or has another kind of value."""
    value = parent.get(key)
    return value if isinstance(value, dict) else {}


def _groups(project: dict[str, Any]) -> dict[str, dict[str, Any]]:
    """Return the entry points of each group that may be meant for the scheduler."""
    groups = _table(project, "entry-points")
    return {group: _table(groups, group) for group in groups if group.lower().startswith("kruntimes")}


def _mistake(group: str, name: str, target: object) -> str | None:
    """Return what is wrong with an entry point and how to write it, or None if its form is right."""
    if group != ENTRY_POINT_GROUP:
        if not isinstance(target, dict):
            # pluggy's convention is a group with the project's name. Any other may be the plugin's own.
            advice = f'move it to [project.entry-points."{ENTRY_POINT_GROUP}"]'
            return f"{name} is in the group {group}: {advice}" if group == "kruntimes" else None
        return (
            f"the group {group}.{name} has no quotes, so TOML splits it at the dot: write"
            f' [project.entry-points."{group}.{name}"]'
        )
    if _NAME.fullmatch(name) and isinstance(target, str) and _is_reference(target):
        return None
    return f'the entry point {name!r} has the wrong form: write it as {plugin_name(name)} = "MODULE:CLASS"'


def _is_reference(text: str) -> bool:
    """Return whether an entry point can have this value."""
    return "\n" not in text and EntryPoint.pattern.match(text.strip()) is not None


def _metadata(project: dict[str, Any], folder: Path) -> str:
    """Return the text of the `METADATA` file that the project would have if it were installed."""
    return f"Name: {project.get('name', folder)}\nVersion: {project.get('version', '')}\n"


def _entry_points(groups: dict[str, dict[str, Any]]) -> str:
    """Return the text of an `entry_points.txt` with these groups."""
    lines = []
    for group, entries in groups.items():
        lines += [f"[{group}]", *(f"{name} = {target}" for name, target in entries.items())]
    return "\n".join(lines)
