"""Lets `help()` show the docstrings of attributes, which Python does not keep.

They stay below their attributes in the source, because editors look for them there.
"""

from __future__ import annotations

import ast
import inspect
from collections.abc import Iterable
from itertools import pairwise
from textwrap import indent

HEADING = "\n\nAttributes:\n"


def show_attributes_in_help(public: Iterable[object]) -> None:
    """Make the docstring of each class among `public` end with the docstrings of its attributes.

    A class with a metaclass, such as an enum or a mapping, is left alone, because `help()` would show no
    docstring for it at all. Its own docstring must say what an author needs.
    """
    for kind in public:
        if isinstance(kind, type) and type(kind) is type:
            kind.__doc__ = _Docstring(kind)  # type: ignore[assignment]


class _Docstring:
    """The `__doc__` of a class. It reads the source only when it is asked, so imports take no longer."""

    def __init__(self, kind: type) -> None:
        self._kind = kind
        self._class_doc = kind.__doc__ or ""

    def __get__(self, *_: object) -> str:
        try:
            texts = of_attributes(self._kind)
        except OSError:  # it was installed without its source
            return self._class_doc
        entries = [f"\n{name}\n{indent(text, '    ')}" for name, text in texts.items() if name[0] != "_"]
        if not entries:
            return self._class_doc
        return inspect.cleandoc(self._class_doc) + HEADING + "\n".join(entries)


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
