"""Writes documents as JSON or YAML, and reports as HTML. The encoding is UTF-8, and keys keep their order."""

import json
import re
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any

import yaml

try:
    from yaml import CSafeDumper as BaseDumper
except ImportError:  # pragma: no cover - depends on how PyYAML was built
    from yaml import SafeDumper as BaseDumper  # type: ignore[assignment]

from kruntimes_core.model.messages import InputError
from kruntimes_core.model.resources import ImpossibleName
from kruntimes_core.output.screen import Screen, print_lines, standard_output, write_output

# Text that other readers of YAML (Go's among them) take for a number or a truth value, and PyYAML does not.
_NEEDS_QUOTES = re.compile(r"[-+]?\.?[0-9][0-9_.]*([eE][-+]?[0-9]+)?|0[xob][0-9a-fA-F_]+|[yYnN]")
_STRING_TAG = "tag:yaml.org,2002:str"


class _Dumper(BaseDumper):
    """A safe dumper that writes no aliases, and whose strings every reader of YAML takes for strings."""

    def ignore_aliases(self, data: Any) -> bool:
        """Return True, so that a value that occurs twice is written twice."""
        return True


def _represent_string(dumper: _Dumper, text: str) -> yaml.ScalarNode:
    """Represent a string in YAML, in quotes if another reader could take it for a number or a truth value."""
    encodable = text if text.isascii() else _encoded(text).decode()
    return dumper.represent_scalar(
        _STRING_TAG, encodable, style="'" if _NEEDS_QUOTES.fullmatch(encodable) else None
    )


_Dumper.add_representer(str, _represent_string)
_Dumper.add_representer(ImpossibleName, lambda dumper, name: _represent_string(dumper, str(name)))


def write_json(document: Mapping[str, Any]) -> None:
    """Write a document as indented JSON to standard output."""
    _write(json.dumps(document, indent=2, ensure_ascii=False))


def write_yaml(document: Mapping[str, Any]) -> None:
    """Write a document as YAML to standard output."""
    _write(_yaml(document))


def write_document(document: Mapping[str, Any], form: str) -> None:
    """Write a document in the form `json` or `yaml`."""
    write = {"json": write_json, "yaml": write_yaml}[form]
    write(document)


def show_result(
    document: Mapping[str, Any], form: str | None, lines: Callable[[Screen], Iterable[str]]
) -> None:
    """Write a document in the form `json` or `yaml`. For any other form of `-o`, print its `lines`."""
    if form in ("json", "yaml"):
        write_document(document, form)
    else:
        screen = standard_output()
        print_lines(lines(screen), screen)


def write_report(path: Path, html: str) -> None:
    """Write the file of `--html`. Raise `InputError` if that fails."""
    try:
        path.write_bytes(html.encode())
    except OSError as error:
        raise InputError(f"--html {path}: cannot be written: {error.strerror}: name another file") from error


def _yaml(value: Any) -> str:
    text: str = yaml.dump(value, Dumper=_Dumper, sort_keys=False, allow_unicode=True, width=2**20)
    return text.rstrip("\n")


def stream_json(document: Mapping[str, Any]) -> None:
    """Write a document as `write_json` does. Its last value is an iterable, which is written item by item."""
    *head, (key, items) = document.items()
    # The closing brace is cut off, so that the last key can follow.
    opening = json.dumps(dict(head), indent=2, ensure_ascii=False)[: -len("\n}")]
    _write(opening + f',\n  "{key}": [', end="")
    separator = ""
    for item in items:
        text = json.dumps(item, indent=2, ensure_ascii=False)
        _write(separator + "\n    " + text.replace("\n", "\n    "), end="")
        separator = ","
    _write("\n  ]\n}" if separator else "]\n}")


def stream_yaml(document: Mapping[str, Any]) -> None:
    """Write a document as `write_yaml` does. Its last value is an iterable, which is written item by item."""
    *head, (key, items) = document.items()
    write_yaml(dict(head))
    first = True
    for item in items:
        if first:
            _write(f"{key}:")
        first = False
        _write(_yaml([item]))
    if first:
        _write(f"{key}: []")


def _write(text: str, end: str = "\n") -> None:
    write_output(_encoded(text + end), end=False)


def _encoded(text: str) -> bytes:
    """Encode as UTF-8. Half of a surrogate pair, which a plugin may return, is escaped as in JSON."""
    return text.encode("utf-8", "backslashreplace")
