"""Runs the files of plugins as modules, so that a file that another one imports runs only once.

The module of `rule.py` is not named `rule`. So `import rule` would run the file a second time, with a second
copy of its classes and metrics. The same goes for `from .rule import Rule` in the package around the file.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Container, Iterable, Sequence
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import spec_from_file_location
from types import ModuleType

from kruntimes_core.framework.plugin_registry.errors import InvalidPlugin
from kruntimes_core.framework.plugin_registry.file_packages import (
    INIT,
    Package,
    imports_package,
    is_from_plugin_file,
    is_importable,
    needs_package,
    packages_of,
)
from kruntimes_core.framework.plugin_registry.plugin_file import PluginFile
from kruntimes_core.framework.runtime.plugin_calls import describe


class FileModules:
    """The modules of one registry's files. It is also Python's finder and loader for imports of those files.

    It never changes which file an import finds: a `queue.py` does not hide Python's own module.
    Imports get the modules of the registry that has most recently taken them over.
    """

    def __init__(self, files: Iterable[PluginFile], reserved: Container[str] = ()) -> None:
        """Find the package around each file, without running any of the files.

        `reserved` has the top-level packages of the supplied plugins, which no file's package may hide.
        """
        self._files = tuple(files)
        self._packages: dict[PluginFile, Package] = packages_of(self._files, reserved)
        self._modules: dict[PluginFile, ModuleType] = {}
        self._begun: set[PluginFile] = set()
        self._former: dict[str, ModuleType] = {}

    def load(self, file: PluginFile) -> object:
        """Run the file unless an import has done so, and return its plugin. Raises `InvalidPlugin`."""
        self.take_over_imports()
        # The plugins in one file of a package share its module, because the package can have only one.
        first = next((other for other in self._packages if other.path == file.path), file)
        try:
            module = self._module_of(first)
            sys.modules[file.module_name] = module
            self._run_after_package(first)
        except KeyboardInterrupt:
            raise
        except BaseException as error:
            # `dev` goes on with the plugins of the earlier registry, whose hooks may import these modules.
            for name, former in self._former.items():
                if name not in sys.modules:
                    _publish(name, former)
            raise InvalidPlugin(describe(error)) from error
        return file.plugin_in(module)

    def take_over_imports(self) -> None:
        """Replace the finder of an earlier registry, and let Python forget the imports that it has served."""
        if not self._files or self in sys.meta_path:
            return
        finders = [finder for finder in sys.meta_path if not isinstance(finder, FileModules)]
        # Built-in and frozen modules keep their precedence.
        index = finders.index(PathFinder) if PathFinder in finders else len(finders)
        finders.insert(index, self)
        sys.meta_path[:] = finders
        for file in self._files:
            for name in self._import_names(file):
                if is_from_plugin_file(sys.modules.get(name)):
                    self._former[name] = _withdraw(name)
        self._import_needed_namespaces()

    def _import_needed_namespaces(self) -> None:
        """Import a namespace package that a file needs, before a script of its name can run in its place.

        `billing/billing.py` hides the package `billing` once that folder is on the path. A file that does not
        need the package may import the script by this name.
        """
        for file, package in self._packages.items():
            beside = PathFinder.find_spec(package.name, [str(file.path.parent)])
            if not package.is_namespace or beside is None or beside.submodule_search_locations is not None:
                continue
            if needs_package(file, package.name) and is_importable(package.folder):
                import_module(package.name)

    # Python's import system calls the next three methods.

    def find_spec(self, name: str, path: Sequence[str] | None, target: object = None) -> ModuleSpec | None:
        """Return a spec if the import leads to one of the files or to a package around one, or else None."""
        found = None
        for outer in reversed(self._packages.values()):  # Of two with one name, the first keeps it.
            package = outer.inner or outer
            if package.name == name and not package.is_namespace:
                found = spec_from_file_location(name, package.folder / INIT)
        files = [file for file in self._files if name in self._import_names(file)]
        if not files or target is not None:
            return found
        spec = found or PathFinder.find_spec(name, path)
        for file in files:
            if spec and spec.origin and os.path.realpath(spec.origin) == os.path.realpath(file.path):
                return ModuleSpec(name, self, origin=spec.origin, loader_state=file)  # type: ignore[arg-type]
        return found

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        """Return the module of the file that `find_spec` has found."""
        return self._module_of(spec.loader_state)

    def exec_module(self, module: ModuleType) -> None:
        """Run the module's file, unless that has begun already."""
        file = vars(module)["__plugin_file__"]
        # Python has put in the spec of `find_spec`, but relative imports need that of the file.
        module.__spec__ = self._spec_of(file)
        self._run_once(file)

    def _name_in_package(self, file: PluginFile) -> str | None:
        return self._packages[file].name_of(file) if file in self._packages else None

    def _import_names(self, file: PluginFile) -> set[str]:
        """Return the names by which an import can refer to the file: alone, and within its packages."""
        outer = self._packages.get(file)
        packages = filter(None, (outer, outer and outer.inner))
        return {file.path.stem, *(package.name_of(file) for package in packages)}

    def _spec_of(self, file: PluginFile) -> ModuleSpec:
        spec = spec_from_file_location(self._name_in_package(file) or file.module_name, file.path)
        assert spec is not None
        return spec

    def _module_of(self, file: PluginFile) -> ModuleType:
        """Return the file's module, and create an empty one if it has none yet."""
        if file not in self._modules:
            module = file.new_module(self._spec_of(file))
            self._modules[file] = module
            # After a reload of an `__init__.py`, Python does not bind the submodules that it has already.
            for name, submodule in list(sys.modules.items()):
                parent, _, child = name.rpartition(".")
                if parent == module.__name__ and file in self._packages:
                    setattr(module, child, submodule)
        return self._modules[file]

    def _run_after_package(self, file: PluginFile) -> None:
        """Run the file. A package that it uses runs first, because that may import the file in turn."""
        package = self._packages.get(file)
        # The file's folder is on the path by now, so a module in it may hide the package.
        if package is not None and package.is_namespace and is_importable(package.folder):
            import_module(package.name)  # This runs no code, and makes a reload choose the same package.
        if package is not None and (file.path.name == INIT or imports_package(file, package.folder)):
            try:
                import_module(package.name_of(file))
            except Exception as error:
                if file not in self._modules:  # the file itself has failed
                    raise
                self._run_without_package(file, package, error)
        self._run_once(file)

    def _run_without_package(self, file: PluginFile, package: Package, error: Exception) -> None:
        """Run a file whose package has raised `error`. It may need the package only for type checks."""
        if file.path.name == INIT:
            sys.modules[package.name_of(file)] = self._modules[file]
        try:
            self._run_once(file)
        except Exception:  # noqa: BLE001 - the first error is the cause, and this one only its effect
            raise error from None

    def _run_once(self, file: PluginFile) -> None:
        """Run the file in its module. If that fails, forget the module, so that the next try begins anew."""
        if file in self._begun:
            return
        self._begun.add(file)
        try:
            file.run(self._modules[file])
        except BaseException:
            self._begun.remove(file)
            # A file that it imports may have imported it in turn.
            module = self._modules.pop(file)
            for name in self._import_names(file):
                if sys.modules.get(name) is module:
                    _withdraw(name)
            raise


def _publish(name: str, module: ModuleType) -> None:
    """Let imports of this name find the module."""
    sys.modules[name] = module
    parent, _, child = name.rpartition(".")
    if parent in sys.modules:
        vars(sys.modules[parent]).setdefault(child, module)


def _withdraw(name: str) -> ModuleType:
    """Remove and return an imported module, so that `from . import name` does not find it either."""
    module = sys.modules.pop(name)
    parent, _, child = name.rpartition(".")
    attributes = getattr(sys.modules.get(parent), "__dict__", {})
    if attributes.get(child) is module:
        del attributes[child]
    return module
