"""Keeps names from earlier releases working for Python code, with a deprecation warning.

The scheduler uses none of it. Former names of metrics and checks are in
`cluster.observability.former_names`.
"""

# The reference recognizes a deprecated name by the first word of its docstring.
# ruff: noqa: D401

from __future__ import annotations

import warnings
from collections.abc import Callable, Iterator, Mapping
from typing import Any, TypeVar

_Class = TypeVar("_Class", bound=type)
_SETS = (set, frozenset)
_SET_METHODS = (
    *("copy", "difference", "intersection", "isdisjoint", "issubset", "issuperset", "symmetric_difference"),
    *("union", "__iter__", "__contains__", "__le__", "__lt__", "__ge__", "__gt__"),
    *(f"__{side}{operator}__" for operator in ("and", "or", "sub", "xor") for side in ("", "r")),
)


def warn(former: str, now: str) -> None:
    """Warn that `former` is deprecated in favour of `now`, at the line that used the deprecated name."""
    warnings.warn(f"{former} is deprecated: use {now}", DeprecationWarning, stacklevel=3)


def renamed(former: str, now: str) -> Any:
    """Return a property that warns that `former` is deprecated, and reads the attribute `now`."""

    def read(self: object) -> Any:
        warn(f"{type(self).__name__}.{former}", now)
        return getattr(self, now)

    return property(read, doc=f"Deprecated: use `{now}`.")


def differing(self: Mapping[Any, int], other: Mapping[Any, int]) -> list[Any]:
    """Deprecated. Return the label sets that only one of two `Targets` has."""
    warn("Targets.differing", "a.keys() ^ b.keys()")
    return [*_only_in(other, self), *_only_in(self, other)]


def _only_in(targets: Mapping[Any, int], other: Mapping[Any, int]) -> Iterator[Any]:
    return (labels for labels in targets if labels not in other)


def set_of_requirements(selector: _Class) -> _Class:
    """Let a `LabelSelector`, which is stored as `bytes`, act as the frozenset that it once was."""

    def delegated(name: str) -> Callable[..., Any]:
        def method(self: Any, *others: Any) -> Any:
            """Deprecated: use `requirements`."""
            warn("a LabelSelector as a set", "its requirements")
            sets = (other.requirements if isinstance(other, selector) else other for other in others)  # type: ignore[attr-defined]
            return getattr(self.requirements, name)(*sets)

        return method

    def equals(self: Any, other: object) -> Any:
        if not isinstance(other, _SETS):
            return bytes.__eq__(self, other)
        warn("a LabelSelector as a set", "its requirements")
        return self.requirements == other

    methods = {name: delegated(name) for name in _SET_METHODS}
    methods |= {"__eq__": equals, "__ne__": object.__ne__, "__bool__": lambda self: bytes.__len__(self) > 0}
    # `len` gives no warning, because pytest takes the length of any `bytes` among a test's parameters.
    methods["__len__"] = lambda self: len(self.requirements)
    for name, method in methods.items():
        setattr(selector, name, method)
    return selector
