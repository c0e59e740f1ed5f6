"""Runs the files of plugins as modules, so that a file that another one imports runs only once.

A file is named as pytest names a test's file: its package begins at the highest folder that an unbroken
chain of `__init__.py` leads to. If that name belongs to another module, a private name is used instead, so a
`queue.py` does not hide Python's own module.
"""

import hashlib
import os
import sys
from collections.abc import Iterable, Sequence
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import find_spec, module_from_spec, spec_from_file_location
from pathlib import Path
from types import ModuleType

from kruntimes_core.framework.plugin_registry.errors import InvalidPlugin, import_advice
from kruntimes_core.framework.plugin_registry.plugin_file import PluginFile
from kruntimes_core.framework.runtime.plugin_calls import describe

_INIT = "__init__.py"


class FileModules:
    """The modules of one registry's files. It is also Python's finder and loader for imports of those files.

    Python's own loader would read the file again, and could not replace its metrics at a reload.
    Imports get the modules of the registry that has most recently taken them over.
    """

    def __init__(self, files: Iterable[PluginFile]) -> None:
        """Remember the files, without running any. The plugins in one file share its module."""
        self._files = {file.path: file for file in files}
        self._tops: dict[str, Path] = {}
        """The file of each top-level module or package, by its name."""
        self._names: dict[Path, str] = {}
        self._modules: dict[Path, ModuleType] = {}
        self._former: dict[str, ModuleType] = {}

    def load(self, file: PluginFile) -> ModuleType:
        """Run the file unless an import has done so, and return its module. Raises `InvalidPlugin`."""
        self.take_over_imports()
        try:
            return self._module_of(file.path)
        except KeyboardInterrupt:
            raise
        except BaseException as error:
            # `dev` goes on with the plugins of the earlier registry, whose hooks may import these modules.
            for name, former in self._former.items():
                if name not in sys.modules:
                    _publish(name, former)
            advice = f": {import_advice(error)}" if isinstance(error, ImportError) else ""
            raise InvalidPlugin(describe(error) + advice) from error

    def take_over_imports(self) -> None:
        """Replace the finder of an earlier registry, and let Python forget the imports that it has served."""
        if not self._files or self in sys.meta_path:
            return
        sys.meta_path[:] = [finder for finder in sys.meta_path if not isinstance(finder, FileModules)]
        self._names = self._names or {path: self._choose_name(path) for path in self._files}
        sys.meta_path.insert(0, self)
        for name, module in list(sys.modules.items()):
            if name in self._names.values() or _plugin_path(module) in self._files:
                self._former[name] = _withdraw(name)

    # Python's import system calls the next three methods.

    def find_spec(self, name: str, path: Sequence[str] | None, target: object = None) -> ModuleSpec | None:
        """Return a spec if the import leads to one of the files or to the package around one, or None."""
        for file, own_name in self._names.items():
            if name == own_name or _leads_to(name, path, file):
                return ModuleSpec(name, self, origin=str(file), loader_state=file)  # type: ignore[arg-type]
        return spec_from_file_location(name, self._tops[name]) if name in self._tops else None

    def create_module(self, spec: ModuleSpec) -> None:
        """Let Python create a module, which `exec_module` replaces."""

    def exec_module(self, module: ModuleType) -> None:
        """Give the import the one module of the file that `find_spec` has found."""
        sys.modules[module.__name__] = self._module_of(vars(module)["__spec__"].loader_state)

    def _choose_name(self, path: Path) -> str:
        """Return the dotted name of a file, and remember its top-level module or package."""
        top = path
        parts = [] if path.name == _INIT else [path.stem]
        for folder in path.parents:
            if not os.path.isfile(folder / _INIT):
                break
            top = folder / _INIT
            parts.insert(0, folder.name)
        name = next((name for name, file in self._tops.items() if file == top), None)
        if name is None:
            name = parts[0]
            if name in self._tops or not self._is_free(name, top):
                name = f"plugin_{hashlib.sha256(bytes(top)).hexdigest()[:8]}"
            self._tops[name] = top
        return ".".join([name, *parts[1:]])

    def _is_free(self, name: str, top: Path) -> bool:
        """Return whether the file `top` can have a top-level name without hiding another module."""
        if not name.isidentifier():
            return False
        if name not in sys.modules:
            spec = find_spec(name)
            return spec is None or _is_file(spec.origin, top)
        module = sys.modules[name]
        if _plugin_path(module) is None and top in self._files:
            return False  # Running the file would replace a module that is in use.
        is_earlier_script = _plugin_path(module) is not None and not hasattr(module, "__path__")
        return is_earlier_script or _is_file(getattr(module, "__file__", None), top)

    def _module_of(self, path: Path) -> ModuleType:
        """Return the module of a file, and run the file unless that has begun already."""
        package = self._names[path].rpartition(".")[0]
        if package and path not in self._modules:
            import_module(package)  # This may import the file in turn.
        if path not in self._modules:
            self._run(self._files[path])
        return self._modules[path]

    def _run(self, file: PluginFile) -> None:
        """Run the file in a new module. If that fails, forget the module, so that the next try is new."""
        name = self._names[file.path]
        spec = spec_from_file_location(name, file.path)
        assert spec is not None
        module = module_from_spec(spec)
        # This lets an error message find the plugin to which a running function belongs.
        vars(module)["__plugin_file__"] = file
        # A file may import the modules beside it. Its folder goes last, so that they hide no others.
        if file.path.name != _INIT and str(file.path.parent) not in sys.path:
            sys.path.append(str(file.path.parent))
        # After a reload of an `__init__.py`, Python does not bind the submodules that it has already.
        for other, submodule in list(sys.modules.items()):
            parent, _, child = other.rpartition(".")
            if parent == name:
                setattr(module, child, submodule)
        self._modules[file.path] = module
        _publish(name, module)
        try:
            file.run(module)
        except BaseException:
            del self._modules[file.path]
            for other in [other for other, found in list(sys.modules.items()) if found is module]:
                _withdraw(other)
            raise


def _leads_to(name: str, path: Sequence[str] | None, file: Path) -> bool:
    """Return whether an import finds the file under a second name, as `import rule` does in a package."""
    stem = file.parent.name if file.name == _INIT else file.stem
    if name.rpartition(".")[2] != stem or name in sys.stdlib_module_names:
        return False
    spec = PathFinder.find_spec(name, path)
    return spec is not None and _is_file(spec.origin, file)


def _is_file(origin: str | None, file: Path) -> bool:
    return origin is not None and os.path.realpath(origin) == os.path.realpath(file)


def _plugin_path(module: object) -> Path | None:
    """Return the path of the plugin's file that has run in a module, or None for any other module."""
    # `vars` would import a lazy module.
    file = vars(module).get("__plugin_file__") if type(module) is ModuleType else None
    return None if file is None else Path(file.path)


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
