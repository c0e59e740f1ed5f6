"""The files that a simulation will write, checked before it starts."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping
from pathlib import Path

from kruntimes_core.model.messages import InputError


def checked_outputs(
    outputs: Mapping[str, str | None], inputs: Iterable[str | Path | None]
) -> dict[str, Path]:
    """The given files by option; absolute, since a plugin may change the working directory.

    Raises `InputError` for a file that cannot be written, is an input, or is named twice.
    """
    read = [Path(one) for one in inputs if one]
    checked: dict[str, Path] = {}
    for option, name in outputs.items():
        if name is None:
            continue
        path = Path(name).absolute()
        problem = _not_writable(path) if name not in ("", "-") else "is not the name of a file"
        if problem is None and any(_is_same(path, one) for one in read):
            problem = "is an input, and would be overwritten"
        if problem is None and any(_is_same(path, one) for one in checked.values()):
            problem = "is named for two outputs"
        if problem is not None:
            raise InputError(f"{option} {name!r} {problem}: name another file")
        checked[option] = path
    return checked


def _not_writable(path: Path) -> str | None:
    if path.is_dir():
        return "is a folder"
    if not path.parent.is_dir():
        return "is in a folder that does not exist"
    return None if os.access(path if path.exists() else path.parent, os.W_OK) else "may not be written"


def _is_same(one: Path, other: Path) -> bool:
    return one.samefile(other) if one.exists() and other.exists() else one.resolve() == other.resolve()
