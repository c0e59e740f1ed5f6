"""Gives advice for a plugin that lacks a declaration."""

from __future__ import annotations

import inspect

from kruntimes_core.framework.plugin_registry import LoadedPlugin


def constructor_advice(loaded: LoadedPlugin) -> str:
    """Return advice if the constructor needs an argument but the class has no `Arguments`, or else ""."""
    if not inspect.isclass(loaded.value) or loaded.declaration.arguments is not None:
        return ""
    try:
        inspect.signature(loaded.value).bind()
    except TypeError:
        return "a constructor gets an argument only if a pydantic model named Arguments is inside its class"
    except ValueError:  # Python does not know the signature of a class that is written in C.
        pass
    return ""
