"""Finds the lines of fields in a YAML or JSON text, in one pass, for error messages.

The caller builds a tree of `Wanted` fields. The search walks through the text and fills in their lines.
A field below an alias gets the line of the alias, because only that use of the value may be wrong.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field

import yaml

from kruntimes_core.model.yaml_files import (
    JsonError,
    YamlError,
    YamlLoader,
    decode,
    looks_like_json,
    read_json,
)

# A key of a mapping, or a position in a list.
Step = str | int


@dataclass(slots=True)
class Wanted:
    """A field on the path to a wanted field. The search fills in `line`, counting from 1."""

    line: int | None = None
    below: dict[str, Wanted] = field(default_factory=dict)

    def trail(self, path: Iterable[Step]) -> list[Wanted]:
        """Return the fields from this one to the one at `path`, and add those that the tree lacks."""
        trail = [self]
        for step in path:
            trail.append(trail[-1].below.setdefault(str(step), Wanted()))
        return trail


def locate(text: str | bytes, path: Iterable[Step]) -> int | None:
    """Return the line of the field at `path` in the first document, or of its nearest parent that exists.

    Return None if the text has no document or cannot be decoded.

    path: keys and list positions, as in `("plugins", "enabled", 0, "weight")`.
    """
    document = Wanted()
    trail = document.trail(path)
    try:
        find_lines(decode(text, ""), {0: document})
    except YamlError:
        return None
    return nearest_line(trail)


def nearest_line(trail: list[Wanted]) -> int | None:
    """Return the line of the last field of a trail that was found."""
    return next((wanted.line for wanted in reversed(trail) if wanted.line), None)


def find_lines(text: str, documents: Mapping[int, Wanted]) -> None:
    """Fill in the lines of the wanted fields. `documents` maps the index of a document to its tree."""
    try:
        starts = [offset for offset, _ in read_json(text)] if looks_like_json(text) else []
    except JsonError:
        starts = []
    if starts:
        for number in documents:
            _find_in_json(text, starts[number], documents[number])
    else:
        _find_in_yaml(text, documents)


_SPACE = re.compile(r"[ \t\r\n]*")


def _find_in_json(text: str, offset: int, wanted: Wanted) -> None:
    """Fill in the lines of the wanted fields in the value that starts at `offset` of a valid JSON text."""
    if wanted.line is None:
        wanted.line = text.count("\n", 0, offset) + 1
    if not wanted.below:
        return
    for step, start, value in _members(text, offset):
        field = wanted.below.get(step)
        if field:
            field.line = text.count("\n", 0, start) + 1
            _find_in_json(text, value, field)


def _members(text: str, offset: int) -> Iterator[tuple[str, int, int]]:
    """Yield the key or index, the offset, and the value's offset of each member of an object or array."""
    opening = text[offset]
    if opening not in "{[":
        return
    decoder = json.JSONDecoder()
    count = 0
    position = _skip_space(text, offset + 1)
    while text[position] not in "}]":
        start = position
        step = str(count)
        if opening == "{":
            step, position = decoder.raw_decode(text, position)
            position = _skip_space(text, _skip_space(text, position) + 1)
        yield step, start, position
        _, position = decoder.raw_decode(text, position)
        position = _skip_space(text, position)
        if text[position] == ",":
            position = _skip_space(text, position + 1)
        count += 1


def _skip_space(text: str, offset: int) -> int:
    match = _SPACE.match(text, offset)
    return match.end() if match else offset


def _find_in_yaml(text: str, documents: Mapping[int, Wanted]) -> None:
    """Fill in the lines of the wanted fields in a YAML text. At an error, stop and keep the lines so far."""
    number = -1
    events = yaml.parse(text, YamlLoader)
    try:
        for event in events:
            if isinstance(event, yaml.DocumentStartEvent):
                number += 1
                _find_in_node(next(events), events, documents.get(number))
            elif isinstance(event, yaml.DocumentEndEvent) and number >= max(documents):
                return
    except (yaml.YAMLError, RecursionError):
        return


def _find_in_node(event: yaml.Event, events: Iterator[yaml.Event], wanted: Wanted | None) -> None:
    """Consume the node that begins with `event`, and fill in the lines of the wanted fields in it.

    wanted: the field that this node stands for, or None to skip the node.
    """
    if wanted and wanted.line is None and event.start_mark:
        wanted.line = event.start_mark.line + 1
    if not isinstance(event, yaml.CollectionStartEvent):
        return
    for number, member in enumerate(iter(events.__next__, None)):
        if isinstance(member, yaml.CollectionEndEvent):
            return
        step = str(number)
        if isinstance(event, yaml.MappingStartEvent):
            step = member.value if isinstance(member, yaml.ScalarEvent) else ""
        below = wanted.below.get(step) if wanted else None
        _find_in_node(member, events, below)
        if isinstance(event, yaml.MappingStartEvent):
            # This reads the value. The field keeps the line of its key, which the call above has set.
            _find_in_node(next(events), events, below)
