"""Reads the YAML and JSON files that a user gives, up to a limit of size, and parses them into values.

Whatever a file is (a device without end, tabs, binary junk, a recursive alias, a truncated dump), the result
is a value or a one-line error that reports the file and the line, never a traceback. The error never quotes a
value, which may be a password.
"""

import json
import os
import re
from collections.abc import Callable, Hashable, Iterator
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

# Concatenated files may have a byte order mark before each document; kubectl skips it, as YAML 1.2 says.
# libyaml would make it part of the next key.
_LATER_MARK = re.compile(r"^\ufeff?(---[^\S\n]*(?:#[^\n]*)?\n)\ufeff|^\ufeff(?=---\s)", re.MULTILINE)

SETTINGS_BYTES = 16 << 20
"""The size limit of a configuration or kubeconfig. A ConfigMap has 1 MB, and 1,000 clusters take 4 MB."""
MANIFEST_BYTES = 2 << 30
"""The size limit of a file of manifests: 100,000 Runs of 20 kB, which is ten times their usual size."""
LARGEST_BY_HAND = 1 << 20
"""A larger text was written by a machine. To parse it again as YAML, only for a message, can take minutes."""
_CHUNK_BYTES = 1 << 20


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

    Raises `InputError` above `most` bytes, and as soon as a long stream turns out not to be text.
    """
    # A single `read(most + 1)` would allocate `most` bytes for any file, which fails under `ulimit -v`.
    chunks: list[bytes] = []
    left = most
    # Stop after a short read, or a user at a terminal would have to press Ctrl-D twice.
    while not chunks or len(chunks[-1]) == _CHUNK_BYTES:
        chunk = stream.read(_CHUNK_BYTES)
        if not chunks and len(chunk) == _CHUNK_BYTES and _has_null_character(chunk):
            raise InputError(f"{name} is not text, because it has null characters: name a text file")
        chunks.append(chunk)
        left -= len(chunk)
        if left < 0:
            raise _too_large(name, most)
    return b"".join(chunks)


def _has_null_character(beginning: bytes) -> bool:
    """Return whether a text begins with bytes that have the character U+0000, which no YAML or JSON has."""
    # Null bytes alone prove nothing, because UTF-16 and UTF-32 are full of them.
    return b"\0" in beginning and "\0" in beginning.decode(json.detect_encoding(beginning), "replace")


def _too_large(name: str, most: int) -> InputError:
    size = f"{most >> 30} GiB" if most >> 30 else f"{most >> 20} MiB"
    return InputError(f"{name} has more than {size}: name a smaller file")


def load_documents(text: str | bytes, source: str) -> Iterator[tuple[int, object]]:
    """Yield each document of a YAML or JSON text with the number of the line where it starts.

    An empty document is None, and an empty text has no document.

    text: a string, or bytes in UTF-8, UTF-16 or UTF-32.
    source: the name that errors use, such as a path.
    Raises: `YamlError` for a document that cannot be read. Earlier YAML documents have been yielded by then.
    """
    decoded = decode(text, source)
    if _OPENING_BRACKET.match(decoded):
        yield from _json_or_flow_documents(decoded, source)
    else:
        yield from _yaml_documents(decoded, source)


def decode(text: str | bytes, source: str) -> str:
    """Return the characters of a YAML or JSON text without byte order marks.

    Raises `YamlError`, whose message begins with `source`.
    """
    content = text.encode(errors="surrogatepass") if isinstance(text, str) else text
    try:
        whole = content.decode(json.detect_encoding(content))
    except UnicodeDecodeError as error:
        line = 1 + content.count(b"\n", 0, error.start)
        problem = "this is not UTF-8 text: give a YAML or JSON file, saved as UTF-8"
        raise YamlError(f"{source}:{line}: {problem}") from None
    return _LATER_MARK.sub(r"\1", whole) if "\ufeff" in whole else whole


def _json_or_flow_documents(text: str, source: str) -> list[tuple[int, object]]:
    """Return the documents of a text that begins with a bracket: JSON, or else YAML in flow style."""
    try:
        return _json_documents(text, source)
    except YamlError as json_error:
        if len(text) > LARGEST_BY_HAND or isinstance(json_error.__cause__, RecursionError):
            raise
        try:
            return list(_yaml_documents(text, source))
        except YamlError:
            # libyaml would blame the start of a second JSON document for a mistake in any later one.
            if isinstance(json_error.__cause__, json.JSONDecodeError) and _JSON_OPENING.match(text):
                raise json_error from None
            raise


def _yaml_documents(text: str, source: str) -> Iterator[tuple[int, object]]:
    """Yield each YAML document with its first line, and turn PyYAML's errors into `YamlError`."""
    try:
        loader = YamlLoader(text)
        aliases = _ALIAS.search(text) is not None
        values_left = _REPEATED_VALUES + len(text)
        while loader.check_node() and (node := loader.get_node()):
            line = node.start_mark.line + 1
            if aliases:
                values_left -= _expanded_size(node, {})
            if values_left < 0:
                problem = "its aliases repeat too much: write the values out, or give JSON"
                raise YamlError(f"{source}:{line}: {problem}")
            yield line, loader.construct_document(node)
    except yaml.MarkedYAMLError as error:
        # Not "from error", whose traceback could show a value.
        raise YamlError(_error_message(error, text, source)) from None
    except yaml.YAMLError as error:
        position = getattr(error, "position", None)
        line = 1 + text.encode()[:position].count(b"\n")
        reason = str(getattr(error, "reason", "")) or "it cannot be read"
        raise YamlError(f"{source}:{line}: this is not YAML text: {reason}") from error
    except RecursionError as error:
        raise YamlError(f"{source}: nested too deeply: give fewer levels") from error


