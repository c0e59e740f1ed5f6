"""The cache of the cluster: the state of each namespace, its snapshots, and change notifications."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Protocol

from immutables import Map

from kruntimes_core.engine.cache.durations import RecentDurations
from kruntimes_core.engine.cache.pods import Allocation, Allocations, PodCache, RunKey
from kruntimes_core.engine.counters import WakeupSource
from kruntimes_core.model.kept_values import NOTHING_WATCHED, Watched
from kruntimes_core.model.metadata import newer_than_list, older, within_list
from kruntimes_core.model.pod import Capacity, RuntimePod, offers_capacity
from kruntimes_core.model.selectors import LabelSet
from kruntimes_core.model.snapshot import Pods, Snapshot
from kruntimes_core.model.targets import Targets
from kruntimes_core.model.usage import NO_USAGE, Usage
from kruntimes_core.model.workspace import Workspace, WorkspaceObservation


class CacheEventHandler(Protocol):
    """Notified of each change of a value, at once. The scheduling queue implements it."""

    def pod_changed(
        self, namespace: str, runtime: str, name: str, pod: RuntimePod | None, cause: WakeupSource
    ) -> None:
        """A Pod of the Runtime is new or changed, or gone if `pod` is None."""

    def targets_changed(
        self, namespace: str, labels: LabelSet, before: Targets, after: Targets, cause: WakeupSource
    ) -> None:
        """The namespace has more or fewer targets with these labels."""

    def usage_changed(self, namespace: str, labels: LabelSet, usage: Usage, cause: WakeupSource) -> None:
        """A Run with these labels began or ended; only while usage is counted."""

    def workspace_changed(self, namespace: str, name: str) -> None:
        """A workspace is new, changed or gone."""

    def activate_all(self, cause: WakeupSource) -> None:
        """Something changed that may concern any waiting Run."""


class UsageHandler(Protocol):
    """Notified of what Runs use and Pods offer, while usage is counted. sign: 1 for more, -1 for less."""

    def allocated(self, allocation: Allocation, sign: int) -> None:
        """An allocation began or ended."""

    def offered(self, namespace: str, runtime: str, capacity: Capacity, sign: int) -> None:
        """A Pod with this capacity began or ceased to take new Runs."""


@dataclass(slots=True)
class NamespaceInfo:
    """What is known of one namespace, in immutable values. `version` grows with each change."""

    targets: Targets = field(default_factory=Targets)
    workspaces: Map[str, Workspace] = field(default_factory=Map)
    pods: dict[str, Pods] = field(default_factory=dict)
    """By Runtime."""
    usage: Usage = NO_USAGE
    version: int = 0

    @property
    def empty(self) -> bool:
        """Whether there is nothing in the namespace."""
        return not (self.pods or self.workspaces or self.targets)


class Cache:
    """Immutable values by namespace, replaced when they change. The handler hears of every change.

    Namespaces and Runtimes come and go, so empty ones are dropped; Runtimes without Pods share one empty
    object. All namespaces share one version counter, so no version is ever reused.
    """

    def __init__(self, handler: CacheEventHandler, heartbeat_staleness: int) -> None:
        self._handler = handler
        self._infos: defaultdict[str, NamespaceInfo] = defaultdict(NamespaceInfo)
        self._nothing = NamespaceInfo()
        self._no_pods = Pods()
        self._version = 0
        self._allocations = Allocations()
        self._usage_handler: UsageHandler | None = None
        self.watched: Callable[[str], Watched] = lambda runtime: NOTHING_WATCHED
        """What the plugins of a Runtime keep of other objects."""
        self.pods = PodCache(self._put_pod, self._allocations, heartbeat_staleness)
        self.durations = RecentDurations()
        self.workspaces = WorkspaceCache(self._put_workspace)
        self.workspaces_forbidden_in: frozenset[str | None] = frozenset()
        """The namespaces whose workspaces the scheduler may not read; None stands for all."""

    # Reading

    def snapshot(self, namespace: str, runtime: str, wall: datetime) -> Snapshot:
        """The snapshot that a cycle decides from; it costs a few references."""
        info = self._of(namespace)
        return Snapshot(
            namespace=namespace,
            runtime=runtime,
            pods=info.pods.get(runtime, self._no_pods),
            targets=info.targets,
            workspaces=info.workspaces,
            workspaces_forbidden=not self.workspaces_forbidden_in.isdisjoint((None, namespace)),
            now=wall,
            usage=info.usage,
            durations=self.durations.of(namespace, runtime),
            watched=self.watched(runtime),
        )

    def pods_of(self, namespace: str, runtime: str) -> Pods:
        """The Pods of a Runtime in one namespace."""
        return self._of(namespace).pods.get(runtime, self._no_pods)

    def runtimes(self) -> dict[tuple[str, str], Pods]:
        """All Pods, by namespace and Runtime; it costs a reference for each Runtime."""
        return {
            (namespace, name): pods
            for namespace, info in self._infos.items()
            for name, pods in info.pods.items()
        }

    def targets(self, namespace: str) -> Targets:
        """The targets of a namespace, actual and assumed."""
        return self._of(namespace).targets

    def usage(self, namespace: str) -> Usage:
        """What the Runs of a namespace use; nothing unless usage is counted."""
        return self._of(namespace).usage

    def version(self, namespace: str) -> int:
        """A number that grows with each change of anything in the namespace."""
        return self._infos.get(namespace, self._nothing).version

    @property
    def namespaces(self) -> int:
        """The number of namespaces in the cache."""
        return len(self._infos)

    @property
    def allocations(self) -> int:
        """How many Runs hold room on a Pod."""
        return len(self._allocations)

    def allocation(self, run: RunKey) -> Allocation | None:
        """What a Run holds, as observed or as assumed."""
        return self._allocations.of(run)

    def all_allocations(self) -> tuple[Allocation, ...]:
        """What each Run holds, in all namespaces."""
        return self._allocations.all()

    # Changing

    def allocate(self, run: RunKey, allocation: Allocation | None, cause: WakeupSource) -> None:
        """Set what a Run holds: as observed, as assumed, or nothing. cause: the source of any wakeups."""
        changes = self._allocations.replace(run, allocation)
        if len(changes) > 1 and changes[0][0] == replace(changes[1][0], active=changes[0][0].active):
            self.pods.allocation_changed(changes[1][0], cause)  # only the Pod knows the starts
            return
        for changed, sign in changes:
            self.pods.allocation_changed(changed, cause)
            if self._usage_handler is not None:
                self._count(self._usage_handler, changed, sign, cause)
            self._change_targets(changed.namespace, changed.labels, sign, cause)

    def count_usage(self, handler: UsageHandler | None) -> None:
        """Count usage anew, and tell `handler` of all of it; None stops counting, which saves its cost."""
        self._usage_handler = handler
        for info in self._infos.values():
            info.usage = NO_USAGE
        if handler is None:
            return
        for (namespace, runtime), pods in self.runtimes().items():
            for pod in pods.values():
                if (capacity := offered_capacity(pod)) is not None:
                    handler.offered(namespace, runtime, capacity, 1)
        for allocation in self._allocations.all():
            self._count(handler, allocation, 1, WakeupSource.RELOAD)

    def _count(self, handler: UsageHandler, allocation: Allocation, sign: int, cause: WakeupSource) -> None:
        info = self._infos[allocation.namespace]
        info.usage = info.usage.changed_by(allocation.labels, allocation.request, sign)
        handler.allocated(allocation, sign)
        self._handler.usage_changed(allocation.namespace, allocation.labels, info.usage, cause)

    def forbid_workspaces(self, namespace: str | None, forbidden: bool) -> None:
        """Set whether the workspaces of a namespace (None: of all) may not be read."""
        if forbidden == (namespace in self.workspaces_forbidden_in):
            return
        self.workspaces_forbidden_in ^= {namespace}
        self._version += 1
        for info in (self._nothing, *self._infos.values()):
            info.version = self._version
        self._handler.activate_all(WakeupSource.WORKSPACE)

    def _put_pod(
        self, namespace: str, runtime: str, name: str, pod: RuntimePod | None, cause: WakeupSource
    ) -> None:
        info = self._infos[namespace]
        pods = info.pods.get(runtime, self._no_pods)
        if self._usage_handler is not None:
            before, after = offered_capacity(pods.get(name)), offered_capacity(pod)
            for capacity, sign in ((after, 1), (before, -1)) if before != after else ():
                if capacity is not None:
                    self._usage_handler.offered(namespace, runtime, capacity, sign)
        info.pods[runtime] = pods.replacing(name, pod)
        if pod is None and not info.pods[runtime]:
            del info.pods[runtime]
        self._changed(namespace, info)
        self._handler.pod_changed(namespace, runtime, name, pod, cause)

    def _put_workspace(self, namespace: str, name: str, workspace: Workspace | None) -> None:
        info = self._infos[namespace]
        if workspace is not None:
            info.workspaces = info.workspaces.set(name, workspace)
        else:
            info.workspaces = info.workspaces.delete(name)
        self._changed(namespace, info)
        self._handler.workspace_changed(namespace, name)

    def _change_targets(self, namespace: str, labels: LabelSet, difference: int, cause: WakeupSource) -> None:
        info = self._infos[namespace]
        before = info.targets
        info.targets = before.changed_by(labels, difference)
        self._changed(namespace, info)
        self._handler.targets_changed(namespace, labels, before, info.targets, cause)

    def _of(self, namespace: str) -> NamespaceInfo:
        """Look up a namespace for reading, without creating an entry."""
        return self._infos.get(namespace, self._nothing)

    def _changed(self, namespace: str, info: NamespaceInfo) -> None:
        self._version += 1
        info.version = self._version
        if info.empty:
            del self._infos[namespace]


def offered_capacity(pod: RuntimePod | None) -> Capacity | None:
    """What a Pod adds to the capacity of its Runtime; None if it takes no new Runs."""
    return pod.capacity if pod is not None and offers_capacity(pod) else None


class WorkspaceCache:
    """All known PersistentWorkspaces, and the versions in which they were seen."""

    def __init__(self, publish: Callable[[str, str, Workspace | None], None]) -> None:
        """publish: called with namespace, name and each new value; None when it is gone."""
        self._publish = publish
        self._known: dict[tuple[str, str], WorkspaceObservation] = {}

    def all(self) -> list[WorkspaceObservation]:
        """Every workspace as it was last seen."""
        return list(self._known.values())

    def observe(self, observation: WorkspaceObservation, listed: str = "") -> None:
        """A workspace was seen. An older observation is ignored, unless it is from a later list: `listed`."""
        workspace = observation.workspace
        key = (workspace.namespace, workspace.name)
        known = self._known.get(key)
        if known and older(observation.version, known.version) and not within_list(known.version, listed):
            return
        self._known[key] = observation
        if known is None or known.workspace != workspace:
            self._publish(*key, workspace)

    def gone(self, namespace: str, name: str, uid: str, version: str = "") -> None:
        """Remove a deleted workspace. A newer workspace of the same name stays."""
        known = self._known.get((namespace, name))
        if known is None or (uid and known.workspace.uid and known.workspace.uid != uid):
            return
        if not (version and older(version, known.version)):
            del self._known[namespace, name]
            self._publish(namespace, name, None)

    def listed(
        self, observations: Iterable[WorkspaceObservation], version: str, namespace: str | None
    ) -> None:
        """Apply a complete list: workspaces that it does not contain are removed."""
        present = set()
        for observation in observations:
            present.add((observation.workspace.namespace, observation.workspace.name))
            self.observe(observation, version)
        for key in [key for key in self._known if namespace in (None, key[0]) and key not in present]:
            if not newer_than_list(self._known[key].version, version):
                self.gone(*key, "")
