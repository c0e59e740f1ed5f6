"""Reads the YAML and JSON files that a user gives, up to a limit of size, and parses them into values.

Whatever a file is (a device without end, tabs, binary junk, a recursive alias, a truncated dump), the result
is a value or a one-line error that reports the file and the line, never a traceback or a full memory.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Callable, Collection, Hashable, Iterator
from pathlib import Path
from typing import Any, BinaryIO, NoReturn

import yaml
from yaml.constructor import ConstructorError
from yaml.scanner import ScannerError

from kruntimes_core.model.messages import InputError

try:  # ten times faster, where PyYAML was built with libyaml
    from yaml import CSafeLoader as BaseLoader
except ImportError:  # pragma: no cover - depends on how PyYAML was built
    from yaml import SafeLoader as BaseLoader  # type: ignore[assignment]

# A person may write YAML that starts with a brace; a larger text that does was written by a machine.
# Reading that as YAML too would take minutes, only to complain in other words.
_LARGEST_BY_HAND = 1 << 20
_BYTE_ORDER_MARKS = {b"\xff\xfe": "utf-16", b"\xfe\xff": "utf-16"}
# Concatenated files may have a byte order mark before each document; kubectl skips it, as YAML 1.2 says.
_LATER_MARK = re.compile(r"^\ufeff?(---[^\S\n]*(?:#[^\n]*)?\n)\ufeff|^\ufeff(?=---\s)", re.MULTILINE)

SETTINGS_BYTES = 16 << 20
"""The size limit of a configuration or kubeconfig. A ConfigMap has 1 MB, and 1,000 clusters take 4 MB."""
MANIFEST_BYTES = 2 << 30
"""The size limit of a file of manifests: 100,000 Runs of 20 kB, which is ten times their usual size."""
_CHUNK_BYTES = 1 << 20
_UTF16_MARKS = (b"\xff\xfe", b"\xfe\xff")
"""The byte order marks of UTF-16, the only accepted encoding that contains null bytes."""


class YamlError(InputError):
    """A text that cannot be read; its one line is `FILE:LINE: problem`."""


def read_file(path: str | Path, most: int) -> bytes:
    """Return the content of a file of at most `most` bytes.

    Raises `OSError`, `ValueError` for a name with a null byte, and what `read_stream` raises.
    """
    with Path(path).open("rb") as file:
        if os.fstat(file.fileno()).st_size > most:
            raise _too_large(str(path), most)
        return read_stream(file, str(path), most)


def read_stream(stream: BinaryIO, name: str, most: int) -> bytes:
    """Return the rest of a stream of at most `most` bytes. Error messages call the stream `name`.

    Raises `InputError` above `most` bytes, and `YamlError` at the first null byte, so that a device such as
    /dev/zero fails early.
    """
    chunks: list[bytes] = []
    left = most
    # Stop after a short read, or a user at a terminal would have to press Ctrl-D twice.
    while not chunks or len(chunks[-1]) == _CHUNK_BYTES:
        chunk = stream.read(_CHUNK_BYTES)
        chunks.append(chunk)
        left -= len(chunk)
        if left < 0:
            raise _too_large(name, most)
        if b"\0" in chunk and not chunks[0].startswith(_UTF16_MARKS):
            raise _null_byte_error(name, chunks)
    return b"".join(chunks)


def _null_byte_error(name: str, chunks: list[bytes]) -> YamlError:
    before = b"".join(chunks).partition(b"\0")[0]
    line = 1 + before.count(b"\n")
    return YamlError(f"{name}:{line}: this is not text: there is a null byte in it: name a text file")


def _too_large(name: str, most: int) -> InputError:
    size = f"{most >> 30} GiB" if most >> 30 else f"{most >> 20} MiB"
    return InputError(f"{name} has more than {size}: name a smaller file")


def load_documents(text: str | bytes, source: str) -> Iterator[tuple[int, object]]:
    """Yield each document of a YAML or JSON text with the number of the line where it starts.

    An empty document is None, and an empty text has no document.

    text: a string, or bytes in UTF-8, or in UTF-16 with a byte order mark.
    source: the name that errors use, such as a path.
    Raises: `YamlError` for a document that cannot be read. Earlier YAML documents have been yielded by then.
    """
    decoded = decode(text, source)
    documents = _json_documents(decoded, source) if looks_like_json(decoded) else None
    yield from _yaml_documents(decoded, source) if documents is None else documents


def decode(text: str | bytes, source: str) -> str:
    """Return the characters of a YAML or JSON text without byte order marks.

    Raises `YamlError`, whose message begins with `source`.
    """
    try:
        if isinstance(text, str):
            text.encode()  # refuses halves of surrogate pairs, which no file can contain
            whole = text.removeprefix("\ufeff")
        else:
            whole = text.decode(_BYTE_ORDER_MARKS.get(text[:2], "utf-8-sig"))
        return _LATER_MARK.sub(r"\1", whole) if "\ufeff" in whole else whole
    except UnicodeError as error:
        start = error.start if isinstance(error, UnicodeDecodeError | UnicodeEncodeError) else 0
        before = text[:start]
        line = 1 + (before.count("\n") if isinstance(before, str) else before.count(b"\n"))
        problem = "this is not UTF-8 text: give a YAML or JSON file, saved as UTF-8"
        raise YamlError(f"{source}:{line}: {problem}") from error


def _json_documents(text: str, source: str) -> list[tuple[int, object]] | None:
    """Return the documents of a JSON text, or None if it has to be read as YAML."""
    try:
        documents = read_json(text)
    except JsonError as error:
        if len(text) <= _LARGEST_BY_HAND and _is_yaml(text, error):
            return None
        where = source if error.line is None else f"{source}:{error.line}"
        raise YamlError(f"{where}: this is not valid JSON: {error}") from error
    return list(_with_lines(text, documents))


def _with_lines(text: str, documents: list[tuple[int, object]]) -> Iterator[tuple[int, object]]:
    """Yield each document with the number of its first line instead of its offset."""
    line = 1
    counted = 0
    for offset, value in documents:
        line = line + text.count("\n", counted, offset)
        counted = offset
        yield line, value


def _is_yaml(text: str, error: JsonError) -> bool:
    """Return whether to read invalid JSON as YAML: if it is valid YAML, or does not start as JSON does."""
    try:
        for _ in yaml.compose_all(text, YamlLoader):
            pass
    except (yaml.YAMLError, RecursionError):
        after = text.lstrip()[1:].lstrip()
        return not after.startswith(('"', "{", "[")) and error.line is not None
    return True


def _yaml_documents(text: str, source: str) -> Iterator[tuple[int, object]]:
    """Yield each YAML document with its first line, and turn PyYAML's errors into `YamlError`."""
    try:
        loader = YamlLoader(text)
        aliases = _ALIAS.search(text) is not None
        while loader.check_node():
            node = loader.get_node()
            line = node.start_mark.line + 1 if node else 1
            document = loader.construct_document(node) if node else None
            if aliases and is_bomb(document, len(text)):
                problem = "its aliases repeat too much: write the values out, or give JSON"
                raise YamlError(f"{source}:{line}: {problem}")
            yield line, document
    except yaml.MarkedYAMLError as error:
        raise YamlError(_error_message(error, text, source)) from error
    except yaml.YAMLError as error:
        position = getattr(error, "position", None)
        line = 1 + text.encode()[:position].count(b"\n")
        reason = str(getattr(error, "reason", "")) or "it cannot be read"
        raise YamlError(f"{source}:{line}: this is not YAML text: {reason}") from error
    except RecursionError as error:
        raise YamlError(f"{source}: nested too deeply: give fewer levels") from error