# How PyYAML reports a text without quotes that begins with one of ! & * % @ ` | >. Some of its messages
# quote that text.
_SYMBOL_PROBLEMS = ("could not determine a constructor", "found undefined", "second occurrence")
_SYMBOL_CONTEXTS = (
    "while scanning a tag",
    "while parsing a tag",
    "while scanning an anchor",
    "while scanning an alias",
    "while scanning a block scalar",
    "while scanning for the next token",
)


def _error_message(error: yaml.MarkedYAMLError, text: str, source: str) -> str:
    """Write an error of PyYAML as `FILE:LINE: problem`."""
    mark = error.problem_mark or error.context_mark
    # The mark of a text that ends too early is at its very end, behind the last line with a character.
    line = min(mark.line + 1 if mark else 1, len(text.rstrip().splitlines()) or 1)
    problem = error.problem or error.context or "this cannot be read as YAML"
    if isinstance(error, ScannerError) and "\t" in "".join(text.split("\n", line)[line - 1 : line]):
        problem += " (a tab? YAML is indented with spaces)"
    elif problem.startswith(_SYMBOL_PROBLEMS) or error.context in _SYMBOL_CONTEXTS:
        problem = "YAML takes a character here for a symbol: if it begins a value, put the value in quotes"
    return f"{source}:{line}: {problem}"


_OPENING_BRACKET = re.compile(r"\s*[{\[]")
_JSON_OPENING = re.compile(r'\s*[{\[]\s*["{\[]')
_SPACE = re.compile(r"[ \t\n\r]*")
_SURROGATE = re.compile(r"\\u[dD][89a-fA-F]")
# An escaped backslash and a whole pair are left alone; what the group catches is half of a pair.
_LONE_SURROGATE = re.compile(
    r"\\\\|\\u[dD][89abAB][0-9a-fA-F]{2}\\u[dD][c-fC-F][0-9a-fA-F]{2}|(\\u[dD][89a-fA-F][0-9a-fA-F]{2})"
)


