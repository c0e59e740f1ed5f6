"""Finds attributes that the scheduler ignores, although they were probably meant as declarations."""

from __future__ import annotations

import ast
import inspect
from collections.abc import Iterator, Mapping
from difflib import get_close_matches

from kruntimes_core.framework.plugin_registry import LoadedPlugin
from kruntimes_core.framework.profile import ActivePlugin
from kruntimes_core.testing.conformance.own_code import OwnCode
from kruntimes_core.testing.conformance.report import Check
from kruntimes_core.testing.conformance.trial import Trial

_DECLARATIONS: dict[str, type | tuple[type, ...]] = {
    "Arguments": type,
    "applies_to": Mapping,
    "default_weight": int,
    "flow_labels": Mapping,
    "group_label": str,
    "host_api": str,
    "normalize_keeps_best": bool,
    "on_by_default": bool,
    "provides": (set, frozenset, tuple, list),
    "reasons": Mapping,
    "stateful": bool,
    "watches": Mapping,
}
"""The attributes that the scheduler reads, with the types of their values."""
_SIMILARITY = 0.8
_ABSENT = object()


def check_attributes(trial: Trial, declared_by: object) -> None:
    """Warn of misspelt and misplaced declarations. `declared_by` is the plugin's class, module or object."""
    owner = getattr(next(iter(trial.plugin.hooks.values())).function, "__self__", declared_by)
    suspects = [*_suspects(owner), *_ignored_weights(owner, trial.plugin)]
    if not suspects:
        return
    read, assigned = _read_and_assigned_names(trial.own)
    for name, problem, advice in suspects:
        # What the plugin reads itself has a purpose of its own.
        if name in assigned and name not in read:
            trial.report.warn(Check.LOAD, assigned[name], problem, advice)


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


def _suspects(owner: object) -> Iterator[tuple[str, str, str]]:
    """Yield the name, problem and advice for each attribute that resembles a missing declaration.

    It has the right type, but its name is only similar or it is outside the plugin's class.
    """
    missing = {
        _normalized(name): name
        for name in _DECLARATIONS
        if inspect.getattr_static(owner, name, _ABSENT) is _ABSENT
    }
    for name in dir(owner):
        for similar in get_close_matches(_normalized(name), missing, cutoff=_SIMILARITY):
            meant = missing[similar]
            if not name.startswith("_") and _has_type_of(meant, owner, name):
                yield name, f"the scheduler ignores the attribute {name}", f"write {meant}, or remove it"
    module = inspect.getmodule(owner if inspect.isclass(owner) else type(owner))
    if not inspect.ismodule(owner):
        for name in missing.values():
            if _has_type_of(name, module, name):
                yield (
                    name,
                    f"the scheduler ignores {name} outside of the class",
                    "move it into the plugin's class",
                )


def _ignored_weights(owner: object, plugin: ActivePlugin) -> Iterator[tuple[str, str, str]]:
    """Yield the name, problem and advice for each attribute that only looks like the plugin's weight."""
    declared = inspect.getattr_static(owner, "default_weight", None)
    if "score" not in plugin.hooks:
        if declared is not None:
            yield "default_weight", "default_weight has no effect without the hook score", "remove it"
        return
    if isinstance(inspect.getattr_static(owner, "weight", None), int | float):
        yield "weight", "the scheduler ignores the attribute weight", "write default_weight, or remove it"
    if declared is not None and declared != plugin.weight:
        advice = "set it in the body of the class"
        yield "default_weight", "the scheduler ignores a default_weight that a method sets", advice


def _has_type_of(declaration: str, owner: object, name: str) -> bool:
    return isinstance(inspect.getattr_static(owner, name, None), _DECLARATIONS[declaration])


def _normalized(name: str) -> str:
    return name.replace("_", "").lower()


def _read_and_assigned_names(own: OwnCode) -> tuple[set[str], dict[str, str]]:
    """Return the names that the plugin's source reads, and a location for each name that it assigns."""
    read: set[str] = set()
    assigned: dict[str, str] = {}
    for file, tree in own.trees():
        for node in ast.walk(tree):
            if isinstance(node, ast.ClassDef):
                assigned.setdefault(node.name, own.location(file, node.lineno))
            elif isinstance(node, ast.Name | ast.Attribute):
                name = node.id if isinstance(node, ast.Name) else node.attr
                if isinstance(node.ctx, ast.Load):
                    read.add(name)
                else:
                    assigned.setdefault(name, own.location(file, node.lineno))
    return read, assigned
