"""Reads docstrings in the style of this project: prose first, then entries that begin with a name."""

import ast
import inspect
import re
from collections.abc import Iterable
from itertools import pairwise


def written(thing: object) -> str:
    """A docstring as it is in the source. It is never an inherited one."""
    return inspect.cleandoc(thing.__doc__ or "")


def of_attributes(kind: type) -> dict[str, str]:
    """Return the docstrings that follow assignments in a class or its `__init__`, by attribute."""
    module = ast.parse(inspect.getsource(kind))
    (definition,) = (node for node in module.body if isinstance(node, ast.ClassDef))
    constructors = [
        node for node in definition.body if isinstance(node, ast.FunctionDef) and node.name == "__init__"
    ]
    found = {}
    for body in (definition.body, *(constructor.body for constructor in constructors)):
        for statement, following in pairwise(body):
            match statement, following:
                case (
                    ast.AnnAssign(target=target) | ast.Assign(targets=[target]),
                    ast.Expr(value=ast.Constant(value=str(text))),
                ):
                    found[ast.unparse(target).removeprefix("self.")] = inspect.cleandoc(text)
    return found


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
