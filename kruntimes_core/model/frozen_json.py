"""The dicts and lists in which hooks get JSON. They are read-only and hashable, because calls share them.

They are real dicts and lists, so that code which was written for the result of `json.loads` works on them.
"""

from typing import Any, NoReturn, Self

from kruntimes_core.model.frozen import interned


def _refuse_change(self: object, *_: object, **__: object) -> NoReturn:
    kind = "dict" if isinstance(self, dict) else "list"
    raise TypeError(f"this {kind} is read-only, because other calls share it: change a copy, {kind}(value)")


class FrozenDict(dict[str, Any]):
    """A JSON object that cannot be changed. A copy of it is an ordinary dict."""

    __slots__ = ()
    __setitem__ = __delitem__ = __ior__ = clear = pop = popitem = setdefault = update = _refuse_change

    # `plugins check` learns which keys a hook looks up from the calls of the next three methods.

    def __getitem__(self, key: str) -> Any:
        return dict.__getitem__(self, key)

    def __contains__(self, key: object) -> bool:
        return dict.__contains__(self, key)

    def get(self, key: str, default: Any = None, /) -> Any:
        """Return the value of `key`, or `default`."""
        return dict.get(self, key, default)

    def __hash__(self) -> int:  # type: ignore[override]
        return hash(frozenset(self.items()))

    def __reduce__(self) -> tuple[type[Self], tuple[dict[str, Any]]]:
        return type(self), (dict(self),)

    def __copy__(self) -> dict[str, Any]:
        return dict(self)

    def __deepcopy__(self, memo: object) -> Any:
        return thawed(self)


class FrozenList(list[Any]):
    """A JSON array that cannot be changed. A copy of it is an ordinary list.

    It has the hash of the tuple with the same members, and equals that tuple too.
    """

    __slots__ = ()
    __setitem__ = __delitem__ = __iadd__ = __imul__ = _refuse_change
    append = clear = extend = insert = pop = remove = reverse = sort = _refuse_change

    def __hash__(self) -> int:  # type: ignore[override]
        return hash(tuple(self))

    def __eq__(self, other: object) -> bool:
        return list.__eq__(self, list(other) if isinstance(other, tuple) else other)

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __reduce__(self) -> tuple[type[Self], tuple[list[Any]]]:
        return type(self), (list(self),)

    def __copy__(self) -> list[Any]:
        return list(self)

    def __deepcopy__(self, memo: object) -> Any:
        return thawed(self)


def frozen(value: Any) -> Any:
    """Return a read-only copy of a value that `json.loads` could have returned."""
    if isinstance(value, dict):
        return FrozenDict({interned(key): frozen(member) for key, member in value.items()})
    if isinstance(value, list):
        return FrozenList(map(frozen, value))
    return interned(value) if isinstance(value, str) else value


def thawed(value: Any) -> Any:
    """Return a copy of a frozen value that consists of ordinary dicts and lists again."""
    if isinstance(value, dict):
        return {key: thawed(member) for key, member in value.items()}
    if isinstance(value, list):
        return [thawed(member) for member in value]
    return value