def _error_message(error: yaml.MarkedYAMLError, text: str, source: str) -> str:
    """Write an error of PyYAML as `FILE:LINE: problem`."""
    mark = error.problem_mark or error.context_mark
    # The mark of a text that ends too early is at its very end, behind the last line with a character.
    line = min(mark.line + 1 if mark else 1, len(text.rstrip().splitlines()) or 1)
    problem = error.problem or error.context or "this cannot be read as YAML"
    if isinstance(error, ScannerError) and "\t" in "".join(text.split("\n", line)[line - 1 : line]):
        problem += " (a tab? YAML is indented with spaces)"
    return f"{source}:{line}: {problem}"


_START = re.compile(r"\s*[{\[]")
_SPACE = re.compile(r"[ \t\n\r]*")
_SURROGATE = re.compile(r"\\u[dD][89a-fA-F]")
# An escaped backslash and a whole pair are left alone; what the group catches is half of a pair.
_LONE_SURROGATE = re.compile(
    r"\\\\|\\u[dD][89abAB][0-9a-fA-F]{2}\\u[dD][c-fC-F][0-9a-fA-F]{2}|(\\u[dD][89a-fA-F][0-9a-fA-F]{2})"
)


class JsonError(Exception):
    """A text that is not JSON. `line` is the line of the problem, or None if that is not known."""

    def __init__(self, problem: str, line: int | None = None) -> None:
        super().__init__(problem)
        self.line = line


