"""The keys of the JSON documents, from the docstrings of the keys in their TypedDicts.

In a page, `<!-- generated: document MODULE:CLASS KEY... -->` begins the table of a class. MODULE is relative
to `kruntimes_core`. The keys inside each KEY get rows too, such as `runs.total`; these leave out inherited
keys. With `added-keys` instead of `document`, the table also leaves out the keys that CLASS inherits.
Neighbouring keys with the same docstring share a row.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import groupby
from operator import itemgetter
from pkgutil import resolve_name
from types import get_original_bases
from typing import get_args, get_origin, get_type_hints, is_typeddict

from reference.docstrings import of_attributes
from reference.markup import code, table

_ENTRY = {list: "[]", Sequence: "[]", dict: ".NAME", Mapping: ".NAME"}
"""How the path of a key shows that it leads through any entry of a list or mapping."""


def document(name: str, *opened: str) -> str:
    """Return a table of all keys of a TypedDict, and of the keys inside those in `opened`."""
    kind = resolve_name(f"kruntimes_core.{name}")
    return _table(_rows(kind, kind.__annotations__, opened))


def added_keys(name: str, *opened: str) -> str:
    """Return the table of `document` without the keys that the TypedDict inherits."""
    kind = resolve_name(f"kruntimes_core.{name}")
    return _table(_rows(kind, _own_keys(kind), opened))


def _table(rows: Iterable[tuple[str, str]]) -> str:
    shared = groupby(rows, key=itemgetter(1))
    return table(("key", "meaning"), ((code(key for key, _ in same), text) for text, same in shared))


def _rows(kind: type, keys: Collection[str], opened: Collection[str]) -> Iterator[tuple[str, str]]:
    texts = _texts(kind)
    if bare := [key for key in keys if key not in texts]:
        raise ValueError(f"{kind.__name__} has no docstring for {', '.join(bare)}: write one below each key")
    if unknown := {path.partition(".")[0] for path in opened}.difference(keys):
        raise ValueError(f"{kind.__name__} has no key {', '.join(sorted(unknown))}: correct the page")
    for key in keys:
        yield key, texts[key]
        if key in opened:
            ((entry, inner),) = _types_in(get_type_hints(kind)[key])
            below = [path.removeprefix(f"{key}.") for path in opened if path.startswith(f"{key}.")]
            yield from (
                (f"{key}{entry}.{path}", text) for path, text in _rows(inner, _own_keys(inner), below)
            )


def _types_in(annotation: object, path: str = "") -> Iterator[tuple[str, type]]:
    origin = get_origin(annotation) or annotation
    if is_typeddict(origin):
        yield path, origin
    else:
        for argument in get_args(annotation):
            yield from _types_in(argument, path + _ENTRY.get(origin, ""))


def _own_keys(kind: type) -> list[str]:
    inherited = {key for base in _bases(kind) for key in base.__annotations__}
    return [key for key in kind.__annotations__ if key not in inherited]


def _texts(kind: type) -> dict[str, str]:
    return {key: text for base in _bases(kind) for key, text in _texts(base).items()} | of_attributes(kind)


def _bases(kind: type) -> list[type]:
    return list(filter(is_typeddict, (get_origin(base) or base for base in get_original_bases(kind))))
