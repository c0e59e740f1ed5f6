"""Where manifests come from: files, folders and standard input, given as for kubectl's `-f`."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import BinaryIO

from kruntimes_core.model.messages import InputError
from kruntimes_core.model.yaml_files import MANIFEST_BYTES, read_file, read_stream

DUMP_COMMAND = "kubectl get runs.kruntimes.io,pods,persistentworkspaces.kruntimes.io -A -o yaml"
"""The command that prints everything a plan needs from a cluster."""
STANDARD_INPUT = "-"
_STDIN_NAME = "<stdin>"
# What a folder is searched for, as kubectl does.
MANIFEST_SUFFIXES = frozenset({".yaml", ".yml", ".json"})
_WHAT_TO_NAME = "name a file, a folder, or - for standard input"


@dataclass(frozen=True, slots=True)
class InputSource:
    """One file with manifests; `name` is what errors call it."""

    name: str
    content: bytes = field(repr=False)


def read_sources(
    filenames: Iterable[str], standard_input: BinaryIO, *, recursive: bool = False
) -> Iterator[InputSource]:
    """Read what `-f` names, in the given order. Raise `InputError` if it is missing, unreadable or too big.

    filenames: files, folders and `-`. A folder stands for its `*.yaml`, `*.yml` and `*.json` files, sorted by
    name. Standard input is read once, however often `-` is given.
    recursive: whether to read subfolders too, as with kubectl's `-R`.
    """
    stdin_unread = True
    for filename in filenames:
        if filename != STANDARD_INPUT:
            yield from _files(filename, recursive)
        elif stdin_unread:
            stdin_unread = False
            yield InputSource(_STDIN_NAME, read_stream(standard_input, _STDIN_NAME, MANIFEST_BYTES))


def _files(filename: str, recursive: bool) -> Iterator[InputSource]:
    if not filename:
        raise InputError(f"-f is empty: {_WHAT_TO_NAME}")
    path = Path(filename)
    files = list(_manifests_in(path, recursive)) if path.is_dir() else [path]
    if not files:
        raise InputError(f"no *.yaml, *.yml or *.json file in the folder {path}: {_WHAT_TO_NAME}")
    for file in files:
        yield InputSource(str(file), _content(file))


def _manifests_in(folder: Path, recursive: bool) -> Iterator[Path]:
    try:
        entries = sorted(folder.iterdir())
    except OSError as error:
        raise InputError(f"cannot read the folder {folder}: {_reason(error)}: {_WHAT_TO_NAME}") from error
    for entry in entries:
        if entry.suffix in MANIFEST_SUFFIXES and not entry.is_dir():
            yield entry
        elif recursive and entry.is_dir() and not entry.is_symlink():  # a link may lead in a circle
            yield from _manifests_in(entry, recursive)


def _content(file: Path) -> bytes:
    try:
        return read_file(file, MANIFEST_BYTES)
    except FileNotFoundError as error:
        raise InputError(f"{file} does not exist: {_WHAT_TO_NAME}") from error
    except (OSError, ValueError) as error:
        # A ValueError is a name with a null byte in it.
        raise InputError(f"cannot read {file}: {_reason(error)}: {_WHAT_TO_NAME}") from error


def _reason(error: OSError | ValueError) -> str:
    return str(getattr(error, "strerror", None) or error).lower()
