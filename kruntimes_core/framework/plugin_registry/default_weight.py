"""Reads `default_weight`, the weight that a scorer has unless the configuration gives it another.

A plugin that also accepts a host API from before this attribute may use the name for something of its own. It
must load and decide as it did then. So its value counts only if it is a valid weight, and if none of the
plugin's own functions mentions the name.
"""

from __future__ import annotations

import inspect
from collections.abc import Iterator
from types import CodeType, FunctionType

from kruntimes_core.framework.host_api import DEFAULT_WEIGHT
from kruntimes_core.framework.plugin_registry.errors import InvalidPlugin, Omission
from kruntimes_core.framework.profile import MAX_PLUGIN_WEIGHT
from kruntimes_core.framework.runtime.plugin_calls import safe_repr

_ADVICE = f"make it a whole number from 1 to {MAX_PLUGIN_WEIGHT:,}"


def default_weight(scorer: object, *, may_be_older: bool) -> int:
    """Return the weight that a class, module or object declares, or 1.

    Raises `InvalidPlugin` for an invalid value, unless the plugin may be older than the attribute.
    """
    value = inspect.getattr_static(scorer, DEFAULT_WEIGHT, 1)
    if not is_weight(value):
        if may_be_older:
            return 1
        raise InvalidPlugin(f"{_describe(value)}: {_ADVICE}")
    if value != 1 and may_be_older and _uses_name_itself(scorer):
        return 1
    return int(value)


def ignored_weight(scorer: object) -> Iterator[Omission]:
    """Yield a warning if a scorer has loaded with an invalid `default_weight` that it does not use itself."""
    value = inspect.getattr_static(scorer, DEFAULT_WEIGHT, 1)
    if not is_weight(value) and not _uses_name_itself(scorer):
        yield Omission(f"{_describe(value)}, so the scheduler ignores it", _ADVICE)


def is_weight(value: object) -> bool:
    """Return whether a configuration could give this value as a weight."""
    return type(value) is int and 1 <= value <= MAX_PLUGIN_WEIGHT


def _describe(value: object) -> str:
    return f"{DEFAULT_WEIGHT} is {safe_repr(value)[:60]}"


def _uses_name_itself(scorer: object) -> bool:
    """Return whether a function of the module, or a method of the class or of its bases, has the name."""
    if inspect.ismodule(scorer):
        owners: tuple[object, ...] = (scorer,)
    else:
        owners = inspect.getmro(scorer if inspect.isclass(scorer) else type(scorer))
    members = [member for owner in owners for member in vars(owner).values()]
    return any(_mentions_name(code) for member in members for code in _code_of(member))


def _code_of(member: object) -> Iterator[CodeType]:
    """Yield the code of a function, method or property, and that of the function which it decorates."""
    # A module's members may be lazy objects of any library, and even `isinstance` would run their code.
    if type(member) is FunctionType:
        yield member.__code__
    if type(member) is property:
        yield from _code_of(member.fget)
    elif type(member) in (staticmethod, classmethod):
        yield from _code_of(getattr(member, "__func__", None))
    else:
        wrapped = inspect.getattr_static(member, "__wrapped__", None)
        if type(wrapped) is FunctionType:
            yield from _code_of(wrapped)


def _mentions_name(code: CodeType) -> bool:
    inner = [constant for constant in code.co_consts if isinstance(constant, CodeType)]
    return DEFAULT_WEIGHT in code.co_names or any(map(_mentions_name, inner))
