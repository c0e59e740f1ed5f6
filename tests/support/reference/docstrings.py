"""Reads docstrings in the style of this project: prose first, then entries that begin with a name."""

import ast
import inspect
import re
from collections.abc import Iterable
from itertools import pairwise


def parsed(thing: object, names: Iterable[str]) -> tuple[str, list[tuple[list[str], str]]]:
    """The prose of a docstring, and its entries for `names`, `Returns` and `Raises`.

    An entry begins at the start of a line or of a sentence, and ends at the next entry or empty line.
    """
    name = "|".join([*names, "Returns", "Raises"])
    start = re.compile(rf"(?:^|(?<=\. ))((?:{name})(?:, (?:{name}))*): ", re.MULTILINE)
    prose, entries = [], []
    for paragraph in inspect.cleandoc(thing.__doc__ or "").split("\n\n"):
        first, *rest = start.split(paragraph)
        prose.append(first.strip())
        entries += [(key.split(", "), text.strip()) for key, text in zip(rest[::2], rest[1::2], strict=True)]
    return "\n\n".join(filter(None, prose)), entries


def summary(thing: object) -> str:
    """The first sentence of a docstring."""
    return re.split(r"(?<=\.)\s", inspect.cleandoc(thing.__doc__ or ""), maxsplit=1)[0]


def of_attributes(kind: type) -> dict[str, str]:
    """The docstrings that follow assignments in a class or its `__init__`. Python does not keep them."""
    (definition,) = ast.parse(inspect.getsource(kind)).body
    constructors = [node.body for node in definition.body if getattr(node, "name", "") == "__init__"]
    found = {}
    for body in (definition.body, *constructors):
        for statement, following in pairwise(body):
            match statement, following:
                case (
                    ast.AnnAssign(target=target) | ast.Assign(targets=[target]),
                    ast.Expr(value=ast.Constant(value=str(text))),
                ):
                    found[ast.unparse(target).removeprefix("self.")] = inspect.cleandoc(text)
    return found
