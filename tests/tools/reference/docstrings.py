"""Reads docstrings in the style of this project: prose first, then entries that begin with a name."""

import inspect
import re
from collections.abc import Iterable

from kruntimes_core.model.attribute_docs import HEADING


def written(thing: object) -> str:
    """A docstring as it is in the source, without the attributes that are added for `help()`."""
    return inspect.cleandoc(thing.__doc__ or "").partition(HEADING)[0]


def parsed(thing: object, names: Iterable[str]) -> tuple[str, list[tuple[list[str], str]]]:
    """The prose of a docstring, and its entries for `names`, `Returns` and `Raises`.

    An entry begins at the start of a line or of a sentence, and ends at the next entry or empty line. Its
    further lines may be indented.
    """
    name = "|".join([*names, "Returns", "Raises"])
    start = re.compile(rf"(?:^|(?<=\. ))((?:{name})(?:, (?:{name}))*): ", re.MULTILINE)
    prose, entries = [], []
    for paragraph in written(thing).split("\n\n"):
        first, *rest = start.split(paragraph)
        prose.append(first.strip())
        for key, text in zip(rest[::2], rest[1::2], strict=True):
            unindented = re.sub(r"\n +", "\n", text.strip())
            entries.append((key.split(", "), unindented))
    return "\n\n".join(filter(None, prose)), entries


def summary(thing: object) -> str:
    """The first sentence of a docstring."""
    return re.split(r"(?<=\.)\s", written(thing), maxsplit=1)[0]
