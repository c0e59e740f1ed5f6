"""The files that a simulation writes, which are checked before it starts."""

import os
from collections.abc import Iterable, Mapping
from pathlib import Path

from kruntimes_core.model.messages import InputError


def checked_outputs(
    outputs: Mapping[str, str | None], inputs: Iterable[str | Path | None]
) -> dict[str, Path]:
    """Check the output files that were given, and return the path for each option.

    The paths are absolute, because a plugin may change the working directory.

    Raises: `InputError` for a file that cannot be written, is an input, or is given twice.
    """
    input_paths = [Path(file) for file in inputs if file]
    checked: dict[str, Path] = {}
    for option, name in outputs.items():
        if name is None:
            continue
        path = Path(name).absolute()
        problem = _write_problem(path) if name not in ("", "-") else "is not the name of a file"
        if problem is None and any(_is_same_file(path, other) for other in input_paths):
            problem = "is an input, and would be overwritten"
        if problem is None and any(_is_same_file(path, other) for other in checked.values()):
            problem = "is named for two outputs"
        if problem is not None:
            raise InputError(f"{option} {name!r} {problem}: name another file")
        checked[option] = path
    return checked


def is_in(name: str | None, folder: str | None) -> bool:
    """Return whether both are given, and the file is directly in the folder, which need not exist yet."""
    return name is not None and folder is not None and Path(name).resolve().parent == Path(folder).resolve()


def check_new_folder(name: str) -> None:
    """Raise `InputError` unless the folder of `--save` is empty and writable, or can be created."""
    path = Path(name)
    problem = None
    if name in ("", "-"):
        problem = "is not the name of a folder"
    elif not os.path.lexists(path):
        problem = _write_problem(path)
    elif not os.path.isdir(path):
        problem = "is not a folder"
    elif not os.access(path, os.R_OK | os.W_OK | os.X_OK):
        problem = "may not be written"
    elif any(path.iterdir()):
        problem = "is not empty, and nothing is overwritten"
    if problem is not None:
        raise InputError(f"--save {name!r} {problem}: name a new folder")


def write_new_folder(name: str, files: Mapping[str, bytes]) -> list[str]:
    """Write new files that only their owner may read. Return their paths, or raise `InputError`."""
    # On a command line, a path that begins with a dash would be taken for an option.
    paths = [os.path.join("." if name.startswith("-") else "", name, file) for file in files]
    try:
        Path(name).mkdir(exist_ok=True)
        for path, content in zip(paths, files.values(), strict=True):
            with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
                file.write(content)
    except OSError as error:
        reason = str(error.strerror).lower()
        raise InputError(f"--save {name!r} cannot be written: {reason}: name another folder") from error
    return paths


def _write_problem(path: Path) -> str | None:
    """Return why a file cannot be written, or None if it can."""
    if path.is_dir():
        return "is a folder"
    if not path.parent.is_dir():
        return "is in a folder that does not exist"
    return None if os.access(path if path.exists() else path.parent, os.W_OK) else "may not be written"


def _is_same_file(path: Path, other: Path) -> bool:
    return path.samefile(other) if path.exists() and other.exists() else path.resolve() == other.resolve()
