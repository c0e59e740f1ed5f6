"""A plugin in a Python file that is not installed: `--plugin FILE.py[:NAME]`.

As with an entry point, the plugin's name is known before any of its code runs, so that an import that hangs
can be reported with that name.
"""

from __future__ import annotations

import ast
import hashlib
import os
import re
import sys
import traceback
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from importlib.machinery import ModuleSpec
from importlib.util import module_from_spec
from pathlib import Path
from types import ModuleType

from kruntimes_core.framework.hookspecs import hook_names
from kruntimes_core.framework.host_api import NEWER_HOOKS
from kruntimes_core.framework.plugin_registry.collectors import replacing_collectors
from kruntimes_core.framework.plugin_registry.errors import InvalidPlugin
from kruntimes_core.framework.plugin_registry.lost_hooks import classes_with_hooks, without_prefix
from kruntimes_core.framework.plugin_registry.parsing import parse_quietly
from kruntimes_core.framework.plugin_registry.wrong_group import plugin_name
from kruntimes_core.model.messages import InputError, did_you_mean
from kruntimes_core.model.yaml_files import SETTINGS_BYTES, read_file

_ARGUMENT = re.compile(r"(?P<file>.+\.py)(:(?P<attribute>\w+))?")
_DIGEST_LENGTH = 7
_PACKAGE_OF_PLUGIN = re.compile(r"kruntimes_(?!core\b)")


@dataclass(frozen=True, slots=True)
class PluginFile:
    """The contents of a plugin's file at one moment, and which object in it is the plugin.

    argument: `FILE.py[:NAME]` as the user wrote it.
    file: the part `FILE.py` of the argument.
    path: the file's absolute path, because a plugin may change the working directory.
    attribute: the name of the class or object, or None if the module itself is the plugin.
    """

    argument: str
    file: str
    path: Path
    attribute: str | None
    source: bytes = field(repr=False)

    @classmethod
    def read(cls, argument: str, path: Path | None = None) -> PluginFile:
        """Read and parse `FILE.py[:NAME]` without running it. `path` is where it was found earlier, if so.

        Without a NAME, the plugin is the only class with hooks, or else the module. Raises `InputError`.
        """
        parts = _ARGUMENT.fullmatch(argument)
        if parts is None:
            raise InputError(f"{argument!r} is not a Python file: write FILE.py, or FILE.py:CLASS")
        file = parts["file"]
        path = path or Path(os.path.abspath(file))
        try:
            source = read_file(path, SETTINGS_BYTES)
            if b"\0" in source:  # Python's error for it differs between releases
                raise InputError(f"{file} has null bytes: name a file of Python source, saved as UTF-8")
            tree = parse_quietly(source)
            attribute = parts["attribute"] or _only_plugin(tree, file)
        except OSError as error:
            raise InputError(f"{file}: {str(error.strerror).lower()}: name a readable file") from error
        except (RecursionError, MemoryError) as error:
            raise InputError(f"{file}: an expression is too long or too deep for Python: split it") from error
        except SyntaxError as error:
            raise InputError(f"{file}:{error.lineno or 1}: {type(error).__name__}: {error.msg}") from error
        return cls(argument, file, path, attribute, source)

    def again(self) -> PluginFile:
        """Read the file again, and return this same object if it is unchanged. Raises `InputError`."""
        with suppress(OSError):
            if read_file(self.path, SETTINGS_BYTES) == self.source:
                return self
        return self.read(self.argument, self.path)

    def change(self) -> str | None:
        """Return the digests of this text and of the file now, as `3d69067 -> 81c0a2f`, if they differ."""
        try:
            now = _digest(read_file(self.path, SETTINGS_BYTES))
        except (OSError, InputError):
            now = "unreadable"
        return None if now == self.version else f"{self.version} -> {now}"

    @property
    def name(self) -> str:
        """The plugin's name: that of its class, or else of its file, in UpperCamelCase."""
        module = self.path.parent.name if self.path.stem == "__init__" else self.path.stem
        return plugin_name(self.attribute or module)

    @property
    def module_name(self) -> str:
        """The name of its module. It is not that of the file, because a `queue.py` would replace Python's."""
        return f"plugin_{self.name}"

    @property
    def version(self) -> str:
        """A digest of the text, which shows which saved version made a decision."""
        return _digest(self.source)

    def run(self, module: ModuleType) -> None:
        """Run the source in a module from `new_module`, and pass on whatever it raises."""
        with replacing_collectors(str(self.path)):
            # Avoid Python's loader, because its bytecode cache misses a second save within one second.
            exec(compile(self.source, self.path, "exec", dont_inherit=True), vars(module))  # noqa: S102

    def plugin_in(self, module: ModuleType) -> object:
        """Return the plugin in the module in which the source has run. Raises `InvalidPlugin`."""
        if self.attribute is None:
            return module
        if self.attribute not in vars(module):
            hint = did_you_mean(self.attribute, _plugin_classes(parse_quietly(self.source)))
            raise InvalidPlugin(f"the file defines no {self.attribute}{hint}")
        return vars(module)[self.attribute]

    def location(self, invalid: InvalidPlugin) -> str:
        """Return where `invalid` arose, as `rule.py:12`, or only the file if no line of it is involved.

        The line is that of the hook that was refused, or else the one that raised.
        """
        raised = invalid.__cause__.__traceback__ if invalid.__cause__ is not None else None
        locations = [(frame.f_code, line) for frame, line in traceback.walk_tb(raised)]
        if invalid.code is not None:
            locations.append((invalid.code, invalid.code.co_firstlineno))
        lines = [line for code, line in locations if code.co_filename == str(self.path)]
        return f"{self.file}:{lines[-1]}" if lines else self.file

    def suggested_arguments(self, module: ModuleType) -> list[str]:
        """Return `FILE.py:NAME` for each class with hooks that the file's module has, also by an import.

        If a class is defined in or below this file's folder, name that file, because `dev` then watches it.
        """
        arguments = []
        for name, value in classes_with_hooks(module).items():
            defining = getattr(sys.modules.get(value.__module__), "__dict__", {})
            path = Path(defining.get("__file__") or "")
            if path.is_relative_to(self.path.parent) and defining.get(value.__name__) is value:
                file = Path(self.file).parent / path.relative_to(self.path.parent)
                arguments.append(f"{file}:{value.__name__}")
            else:
                arguments.append(f"{self.file}:{name}")
        return arguments

    def new_module(self, spec: ModuleSpec) -> ModuleType:
        """Return an empty module for the source, and add it to `sys.modules` under `module_name`."""
        name = self.module_name
        # A script may import the modules beside it. Its folder goes last, so that they hide no others.
        if spec.submodule_search_locations is None and str(self.path.parent) not in sys.path:
            sys.path.append(str(self.path.parent))
        # dataclasses and pydantic look the module up while it runs.
        module = module_from_spec(spec)
        sys.modules[name] = module
        # A package keeps the name of its spec, from which Python derives the names of its submodules.
        if spec.submodule_search_locations is None:
            module.__name__ = name
        # This lets an error message find the plugin to which a running function belongs.
        vars(module)["__plugin_file__"] = self
        return module