def looks_like_json(text: str) -> bool:
    """Return whether `text` may be JSON (it may also be YAML in flow style)."""
    return _START.match(text) is not None


def read_json(text: str) -> list[tuple[int, object]]:
    """Return the documents of a JSON text, each with the offset of its first character.

    One text may have several documents, one after the other, as `kubectl` takes them. This reads
    seventy times faster than the same text as YAML. Raises `JsonError` if the text is not JSON, repeats a key
    in one object, has NaN or Infinity, or is nested too deeply.
    """
    if _SURROGATE.search(text):
        text = _LONE_SURROGATE.sub(lambda match: r"\ufffd" if match.group(1) else match.group(), text)
    decoder = json.JSONDecoder(object_pairs_hook=_without_duplicates, parse_constant=_refuse_constant)
    documents = []
    offset = _skip_space(text, 0)
    while offset < len(text):
        value, end = _decode_json(decoder, text, offset)
        documents.append((offset, value))
        offset = _skip_space(text, end)
    return documents


def _decode_json(decoder: json.JSONDecoder, text: str, offset: int) -> tuple[object, int]:
    """Return the JSON value that starts at `offset`, and the offset of its end. Raises `JsonError`."""
    try:
        return decoder.raw_decode(text, offset)
    except json.JSONDecodeError as error:
        problem = f"{error.msg[:1].lower()}{error.msg[1:]} at column {error.colno}"
        raise JsonError(problem, error.lineno) from error
    except RecursionError as error:
        raise JsonError("nested too deeply") from error
    except ValueError as error:  # an integer of more digits than Python reads
        raise JsonError(str(error)) from error


def _skip_space(text: str, offset: int) -> int:
    match = _SPACE.match(text, offset)
    return match.end() if match else offset


def _without_duplicates(pairs: list[tuple[str, object]]) -> dict[str, object]:
    """Build the dict of a JSON object, or raise `JsonError` if a key occurs twice."""
    mapping = dict(pairs)
    if len(mapping) != len(pairs):
        seen: set[str] = set()
        for key, _ in pairs:
            if key in seen:
                raise JsonError(f"the key {key!r} occurs twice in one object: keep one of them")
            seen.add(key)
    return mapping


def _refuse_constant(name: str) -> NoReturn:
    raise JsonError(f"{name} is not a JSON number")


_TAG = "tag:yaml.org,2002:"
_MERGE = _TAG + "merge"
_LEFT_AS_TEXT = frozenset({_TAG + "timestamp", _TAG + "value"})
_NARROWED = {
    # PyYAML's own patterns, without the base-60 forms.
    _TAG + "int": re.compile(r"[-+]?(?:0b[01_]+|0[0-7_]+|0|[1-9][0-9_]*|0x[0-9a-fA-F_]+)$"),
    _TAG + "float": re.compile(
        r"(?:[-+]?[0-9][0-9_]*\.[0-9_]*(?:[eE][-+][0-9]+)?|\.[0-9][0-9_]*(?:[eE][-+][0-9]+)?"
        r"|[-+]?\.(?:inf|Inf|INF)|\.(?:nan|NaN|NAN))$"
    ),
}


