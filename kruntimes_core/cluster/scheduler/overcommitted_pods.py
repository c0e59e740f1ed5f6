"""Counts and logs overcommitted Pods, whose Runs use more capacity than the Pod advertises.

This can happen although the scheduler checks capacity. The network may delay a bind of a former leader until
the new leader has filled the Pod (see docs/design/leader-election.md), or a Pod's owner may lower its
capacity. The scheduler can prevent neither, so this module detects the result in the lists and watches.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass

from kruntimes_core.cluster.client.resources import PODS, RUNS, ApiResource
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.cluster.observer import Observer
from kruntimes_core.engine import events
from kruntimes_core.engine.cache import Allocation, Allocations, PodKey
from kruntimes_core.model.metadata import version_number
from kruntimes_core.model.pod import PodObservation, RuntimePod
from kruntimes_core.model.run import Run, RunObservation
from kruntimes_core.model.selectors import LabelSet

_NO_LABELS = LabelSet()
_NEVER = 10**41
"""Larger than any version."""


@dataclass(frozen=True, slots=True)
class _Suspect:
    """A Pod that looks overcommitted and was not before, or the other way round."""

    version: int
    """The version by which all changes behind the suspicion had happened."""
    over: tuple[str, ...]
    run: Run | None
    """The Run whose event raised the suspicion, if any."""


class OvercommittedPods(Observer):
    """Counts how often a Pod became overcommitted.

    The watches of Runs and of Pods are seldom at the same version, and a Run that was read alone is ahead of
    both. A mixture of versions can show a state that never existed. So this class uses only lists and
    watches, and counts a Pod only once both watches have reached the version at which it first looked
    overcommitted. If its capacity has not changed by then, it really was overcommitted at that version.

    A watch in which nothing happens may stay behind for long: its bookmarks are then of an old version. So
    while a Pod is suspected, `behind` says that a list is needed.
    """

    def __init__(
        self,
        log: Log,
        namespaces: Sequence[str] | None = None,
        begins: Callable[[RuntimePod, Run | None], None] | None = None,
    ) -> None:
        """Begin with no known Pods.

        namespaces: those that have watches of their own, or None if the watches are cluster-wide.
        begins: is called when a Pod becomes overcommitted, with the Run whose event showed it, if any.
        """
        self._log = log
        self._callback = begins
        scopes = (None,) if namespaces is None else namespaces
        self._watched = {scope: _WatchedNamespaces(self._report_overcommitted) for scope in scopes}
        self._cluster_wide = self._watched.get(None)
        self.count = 0

    def after(self, event: events.Event) -> None:
        """Handle an event of a list or a watch. This checks only the Pods that the event changes."""
        match event:
            case events.RunObserved(observation):
                self._watched_for(observation.run.namespace).run_observed(observation)
            case events.RunGone():
                self._watched_for(event.namespace).run_gone(event.namespace, event.name, event.version)
            case events.RunsListed():
                self._watched_for(event.namespace).runs_listed(event.observations, event.version)
            case events.PodObserved(observation):
                self._watched_for(observation.pod.namespace).pod_observed(
                    observation.pod, observation.version
                )
            case events.PodGone():
                self._watched_for(event.namespace).pod_gone(event.namespace, event.name, event.version)
            case events.PodsListed():
                self._watched_for(event.namespace).pods_listed(event.observations, event.version)

    def reached(self, resource: ApiResource, namespace: str | None, version: str) -> None:
        """Record a bookmark, which says that the watch has shown all events up to this version."""
        if resource in (RUNS, PODS):
            self._watched_for(namespace).bookmark(resource, version)

    def behind(self, resource: ApiResource, namespace: str | None) -> bool:
        """Return whether a list is needed, because a watch is too far behind to confirm a suspected Pod."""
        return resource in (RUNS, PODS) and self._watched_for(namespace).behind(resource)

    def _watched_for(self, namespace: str | None) -> _WatchedNamespaces:
        return self._cluster_wide or self._watched[namespace]

    def _report_overcommitted(self, pod: RuntimePod, over: Iterable[str], run: Run | None) -> None:
        self.count += 1
        self._log.warning(
            "a pod is over its capacity", pod=f"{pod.namespace}/{pod.name}", resources=", ".join(over)
        )
        if self._callback is not None:
            self._callback(pod, run)


def _ordered(version: str) -> int:
    """Return a version as a number. A version that cannot be ordered counts as newer than all others."""
    return version_number(version) or _NEVER


class _WatchedNamespaces:
    """The Runs and the Pods of the same namespaces, each exactly as it was at the version of its watch."""

    def __init__(self, report: Callable[[RuntimePod, Iterable[str], Run | None], None]) -> None:
        self._report_overcommitted = report
        self._allocations = Allocations()
        """The capacity that active Runs use, by namespace and name of the Run."""
        self._pods: dict[PodKey, RuntimePod] = {}
        self._reached: dict[ApiResource, int | None] = {RUNS: None, PODS: None}
        """The version that each watch has reached. It is None before the first list, and from a version that
        cannot be ordered until the next list."""
        self._suspects: dict[PodKey, _Suspect] = {}
        """The suspected Pods, in the order of their versions."""
        self._overcommitted: set[PodKey] = set()
        """The Pods that were overcommitted when both watches had last reached one version."""

    # Runs

    def run_observed(self, observation: RunObservation) -> None:
        """Apply a Run that was added or modified."""
        if self._advance(RUNS, observation.version):
            self._update_suspects(self._apply_run(observation), observation.run)
            self._confirm_suspects()

    def run_gone(self, namespace: str, name: str, version: str) -> None:
        """Free the capacity of a Run that was deleted."""
        if self._advance(RUNS, version):
            self._update_suspects(self._allocate((namespace, name), None))
            self._confirm_suspects()

    def runs_listed(self, observations: Iterable[RunObservation], version: str) -> None:
        """Apply a complete list, which shows the resulting state but not the steps that led there."""
        missing = set(self._allocations)
        changed: list[PodKey] = []
        newest: dict[PodKey, int] = {}
        for observation in observations:
            missing.discard((observation.run.namespace, observation.run.name))
            changed += self._apply_run(observation)
            pod = (observation.run.namespace, observation.assigned_pod or "")
            if pod in self._suspects and observation.active:
                newest[pod] = max(newest.get(pod, 0), _ordered(observation.version))
        for run in missing:
            changed += self._allocate(run, None)
        self._finish_list(RUNS, version, changed, newest)

    def _apply_run(self, observation: RunObservation) -> list[PodKey]:
        """Record the capacity that an observed Run uses, and return the Pods whose usage changed."""
        run = observation.run
        pod = observation.assigned_pod
        allocation = None
        if pod is not None and observation.active:
            allocation = Allocation(
                run.namespace, pod, observation.assigned_pod_uid, observation.uses, _NO_LABELS
            )
        return self._allocate((run.namespace, run.name), allocation)

    def _allocate(self, run: tuple[str, str], allocation: Allocation | None) -> list[PodKey]:
        """Set the capacity that a Run uses, and return the Pods whose usage changed."""
        changes = self._allocations.replace(run, allocation)
        return [(changed.namespace, changed.pod_name) for changed, _ in changes]

    # Pods

    def pod_observed(self, pod: RuntimePod, version: str) -> None:
        """Apply a Pod that was added or modified."""
        if self._advance(PODS, version):
            self._update_suspects(self._set_pod((pod.namespace, pod.name), pod))
            self._confirm_suspects()

    def pod_gone(self, namespace: str, name: str, version: str) -> None:
        """Remove a Pod that was deleted, or is no longer a Runtime Pod."""
        if self._advance(PODS, version):
            self._set_pod((namespace, name), None)
            self._confirm_suspects()

    def pods_listed(self, observations: Iterable[PodObservation], version: str) -> None:
        """Apply a complete list of Pods, and remove those that are not in it."""
        missing = set(self._pods)
        changed: list[PodKey] = []
        newest: dict[PodKey, int] = {}
        for observation in observations:
            key = (observation.pod.namespace, observation.pod.name)
            missing.discard(key)
            changed += self._set_pod(key, observation.pod)
            if key in self._suspects:
                newest[key] = _ordered(observation.version)
        for key in missing:
            self._set_pod(key, None)
        self._finish_list(PODS, version, changed, newest)

    def _set_pod(self, key: PodKey, pod: RuntimePod | None) -> list[PodKey]:
        """Set or remove a Pod. Return its key if the Pod is new, or its capacity changed."""
        before = self._pods.get(key)
        if pod is None:
            self._pods.pop(key, None)
        else:
            self._pods[key] = pod
        if before is None or pod is None or before.uid != pod.uid:
            self._overcommitted.discard(key)
        elif before.capacity == pod.capacity:
            return []
        self._suspects.pop(key, None)
        return [key] if pod is not None else []

    # Versions

    def bookmark(self, resource: ApiResource, version: str) -> None:
        """Advance a watch to the version of a bookmark, and judge the suspected Pods."""
        number = version_number(version)
        reached = self._reached[resource]
        if number is not None and reached is not None and number > reached:
            self._reached[resource] = number
            self._confirm_suspects()

    def _advance(self, resource: ApiResource, version: str) -> bool:
        """Advance a watch to the version of its next event. Return False if that event is outdated."""
        number = version_number(version)
        reached = self._reached[resource]
        if number is None or reached is None:
            self._reached[resource] = None
            return True
        if number <= reached:
            return False
        # Events arrive in order, so the known state was true up to the version just before this one.
        # Confirm the suspicions up to there first, because this event may remove their cause.
        self._reached[resource] = number - 1
        self._confirm_suspects()
        self._reached[resource] = number
        return True

    def behind(self, resource: ApiResource) -> bool:
        """Return whether a Pod that looks overcommitted cannot be judged, because of this watch."""
        reached = self._reached[resource]
        return reached is not None and any(
            suspect.over and reached < suspect.version < _NEVER for suspect in self._suspects.values()
        )

    def _finish_list(
        self, resource: ApiResource, version: str, changed: Iterable[PodKey], newest: Mapping[PodKey, int]
    ) -> None:
        """Advance a watch to the version of a list that was applied, and judge the Pods again.

        newest: for each suspect, the newest listed version that concerns it. A suspicion stays if nothing
        changed since it arose; all other Pods are examined again.
        """
        self._reached[resource] = version_number(version)
        suspects = self._suspects
        self._suspects = {}
        for key, suspect in suspects.items():
            same = suspect.over and suspect.over == self._exceeded_resources(key)
            if same and newest.get(key, _NEVER) <= suspect.version < _NEVER:
                self._suspects[key] = suspect
        self._update_suspects({*changed, *suspects})
        self._confirm_suspects()

    # Judging

    def _update_suspects(self, pods: Iterable[PodKey], run: Run | None = None) -> None:
        """Suspect each Pod that looks different from how it was last judged.

        run: whose change shows it.
        """
        for key in pods:
            over = self._exceeded_resources(key)
            suspect = self._suspects.get(key)
            if bool(over) == (key in self._overcommitted):
                self._suspects.pop(key, None)
            elif suspect is None or suspect.over != over:
                self._suspects.pop(key, None)
                self._suspects[key] = _Suspect(self._newest_version(), over, run)

    def _exceeded_resources(self, key: PodKey) -> tuple[str, ...]:
        """Return the resources whose known usage exceeds the Pod's known capacity."""
        pod = self._pods.get(key)
        if pod is None:
            return ()
        usage = self._allocations.on_pod(pod.namespace, pod.name, pod.uid).usage
        return tuple(name for name, used in usage.items() if used > pod.capacity.get(name, 0))

    def _newest_version(self) -> int:
        return max(_NEVER if reached is None else reached for reached in self._reached.values())

    def _confirm_suspects(self) -> None:
        """Confirm the suspicions that are still true, once both watches have reached their version."""
        while self._suspects:
            key, suspect = next(iter(self._suspects.items()))
            if any(reached is None or reached < suspect.version for reached in self._reached.values()):
                return
            del self._suspects[key]
            if suspect.over:
                self._overcommitted.add(key)
                self._report_overcommitted(self._pods[key], suspect.over, suspect.run)
            else:
                self._overcommitted.discard(key)