def _digest(source: bytes) -> str:
    return hashlib.sha256(source).hexdigest()[:_DIGEST_LENGTH]


def _only_plugin(tree: ast.Module, file: str) -> str | None:
    """Return the name of the plugin's class, or None if the module itself is the plugin.

    Raises `InputError` if several classes could be the plugin.
    """
    if any(map(_is_marked, tree.body)):
        return None
    classes = _plugin_classes(tree) or _subclasses_of_plugins(tree)
    if len(classes) > 1:
        raise InputError(
            f"{file} has the plugins {', '.join(classes)}: name one, as in {file}:{classes[0]},"
            " or give each a file of its own, which the chart needs"
        )
    return classes[0] if classes else None


def _plugin_classes(tree: ast.Module) -> list[str]:
    """Return the names of the classes that define or inherit hooks, except for the bases of such classes.

    If no class has a marked function, functions that are named like a hook count, so that the checks can
    report the missing marker. The names of newer hooks count last, and only if the module itself is not a
    plugin, because a helper class in a file for host API 1.0 may have a method `admit`.
    """
    classes = [node for node in tree.body if isinstance(node, ast.ClassDef)]
    older = frozenset(hook_names() - NEWER_HOOKS.keys())
    newer = frozenset(() if _has_name(tree, older) else NEWER_HOOKS)
    tests: list[Callable[[ast.stmt], bool]] = [
        _is_marked,
        partial(_is_named, older),
        partial(_is_named, newer),
    ]
    if not _has_name(tree, frozenset(hook_names())):
        tests.append(_has_prefix)
    for is_hook in tests:
        bases: dict[str, set[str]] = {}
        for node in classes:
            named = set(map(ast.unparse, node.bases))
            if any(map(is_hook, node.body)) or named & bases.keys():
                bases[node.name] = named
        if bases:
            return [name for name in bases if not any(name in named for named in bases.values())]
    return []


def _subclasses_of_plugins(tree: ast.Module) -> list[str]:
    """Return the names of the classes whose base comes from a package such as `kruntimes_least_loaded`.

    Such a class may inherit all of its hooks. None counts if the module itself may be the plugin.
    """
    if _has_name(tree, frozenset(hook_names())):
        return []
    imported = set()
    for node in tree.body:
        if isinstance(node, ast.Import | ast.ImportFrom):
            for alias in node.names:
                module = getattr(node, "module", None) or alias.name
                if _PACKAGE_OF_PLUGIN.match(module):
                    imported.add(alias.asname or alias.name)
    return [
        node.name
        for node in tree.body
        if isinstance(node, ast.ClassDef)
        and any(ast.unparse(base).partition(".")[0] in imported for base in node.bases)
    ]


def _is_named(names: frozenset[str], node: ast.stmt) -> bool:
    return getattr(node, "name", None) in names


def _has_prefix(node: ast.stmt) -> bool:
    """Return whether the statement defines a function with a name such as `kruntimes_filter`."""
    return isinstance(node, ast.FunctionDef) and without_prefix(node.name) is not None


def _has_name(tree: ast.Module, names: frozenset[str]) -> bool:
    """Return whether the module, outside of its classes, may define or import one of these names."""
    bound: set[str] = set()
    for statement in tree.body:
        if isinstance(statement, ast.ClassDef):
            continue
        for node in ast.walk(statement):
            if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
                bound.add(node.id)
            elif isinstance(node, ast.FunctionDef | ast.alias):
                bound.add(getattr(node, "asname", None) or node.name)
    return not bound.isdisjoint({"*", *names})


def _is_marked(node: ast.stmt) -> bool:
    """Return whether the statement has a decorator that mentions `hookimpl`."""
    return any("hookimpl" in ast.unparse(mark) for mark in getattr(node, "decorator_list", ()))
