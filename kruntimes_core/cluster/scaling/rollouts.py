"""Decides when the rollouts that a user's command may have caused are over.

A change reaches the Runtime first, then its Deployment, and then the Pods. Between these steps, everything
looks finished. So a Runtime counts as finished only when Kubernetes has no more of its Pods to delete, and
neither it nor its Deployment has changed for a while. That wait is longest if the platform's controller has
not yet reacted to any change of the Runtime.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from math import inf

from kruntimes_core.cluster.drains import QUIET_SECONDS, Key
from kruntimes_core.cluster.scaling.state import Deployment, Pod, Runtime, State

NO_CHANGE_SECONDS = 30.0
"""A Deployment looks finished until the platform's controller reacts, which usually takes about 2 s."""
NO_REACTION_SECONDS = 90.0
"""The wait once a Runtime has changed. The controller needs up to 50 s to leave a vanished API server."""

_Revision = tuple[str, int] | None


@dataclass(slots=True)
class _Changes:
    """The changes of a Runtime and of its Deployment since the command began."""

    runtime: _Revision
    deployment: _Revision
    seen_at: float = -inf
    """When one of the two was last seen to have changed."""
    unanswered: int = 0
    """How many changes of the Runtime no change of the Deployment has followed.

    The controller may make one change of two, which only costs a longer wait.
    """
    reacted: bool = False
    """Whether a change of the Deployment has followed any change of the Runtime."""
    runtime_was_last: bool = False
    """Whether the Runtime has changed, and the Deployment has not changed since."""
    deployment_changed: bool = False

    @property
    def ignored(self) -> bool:
        """Whether both objects exist, and a change of the Runtime has had no effect of its own."""
        return bool(self.unanswered and self.runtime and self.deployment)

    @property
    def patience(self) -> float:
        """For how many seconds after the last change the Deployment may still change."""
        if self.ignored and not self.reacted:
            return NO_REACTION_SECONDS
        # Even after a reaction, a second change of the same command may still be on its way.
        return QUIET_SECONDS if self.any and not self.unanswered else NO_CHANGE_SECONDS

    @property
    def any(self) -> bool:
        """Whether there was a change."""
        return self.seen_at > -inf

    def note(self, runtime: _Revision, deployment: _Revision, at: float) -> None:
        """Count the changes up to these revisions."""
        runtime_changes = _count_changes(self.runtime, runtime)
        deployment_changes = _count_changes(self.deployment, deployment)
        self.runtime = runtime
        self.deployment = deployment
        self.reacted |= bool(deployment_changes and self.unanswered + runtime_changes)
        self.unanswered = max(self.unanswered + runtime_changes - deployment_changes, 0)
        if runtime_changes or deployment_changes:
            self.seen_at = at
            self.runtime_was_last = not deployment_changes
        self.deployment_changed |= bool(deployment_changes)


class Rollouts:
    """Follows some Runtimes, from before a command until Kubernetes deletes no more of their Pods."""

    def __init__(
        self, keys: Collection[Key], runtimes: Mapping[Key, Runtime], deployments: Mapping[Key, Deployment]
    ) -> None:
        """Begin to follow the Runtimes with these keys.

        runtimes, deployments: the objects as they are before the command.
        """
        self._changes = {key: _Changes(_revision(runtimes, key), _revision(deployments, key)) for key in keys}
        self.followed = frozenset(keys)
        self.unfinished = set(keys)
        """The Runtimes whose Pods Kubernetes may still delete."""
        self.under_way: set[Key] = set()
        """The unfinished Runtimes that wait for a rollout, and not just for a change that may yet arrive."""
        self.late: set[Key] = set()
        """The unfinished Runtimes that have waited a few seconds for the controller's first reaction."""

    @property
    def unchanged(self) -> list[Key]:
        """The Runtimes that have not changed, and neither have their Deployments."""
        return [key for key, changes in self._changes.items() if not changes.any]

    @property
    def without_reaction(self) -> dict[Key, float]:
        """The Runtimes whose Deployments have not followed their last change, and the seconds allowed.

        The controller may be down, and replace their Pods when it returns.
        """
        return {key: changes.patience for key, changes in self._changes.items() if self.lacks_reaction(key)}

    def lacks_reaction(self, key: Key) -> bool:
        """Return whether a Runtime is one of `without_reaction`."""
        changes = self._changes.get(key)
        return changes is not None and changes.ignored and changes.runtime_was_last

    def deployment_changed(self, key: Key) -> bool:
        """Return whether a Runtime's Deployment has changed, which shows that the controller works."""
        return self._changes[key].deployment_changed

    def observe(
        self,
        runtimes: Mapping[Key, Runtime],
        deployments: Mapping[Key, Deployment],
        pods: Sequence[Pod],
        *,
        at: float,
        since: float,
    ) -> None:
        """Update `unfinished`, `under_way` and `late` from one round of lists.

        at: the time of the lists.
        since: from when the controllers have had the chance to react.
        """
        replicas: dict[Key, list[Pod]] = {}
        for pod in pods:
            if pod.is_replica:
                replicas.setdefault(pod.runtime, []).append(pod)
        self.unfinished = set()
        self.under_way = set()
        self.late = set()
        for key, changes in self._changes.items():
            changes.note(_revision(runtimes, key), _revision(deployments, key), at)
            loses_pods = _loses_pods(runtimes.get(key), deployments, replicas.get(key, ()))
            waited = at - max(since, changes.seen_at)
            if loses_pods or waited < changes.patience:
                self.unfinished.add(key)
                if loses_pods or changes.any:
                    self.under_way.add(key)
                if not loses_pods and changes.patience == NO_REACTION_SECONDS and waited > QUIET_SECONDS:
                    self.late.add(key)


def _count_changes(before: _Revision, after: _Revision) -> int:
    """Return how often an object's `spec` has changed. Its creation and its deletion count as one change."""
    if before and after and before[0] == after[0]:
        return abs(after[1] - before[1])
    return int(before != after)


def _loses_pods(runtime: Runtime | None, deployments: Mapping[Key, Deployment], pods: Sequence[Pod]) -> bool:
    """Return whether Kubernetes has yet to delete some of a Runtime's Pods.

    runtime: the Runtime, or None if it is gone.
    """
    if runtime is None:
        return bool(pods)
    state = State(runtime=runtime, pods=tuple(pods), deployments=deployments)
    return state.lags or state.rolling or len(pods) > runtime.replicas


def _revision(objects: Mapping[Key, Runtime] | Mapping[Key, Deployment], key: Key) -> _Revision:
    return objects[key].revision if key in objects else None
