"""Finds the module that defines a plugin, also if a test has loaded its file by the path.

After `runpy.run_path` or `spec_from_file_location`, `sys.modules` may lack the module or have another one of
that name. But the functions of the file still have its globals.
"""

from __future__ import annotations

import inspect
import os
import sys
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from functools import partial, partialmethod
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Any

from kruntimes_core.framework.plugin_registry.sources import module_of


def defining_module(definition: object) -> ModuleType | None:
    """Return a copy of the module of a class, module or object, with the file and package of an import.

    Returns None for a class that was loaded by its path and has no function from that file.
    """
    attributes = _globals_of(definition)
    if attributes is None:
        return None
    module = ModuleType("")
    vars(module).update(attributes)
    if attributes.get("__file__") and not attributes.get("__package__"):
        module.__file__ = os.path.abspath(attributes["__file__"])
        module.__package__ = _imported_package_around(Path(module.__file__))
    return module


def _globals_of(definition: object) -> dict[str, Any] | None:
    kind = definition if inspect.isclass(definition) else type(definition)
    imported = getattr(module_of(definition), "__dict__", None)
    if imported is None or imported.get(kind.__name__) is not kind:
        for function in _functions_of(kind):
            found = function.__globals__
            if found is not imported and found.get("__name__") == kind.__module__:
                return found
    return imported


def _functions_of(kind: type) -> Iterator[FunctionType]:
    """Yield the functions of a class and then of its bases, with those that decorators have wrapped."""
    seen = set()
    for base in inspect.getmro(kind):
        unvisited = deque(vars(base).values())
        while unvisited:
            value = unvisited.popleft()
            if id(value) not in seen:
                seen.add(id(value))
                unvisited.extend(_wrapped_by(value))
                if type(value) is FunctionType:
                    yield value


def _wrapped_by(value: Any) -> Iterator[object]:
    """Yield what a value may wrap, if it is the result of a decorator. No code of the plugin runs."""
    if type(value) in (staticmethod, classmethod):
        yield value.__func__
    elif type(value) in (partial, partialmethod):
        yield value.func
    elif type(value) is property:
        yield value.fget
    elif callable(value):
        with suppress(AttributeError):
            yield from object.__getattribute__(value, "__dict__").values()
    if type(value) is FunctionType:
        for cell in value.__closure__ or ():
            with suppress(ValueError):  # The variable has no value yet.
                yield cell.cell_contents


def _imported_package_around(file: Path) -> str:
    """Return the name of the imported top-level package that has this file, or an empty string."""
    for folder in file.parents:
        if not folder.name.isidentifier():
            break
        if str(folder) in map(os.path.abspath, getattr(sys.modules.get(folder.name), "__path__", ())):
            return folder.name
    return ""
