"""Runs the files of plugins as modules, so that a file that another one imports runs only once.

The module of `rule.py` is not named `rule`. So `import rule` would run the file a second time, with a second
copy of its classes and metrics.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable, Sequence
from importlib.machinery import ModuleSpec, PathFinder
from types import ModuleType

from kruntimes_core.framework.plugin_registry.errors import InvalidPlugin
from kruntimes_core.framework.plugin_registry.plugin_file import PluginFile
from kruntimes_core.framework.runtime.plugin_calls import describe


class FileModules:
    """The modules of one registry's files. It is also Python's finder and loader for imports of those files.

    It never changes which file an import finds: a `queue.py` does not hide Python's own module.
    Imports get the modules of the registry that has most recently loaded a file.
    """

    def __init__(self, files: Iterable[PluginFile]) -> None:
        self._files = tuple(files)
        self._modules: dict[PluginFile, ModuleType] = {}
        self._begun: set[PluginFile] = set()
        self._former: dict[str, ModuleType] = {}

    def load(self, file: PluginFile) -> object:
        """Run the file unless an import has done so, and return its plugin. Raises `InvalidPlugin`."""
        self._take_over_imports()
        try:
            module = self._module_of(file)
            self._run_once(file)
        except KeyboardInterrupt:
            raise
        except BaseException as error:
            # `dev` goes on with the plugins of the earlier registry, whose hooks may import these modules.
            for name, former in self._former.items():
                sys.modules.setdefault(name, former)
            raise InvalidPlugin(describe(error)) from error
        return file.plugin_in(module)

    # Python's import system calls the next three methods.

    def find_spec(self, name: str, path: Sequence[str] | None, target: object = None) -> ModuleSpec | None:
        """Return a spec with this loader if the import leads to one of the files, or else None."""
        files = [file for file in self._files if file.path.stem == name]
        found = PathFinder.find_spec(name, path) if files and target is None else None
        for file in files:
            if found and found.origin and os.path.realpath(found.origin) == os.path.realpath(file.path):
                return ModuleSpec(name, self, origin=found.origin, loader_state=file)  # type: ignore[arg-type]
        return None

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        """Return the module of the file that `find_spec` has found."""
        return self._module_of(spec.loader_state)

    def exec_module(self, module: ModuleType) -> None:
        """Run the module's file, unless that has begun already."""
        self._run_once(vars(module)["__plugin_file__"])

    def _take_over_imports(self) -> None:
        """Replace the finder of an earlier registry, and let Python forget the imports that it has served."""
        if self in sys.meta_path:
            return
        finders = [finder for finder in sys.meta_path if not isinstance(finder, FileModules)]
        # Built-in and frozen modules keep their precedence.
        finders.insert(finders.index(PathFinder) if PathFinder in finders else len(finders), self)
        sys.meta_path[:] = finders
        for name in {file.path.stem for file in self._files}:
            if "__plugin_file__" in getattr(sys.modules.get(name), "__dict__", ()):
                self._former[name] = sys.modules.pop(name)

    def _module_of(self, file: PluginFile) -> ModuleType:
        if file not in self._modules:
            self._modules[file] = file.new_module()
        return self._modules[file]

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
            if sys.modules.get(file.path.stem) is self._modules.pop(file):
                del sys.modules[file.path.stem]
            raise
