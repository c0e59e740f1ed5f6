"""The store of the cache: the Pods, targets, workspaces and usage of each namespace.

Only `Cache` changes the store. It is a separate object because the scheduling queue reads Pods from it, and
the queue must exist before the cache that notifies it.
"""

from collections import defaultdict
from dataclasses import dataclass, field

from kruntimes_core.model.persistent_map import PersistentMap
from kruntimes_core.model.snapshot import Pods
from kruntimes_core.model.targets import Targets
from kruntimes_core.model.usage import NO_USAGE, Usage
from kruntimes_core.model.workspace import Workspace


@dataclass(slots=True)
class NamespaceInfo:
    """The state of one namespace, as immutable values. `version` increases with each change."""

    targets: Targets = field(default_factory=Targets)
    workspaces: PersistentMap[str, Workspace] = field(default_factory=PersistentMap)
    pods: dict[str, Pods] = field(default_factory=dict)
    """By Runtime."""
    usage: Usage = NO_USAGE
    version: int = 0


class Namespaces:
    """The state of all namespaces.

    Namespaces and Runtimes come and go, so empty ones are dropped, and all Runtimes without Pods share one
    empty object. All namespaces take their versions from one counter, so a namespace that comes back never
    repeats a version.
    """

    def __init__(self) -> None:
        self.infos: defaultdict[str, NamespaceInfo] = defaultdict(NamespaceInfo)
        """The states by namespace. Indexing creates an entry, so use `of` to read one."""
        self.no_pods = Pods()
        self._empty = NamespaceInfo()
        self._version = 0

    def of(self, namespace: str) -> NamespaceInfo:
        """Return the state of a namespace for reading, without creating an entry for an unknown one."""
        return self.infos.get(namespace, self._empty)

    def pods_of(self, namespace: str, runtime: str) -> Pods:
        """Return the Pods of a Runtime in one namespace. The result is empty if it has none."""
        return self.infos.get(namespace, self._empty).pods.get(runtime, self.no_pods)

    def changed(self, namespace: str, info: NamespaceInfo) -> None:
        """Give a namespace a new version, and drop it if it has no Pods, workspaces or targets any more."""
        self._version += 1
        info.version = self._version
        if not (info.pods or info.workspaces or info.targets):
            del self.infos[namespace]

    def all_changed(self) -> None:
        """Give every namespace a new version, including the empty ones."""
        self._version += 1
        for info in (self._empty, *self.infos.values()):
            info.version = self._version
