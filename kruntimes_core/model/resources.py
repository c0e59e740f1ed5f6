"""Amounts by resource, which refuse the lookup of a name that no Pod can advertise.

A rule that looks up `nvidia.com/gpu` would always find nothing, and so limit nothing. But a Run may request
that name, and then waits. A loop over its request looks the name up in a Pod, which must not be an error. So
such a name has a type of its own once it is the key of a mapping, and only a name from elsewhere is refused.
"""

from collections.abc import Mapping
from functools import lru_cache
from typing import Any, overload

from kruntimes_core.model.fields import is_qualified_name
from kruntimes_core.model.frozen import FrozenMap, RefusedLookupError
from kruntimes_core.model.messages import quoted
from kruntimes_core.model.metadata import CAPACITY_PREFIX


def can_be_advertised(resource: str) -> bool:
    """Return whether a Pod can advertise a resource with this name, as it can `gpu` but not `nvidia.com/gpu`.

    Use it to refuse a name in a plugin's arguments.
    """
    # The name ends the key of an annotation. The platform's controller does not check that it can, and fails
    # to update the Runtime's Deployment instead.
    return is_qualified_name(CAPACITY_PREFIX + resource)


class ImpossibleName(str):
    """A name that no Pod can advertise, as the key of a `ResourceMap`. Looking it up is no error."""

    __slots__ = ()


def marked_name(name: str) -> str:
    """Return the name in a form that any `ResourceMap` looks up without an error."""
    return name if can_be_advertised(name) else ImpossibleName(name)


def marked(amounts: Mapping[str, Any]) -> dict[str, Any]:
    """Return the amounts with an `ImpossibleName` for each name that no Pod can advertise."""
    return {marked_name(name): amount for name, amount in amounts.items()}


@lru_cache(maxsize=256)  # a filter looks up the same absent name for each Pod
def _check_name(name: object) -> None:
    if isinstance(name, str) and not can_be_advertised(name):
        raise RefusedLookupError(
            f"no Pod can advertise the resource {quoted(name)}, so no placed Run uses it: write the name that"
            " the Runtime's spec.capacity has, such as 'gpu' for 'nvidia.com/gpu'"
        )


class ResourceMap[V](FrozenMap[str, V]):
    """Amounts by resource. Its keys must be `marked`, as those of any sum of requests are."""

    __slots__ = ()

    def __getitem__(self, key: str) -> V:
        if key not in self._items and type(key) is not ImpossibleName:
            _check_name(key)
        return self._items[key]

    def __contains__(self, key: object) -> bool:
        if key in self._items:
            return True
        if type(key) is not ImpossibleName:
            _check_name(key)
        return False

    @overload
    def get(self, key: str, /) -> V | None: ...
    @overload
    def get[T](self, key: str, default: V | T, /) -> V | T: ...
    def get(self, key: str, default: object = None, /) -> object:
        """Return the amount, or `default`. Raises `LookupError` for a name that no Pod can advertise."""
        if key in self._items:
            return self._items[key]
        if type(key) is not ImpossibleName:
            _check_name(key)
        return default