class YamlLoader(BaseLoader):
    """PyYAML's safe loader, without its surprising conversions.

    A bare timestamp stays text (Kubernetes' times are strings), and so does `12:30`, which YAML 1.1 takes for
    a base-60 number and kubectl does not; `=` stays text. A duplicate key is refused, and so is a value that
    contains itself. Merge keys (`<<`) work, and cannot grow a mapping beyond its distinct keys.

    Raises `yaml.YAMLError` and `RecursionError`, nothing else.
    """

    yaml_implicit_resolvers = {  # noqa: RUF012 - PyYAML's own way to configure a loader
        first: [(tag, _NARROWED.get(tag, pattern)) for tag, pattern in resolvers if tag not in _LEFT_AS_TEXT]
        for first, resolvers in BaseLoader.yaml_implicit_resolvers.items()
    }

    def construct_document(self, node: yaml.Node) -> object:
        """Build a document depth first, so that a node met inside of itself is noticed."""
        try:
            return self.construct_object(node, deep=True)
        finally:
            self.constructed_objects: dict[Any, Any] = {}
            self.recursive_objects: dict[Any, Any] = {}
            self.deep_construct = False

    def construct_mapping(self, node: yaml.Node, deep: bool = False) -> dict[Hashable, Any]:
        """Build a mapping, and refuse it if two of its keys are equal."""
        mapping: dict[Hashable, Any] = super().construct_mapping(node, deep=deep)  # type: ignore[arg-type]
        if len(mapping) != len(node.value):
            self._refuse_duplicates(node)
        return mapping

    def flatten_mapping(self, node: yaml.MappingNode) -> None:
        """Resolve `<<`, as PyYAML does, but keep one entry for each key."""
        merges = any(key.tag == _MERGE for key, _ in node.value)
        if merges:
            self._refuse_duplicates(node)
        super().flatten_mapping(node)
        if merges:
            node.value = list({_identity(key): (key, value) for key, value in node.value}.values())

    def _refuse_duplicates(self, node: yaml.Node) -> None:
        first: dict[object, int] = {}
        for key_node, _ in node.value:
            if key_node.tag == _MERGE or not isinstance(key_node, yaml.ScalarNode):
                continue
            key = self.construct_object(key_node, deep=True)
            if key in first:
                problem = f"the key {key!r} occurs twice (first on line {first[key]}): keep one of them"
                raise ConstructorError(None, None, problem, key_node.start_mark)
            first[key] = key_node.start_mark.line + 1


def _identity(key: yaml.Node) -> object:
    """Return a value that tells two keys apart before they are built."""
    return (key.tag, key.value) if isinstance(key, yaml.ScalarNode) else id(key)


def _checked(construct: Callable[[Any, Any], object]) -> Callable[[Any, Any], object]:
    """Wrap `construct`, so that errors from Python's own types get a position in the text."""

    def construct_scalar(loader: YamlLoader, node: yaml.Node) -> object:
        try:
            return construct(loader, node)
        except (ValueError, LookupError, ArithmeticError) as error:
            kind = node.tag.removeprefix(_TAG)
            problem = f"{str(node.value)[:40]!r} is not valid as {kind}: put it in quotes if it is text"
            raise ConstructorError(None, None, problem, node.start_mark) from error

    return construct_scalar


YamlLoader.add_constructor(_TAG + "int", _checked(YamlLoader.construct_yaml_int))
YamlLoader.add_constructor(_TAG + "float", _checked(YamlLoader.construct_yaml_float))
YamlLoader.add_constructor(_TAG + "bool", _checked(YamlLoader.construct_yaml_bool))
# Merge keys are gone before values are built, so any other `<<` is text, which kubectl writes without quotes.
YamlLoader.add_constructor(_MERGE, YamlLoader.construct_scalar)  # type: ignore[type-var]
YamlLoader.add_constructor(_TAG + "timestamp", YamlLoader.construct_scalar)  # type: ignore[type-var]


# The limit on values in a document after expanding aliases. Without aliases a text has at most one value per
# character, and a dump of ten thousand Runs has about a million.
_LARGEST = 1_000_000
# Matches a `*` that could start an alias.
_ALIAS = re.compile(r"(?:^|[\s,\[{:-])\*[^\s,\[\]{}*]", re.MULTILINE)


def is_bomb(document: object, length: int) -> bool:
    """Return whether a document has far more values than a text of that length can write.

    The loader builds an anchored value once, however many aliases name it, so that a few lines of
    aliases of aliases are cheap to read. The code that walks through the value afterwards pays for each.
    """
    left = max(_LARGEST, length)
    todo = [document]  # iterative, because Python limits recursion
    while todo and left > 0:
        value = todo.pop()
        parts: Collection[object] = ()
        if isinstance(value, dict):
            parts = value.values()
        elif isinstance(value, list):
            parts = value
        left -= 1 + len(parts)
        todo.extend([part for part in parts if isinstance(part, dict | list)])
    return left <= 0
