"""Finds the lines of fields in a YAML or JSON text, for error messages."""

from collections.abc import Iterable
from contextlib import suppress

import yaml

from kruntimes_core.model.yaml_files import LARGEST_BY_HAND, YamlError, YamlLoader, decode

# A key of a mapping, or a position in a list.
Step = str | int


def locate(text: str | bytes, path: Iterable[Step]) -> int | None:
    """Return `line_of` a field in the first document, or None if `document_nodes` finds no document."""
    nodes = document_nodes(text)
    return line_of(nodes[0], path) if nodes else None


def document_nodes(text: str | bytes) -> list[yaml.Node]:
    """Return the node of each document, up to the first that is not YAML. A large text gives none."""
    nodes: list[yaml.Node] = []
    if len(text) <= LARGEST_BY_HAND:
        with suppress(YamlError, yaml.YAMLError, RecursionError):
            for node in yaml.compose_all(decode(text, ""), YamlLoader):
                nodes.append(node)  # one by one, to keep the documents before an error
    return nodes


def line_of(node: yaml.Node, path: Iterable[Step]) -> int:
    """Return the line of the field at `path` below `node`, or of its nearest parent that exists.

    path: keys and list positions, as in `("plugins", "enabled", 0, "weight")`.
    """
    line: int = node.start_mark.line
    for step in path:
        member = _member(node, step)
        if member is None:
            break
        start, node = member
        # An alias leads back to an earlier line. Stay at the alias, because only that use may be wrong.
        line = max(line, start.start_mark.line)
    return line + 1


def _member(node: yaml.Node, step: Step) -> tuple[yaml.Node, yaml.Node] | None:
    """Return the key and the value at `step`, or None if there are none. An item of a list is both."""
    if isinstance(node, yaml.MappingNode):
        return next(((key, value) for key, value in node.value if key.value == str(step)), None)
    if isinstance(node, yaml.SequenceNode) and isinstance(step, int) and step < len(node.value):
        return node.value[step], node.value[step]
    return None