def _json_documents(text: str, source: str) -> list[tuple[int, object]]:
    """Return the documents of a JSON text, each with its first line.

    One text may have several documents, one after the other, as `kubectl` takes them. This reads
    seventy times faster than the same text as YAML. Raises `YamlError` if the text is not JSON, repeats a key
    in one object, has NaN or Infinity, or is nested too deeply.
    """
    if _SURROGATE.search(text):
        text = _LONE_SURROGATE.sub(lambda match: r"\ufffd" if match.group(1) else match.group(), text)
    decoder = json.JSONDecoder(object_pairs_hook=_without_duplicates, parse_constant=_refuse_constant)
    documents = []
    line = 1
    previous_start = 0
    end = 0
    try:
        while (start := _skip_space(text, end)) < len(text):
            line += text.count("\n", previous_start, start)
            value, end = decoder.raw_decode(text, start)
            documents.append((line, value))
            previous_start = start
    except json.JSONDecodeError as error:
        problem = f"{error.msg[:1].lower()}{error.msg[1:]} at column {error.colno}"
        raise YamlError(f"{source}:{error.lineno}: this is not valid JSON: {problem}") from error
    except RecursionError as error:
        raise YamlError(f"{source}: this is not valid JSON: nested too deeply") from error
    except ValueError as error:  # from our two hooks, or an integer of more digits than Python reads
        raise YamlError(f"{source}: this is not valid JSON: {error}") from error
    return documents


def _skip_space(text: str, offset: int) -> int:
    match = _SPACE.match(text, offset)
    return match.end() if match else offset


def _without_duplicates(pairs: list[tuple[str, object]]) -> dict[str, object]:
    """Build the dict of a JSON object, or raise `ValueError` if a key occurs twice."""
    mapping = dict(pairs)
    if len(mapping) != len(pairs):
        seen: set[str] = set()
        for key, _ in pairs:
            if key in seen:
                raise ValueError(f"the key {key!r} occurs twice in one object: keep one of them")
            seen.add(key)
    return mapping


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not a JSON number")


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
    contains itself. Merge keys (`<<`) work.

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
        except (ValueError, LookupError, ArithmeticError, ConstructorError) as error:
            kind = node.tag.removeprefix(_TAG)
            problem = f"a value is not valid as {kind}: put it in quotes if it is text"
            raise ConstructorError(None, None, problem, node.start_mark) from error

    return construct_scalar


YamlLoader.add_constructor(_TAG + "int", _checked(YamlLoader.construct_yaml_int))
YamlLoader.add_constructor(_TAG + "float", _checked(YamlLoader.construct_yaml_float))
YamlLoader.add_constructor(_TAG + "bool", _checked(YamlLoader.construct_yaml_bool))
YamlLoader.add_constructor(_TAG + "binary", _checked(YamlLoader.construct_yaml_binary))
# Merge keys are gone before values are built, so any other `<<` is text, which kubectl writes without quotes.
YamlLoader.add_constructor(_MERGE, YamlLoader.construct_scalar)  # type: ignore[type-var]
YamlLoader.add_constructor(_TAG + "timestamp", YamlLoader.construct_scalar)  # type: ignore[type-var]


# How many values the aliases of a text may add. Without aliases a text has at most one value per character,
# and a dump of ten thousand Runs has about a million.
_REPEATED_VALUES = 1_000_000
# Matches a `*` that could start an alias.
_ALIAS = re.compile(r"(?:^|[\s,\[{:-])\*[^\s,\[\]{}*]", re.MULTILINE)


def _expanded_size(node: yaml.Node, sizes: dict[yaml.Node, int]) -> int:
    """Return how many values a node would have if its aliases were written out.

    A few lines of aliases can stand for billions of values. The loader copies those that `<<` merges, and the
    code that walks through a document pays for all others. So they are counted before anything is built.

    sizes: the results so far, so that each node is counted only once.
    """
    if isinstance(node, yaml.ScalarNode):
        return 1
    if node not in sizes:
        sizes[node] = 0  # for a value that contains itself, which the loader then refuses
        parts = node.value
        if isinstance(node, yaml.MappingNode):
            parts = [value for _, value in node.value]
            parts += [key for key, _ in node.value if not isinstance(key, yaml.ScalarNode)]
        sizes[node] = 1 + sum(_expanded_size(part, sizes) for part in parts)
    return sizes[node]
