"""The binaries of the real API server: their pinned versions, and where the tests look for them."""

import os
import platform
import shutil
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path


class AssetsError(Exception):
    """A binary that the tests need is missing. The message says what to do."""


@dataclass(frozen=True)
class Package:
    """A package of conda-forge at a pinned version."""

    name: str
    version: str
    with_dependencies: bool = False
    """Programs written in Go run without their dependencies, which can be as large as a kubelet."""

    def __str__(self) -> str:
        return f"{self.name} {self.version}"


@dataclass(frozen=True)
class Tool:
    """A binary, and the package that contains it."""

    name: str
    package: Package
    file: str = ""
    """Its name in the package, if that differs from `name`."""

    @property
    def variable(self) -> str:
        """Return the environment variable with which a user chooses another binary, as with envtest."""
        return f"TEST_ASSET_{self.name.upper().replace('-', '_')}"


KUBERNETES = "1.34.3"
ETCD = Tool("etcd", Package("etcd", "3.4.16"))
KUBE_APISERVER = Tool("kube-apiserver", Package("kubernetes-server", KUBERNETES))
KUBECTL = Tool("kubectl", Package("kubernetes-client", KUBERNETES))
TOOLS = (ETCD, KUBE_APISERVER, KUBECTL)


def cache(environment: Mapping[str, str] = os.environ) -> Path:
    """Return the folder of the downloaded and the built binaries for this kind of machine."""
    root = Path(environment.get("XDG_CACHE_HOME") or Path.home() / ".cache").absolute()
    return root / "kruntimes" / "test-assets" / f"{platform.system()}-{platform.machine()}".lower()


def folder_of(package: Package, environment: Mapping[str, str] = os.environ) -> Path:
    """Return the folder of a package in the cache. It exists only after a complete download."""
    return cache(environment) / f"{package.name}-{package.version}"


def cached(tool: Tool, environment: Mapping[str, str] = os.environ) -> Path:
    """Return the path of the tool in the cache, whether or not it has been downloaded."""
    return folder_of(tool.package, environment) / "bin" / (tool.file or tool.name)


def chosen(tool: Tool, environment: Mapping[str, str] = os.environ) -> Path | None:
    """Return the binary that the user chose with a variable, or None. Raise if it is not a program."""
    if value := environment.get(tool.variable):
        variable, path = tool.variable, Path(value)
    elif tool in TOOLS and (folder := environment.get("KUBEBUILDER_ASSETS")):
        variable, path = "KUBEBUILDER_ASSETS", Path(folder) / tool.name
    else:
        return None
    if not os.access(path, os.X_OK):
        raise AssetsError(f"{variable} leads to {path}, which is no program: correct or unset it")
    return path


def locate(tool: Tool, environment: Mapping[str, str] = os.environ) -> Path | None:
    """Return the user's choice, else the pinned version in the cache, else the one on the PATH, else None."""
    if path := chosen(tool, environment):
        return path
    if (path := cached(tool, environment)).exists():
        return path
    found = shutil.which(tool.name, path=environment.get("PATH", ""))
    return Path(found) if found else None


def require(tool: Tool, environment: Mapping[str, str] = os.environ) -> Path:
    """Return what `locate` finds, or raise an AssetsError that says how to get the binary."""
    path = locate(tool, environment)
    if path is None:
        raise AssetsError(
            f"no {tool.name}: run `tox -m slow` where it can reach conda-forge, or set {tool.variable}"
        )
    return path
