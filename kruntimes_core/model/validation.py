"""Checks the arguments of the constructors of public values, so that a plugin's author sees a wrong type.

A value of the wrong type would not raise later: it would match nothing and silently change decisions.
"""

from collections.abc import Iterable, Mapping
from datetime import datetime
from enum import StrEnum
from fractions import Fraction
from operator import index
from typing import Any, NoReturn

from kruntimes_core.model.messages import quoted

MAX_WEIGHT = 100
"""The largest weight of a preferred term."""


def refuse(what: str, value: object, wanted: str) -> NoReturn:
    """Raise a `TypeError` for a wrong argument.

    what: the name of the argument, such as `Run.name`.
    wanted: what to give instead.
    """
    raise TypeError(f"{what} is {quoted(value)}: give {wanted}")


def check_text(what: str, value: object) -> None:
    """Raise `TypeError` unless the value is a string."""
    if not isinstance(value, str):
        refuse(what, value, "a text")


def check_optional_text(what: str, value: object) -> None:
    """Raise `TypeError` unless the value is a string or None."""
    if value is not None:
        check_text(what, value)


def check_texts(what: str, items: Mapping[Any, Any]) -> None:
    """Raise `TypeError` if a key or a value is not a string."""
    for key, value in items.items():
        check_text(f"a key of {what}", key)
        check_text(f"{what}[{quoted(key)}]", value)


def check_instance(what: str, value: object, kind: type) -> None:
    """Raise `TypeError` unless the value is an instance of `kind`."""
    if not isinstance(value, kind):
        refuse(what, value, f"a {kind.__name__}")


def check_time(what: str, value: object) -> None:
    """Raise `TypeError` if the value is not a time, and `ValueError` for a time without a zone."""
    if not isinstance(value, datetime):
        refuse(what, value, "a datetime with a time zone")
    if value.tzinfo is None:
        raise ValueError(f"{what} is {value.isoformat()} without a time zone: give it one, as in UTC")


def whole(
    what: str,
    value: object,
    least: int | None = None,
    most: int | None = None,
    wanted: str = "a whole number",
) -> int:
    """Convert any integer (such as an `IntEnum` or a numpy integer) to an `int`.

    Anything with `__index__` counts as an integer, except booleans. Raises `TypeError` for anything else
    (floats, `Decimal`, `Fraction` and strings too), and `ValueError` below `least` or above `most`.
    """
    if isinstance(value, bool):
        refuse(what, value, wanted)
    try:
        number = index(value)  # type: ignore[arg-type]
    except TypeError:
        refuse(what, value, wanted)
    if (least is not None and number < least) or (most is not None and number > most):
        bounds = f"at least {least}" if most is None else f"from {least} to {most}"
        raise ValueError(f"{what} is {quoted(number)}: give {wanted}, {bounds}")
    return number


def amounts(what: str, items: Mapping[Any, Any], *, least: int = 1, exact: bool = False) -> dict[str, Any]:
    """Check and return amounts by resource name. Raises `TypeError` and `ValueError`.

    least: the smallest integer that is allowed.
    exact: whether a positive `Fraction` is allowed too. If it is whole, it becomes an int.
    """
    checked: dict[str, Any] = {}
    for resource, amount in items.items():
        check_text(f"a resource of {what}", resource)
        checked[resource] = _amount(f"{what}[{quoted(resource)}]", amount, least, exact)
    return checked


def _amount(what: str, amount: object, least: int, exact: bool) -> int | Fraction:
    if not exact:
        return whole(what, amount, least)
    if not isinstance(amount, Fraction):
        return whole(what, amount, least, wanted="a whole number or a Fraction")
    if amount <= 0:
        raise ValueError(f"{what} is {amount}: give a positive amount")
    return amount.numerator if amount.denominator == 1 else amount


def mapping(what: str, value: object) -> Mapping[Any, Any]:
    """Return a mapping as it is, or an empty one for None. Raises `TypeError` for anything else."""
    if value is None:
        return {}
    if type(value) is not dict and not isinstance(value, Mapping):  # the first check is much faster
        refuse(what, value, "a mapping")
    return value


def member[E: StrEnum](what: str, value: object, kind: type[E]) -> E:
    """Return the enum member that is given as itself or as its string. Raises `ValueError` or `TypeError`."""
    if isinstance(value, kind):
        return value
    check_text(what, value)
    try:
        return kind(str(value))
    except ValueError:
        known = ", ".join(choice.value for choice in kind)
        raise ValueError(f"{what} is {quoted(value)}: give one of {known}") from None


def members_of[T](what: str, values: object, kind: type[T]) -> Iterable[T]:
    """Return the values if all are instances of `kind`. Raises `TypeError`, also for a string or mapping."""
    if isinstance(values, str | bytes | Mapping) or not isinstance(values, Iterable):
        refuse(what, values, f"a list or a set of {kind.__name__}")
    listed = tuple(values)
    for value in listed:
        check_instance(f"a member of {what}", value, kind)
    return listed
