"""What `scale` and `drain` know of Runtimes and Pods, and the annotations that record their progress."""

import json
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from kruntimes_core.cluster.drains import Key, is_guarded, selects_replicas
from kruntimes_core.model.fields import Object, condition, marked_for_deletion, members, text, texts
from kruntimes_core.model.metadata import (
    DELETION_COST,
    DRAIN_MARK,
    SCALE_MARK,
    UNSCHEDULABLE,
    is_drained,
    is_retired,
)
from kruntimes_core.model.pod import RUNTIME_LABEL, RUNTIMED_READY, has_ended

Annotations = dict[str, str | None]
"""Changes of annotations, as in a merge patch: None removes one."""

CLAIM = "kruntimes.io/scaling"
"""On a Runtime: `draining ID` or `removing ID`. The ID is that of one attempt of `scale`."""
DRAINING = "draining"
REMOVING = "removing"
LOWEST_COST = str(-(2**31))

GIVEN_UP = "given-up"
"""In the mark of `drain`, in place of the ID of a call that has ended before it could reopen the Pod."""
NO_REACTION = "no-reaction"
"""Like `GIVEN_UP`, for a call whose change of the Runtime has not reached the Deployment."""

READY_RANK = (True, 3)
"""The `Pod.rank` of a ready Pod, which is the highest."""
_PENDING_RANK = 0
_PHASE_RANKS = {"Unknown": 1, "Running": 2}


class Runtime(NamedTuple):
    """One version of a Runtime."""

    key: Key
    version: str
    revision: tuple[str, int]
    """Its UID and its generation, which change with its `spec` and not with annotations or status."""
    replicas: int
    stage: str
    """`DRAINING` or `REMOVING`; empty without a claim."""
    claimed_by: str
    template: str = ""
    """Its `spec` without `replicas`, as JSON."""
    release: Key = ("", "")
    """The namespace and the name of the Helm release that has installed it, if one has."""


class Deployment(NamedTuple):
    """One version of the Deployment that the platform's controller keeps for a Runtime."""

    runtime: Key
    revision: tuple[str, int]
    replicas: int
    observed: bool
    """Whether Kubernetes has seen the current `spec`. Until then, the status is about an earlier one."""
    rolling: bool
    """Whether some of its Pods have an earlier template."""
    refused: bool
    """Whether the API server refuses its new Pods, as a ResourceQuota does."""
    unschedulable: bool = False
    """Whether it is rolling, and no node can take one of its Pods."""
    problem: str | None = None
    """Why a new Pod does not start, in words; None if nothing is known."""
    template: str = ""
    """Its `spec.template`, as JSON."""

    def follows(self, runtime: Runtime) -> bool:
        """Return whether the controllers have seen the Runtime's current size."""
        return self.observed and self.replicas == runtime.replicas

    def with_problems_of(self, pods: Iterable[Pod]) -> Deployment:
        """Return a copy that says which of its Pods blocks its rollout, if one does."""
        stuck = [pod for pod in pods if pod.is_replica and pod.runtime == self.runtime and pod.problem]
        if self.refused or not (self.rolling and stuck):
            return self
        pod = max(stuck, key=lambda pod: not pod.node)
        return self._replace(unschedulable=not pod.node, problem=f"its Pod {pod.name} {pod.problem}")


@dataclass(frozen=True, slots=True, kw_only=True)
class Pod:
    """One version of a Runtime Pod that has not ended, and is not being deleted."""

    namespace: str
    name: str
    title: str
    """Its name in messages, which includes its namespace if the command works in all namespaces."""
    uid: str
    version: str
    runtime: Key
    is_replica: bool
    """Whether the Runtime's Deployment counts it. Somebody may also have started a Runtime Pod otherwise."""
    retired: bool = False
    """Whether the guard will delete it. It is then no replica, and no command marks or reopens it."""
    node: str
    template_hash: str
    rank: tuple[bool, int]
    """A ReplicaSet deletes Pods of a lower rank first. The deletion cost decides only between equal ranks."""
    annotations: Mapping[str, str]
    problem: str | None = None
    """Why it does not start, as the end of a sentence; None if Kubernetes reports no problem."""

    @property
    def ready(self) -> bool:
        """Whether it is ready as a ReplicaSet judges it, which knows nothing of heartbeats."""
        return self.rank == READY_RANK

    @property
    def cannot_start(self) -> bool:
        """Whether it is Pending because of a problem, such as a lack of nodes or a missing image."""
        return bool(self.problem) and self.rank[1] == _PENDING_RANK

    @property
    def drained(self) -> bool:
        """Whether it is closed to new Runs, by a command or by an operator."""
        return is_drained(self.annotations)

    @property
    def goes_first(self) -> bool:
        """Whether it has the lowest deletion cost."""
        return self.annotations.get(DELETION_COST) == LOWEST_COST

    # The mark of `scale`

    @property
    def scaled_by(self) -> str:
        """The ID of the `scale` that drained it; empty if none did."""
        return self._mark(SCALE_MARK).get("id", "")

    def with_scale(self, command: str, *, goes_first: bool) -> Annotations:
        """Return the annotations of this Pod while `scale` drains it."""
        earlier = {key: value for key, value in self._before_scale.items() if value is not None}
        return {
            SCALE_MARK: json.dumps({"id": command, **earlier}),
            UNSCHEDULABLE: "true",
            DELETION_COST: LOWEST_COST if goes_first else earlier.get(DELETION_COST),
        }

    def without_scale(self) -> Annotations:
        """Return the annotations as they were before any `scale`. An operator's later reopening stays."""
        restored: Annotations = {SCALE_MARK: None, **self._before_scale}
        if not self.drained:
            restored[UNSCHEDULABLE] = None
        return restored

    @property
    def _before_scale(self) -> Annotations:
        source = self._mark(SCALE_MARK) if self.scaled_by else self.annotations
        return {key: source.get(key) for key in (UNSCHEDULABLE, DELETION_COST)}

    # The mark of `drain`

    @property
    def drained_by(self) -> list[str]:
        """The IDs of the calls of `drain` that need it drained. Reopening it with kubectl ends them all."""
        return self._mark(DRAIN_MARK).get("ids", "").split() if self.drained else []

    def with_drain(self, command: str) -> Annotations:
        """Return the annotations of this Pod while a call of `drain` drains it, beside any others."""
        return self._drain_marks([*self.drained_by, command])

    def with_drain_given_up(self, command: str, mark: str = GIVEN_UP) -> Annotations:
        """Return the annotations after a call of `drain` that has to leave this Pod drained."""
        return self._drain_marks([mark if drain_id == command else drain_id for drain_id in self.drained_by])

    def without_drains(self, commands: Collection[str]) -> Annotations:
        """Return the annotations after these calls of `drain`. The last one to leave reopens the Pod."""
        if others := [drain_id for drain_id in self.drained_by if drain_id not in commands]:
            return self._drain_marks(others)
        return {DRAIN_MARK: None, UNSCHEDULABLE: self._before_drain}

    def _drain_marks(self, commands: Collection[str]) -> Annotations:
        """Return the annotations that keep this Pod drained for these calls of `drain`."""
        mark = {"ids": " ".join(sorted({*commands})), UNSCHEDULABLE: self._before_drain}
        return {DRAIN_MARK: json.dumps(texts(mark)), UNSCHEDULABLE: "true"}

    @property
    def _before_drain(self) -> str | None:
        """The value that the annotation `UNSCHEDULABLE` had before any `drain`."""
        return (self._mark(DRAIN_MARK) if self.drained_by else self.annotations).get(UNSCHEDULABLE)

    def _mark(self, key: str) -> Mapping[str, str]:
        """Decode the JSON in the annotation `key`. The result is empty if it is missing or invalid."""
        try:
            return texts(json.loads(self.annotations.get(key, "{}")))
        except ValueError:
            return {}  # no command wrote this


@dataclass(frozen=True, slots=True, kw_only=True)
class State:
    """A Runtime, and its replicas and the Deployments of its namespace as they were just before."""

    runtime: Runtime
    pods: tuple[Pod, ...]
    deployments: Mapping[Key, Deployment]
    """The Deployments by their Runtime. It is empty if they cannot be read."""
    retired: tuple[Pod, ...] = ()
    """The Runtime's retired Pods, which are no longer replicas."""

    @property
    def deployment(self) -> Deployment | None:
        """The Runtime's own Deployment, if it is known."""
        return self.deployments.get(self.runtime.key)

    @property
    def lags(self) -> bool:
        """Whether the Deployment shows that a controller has yet to react to a change."""
        return self.deployment is not None and not self.deployment.follows(self.runtime)

    @property
    def rolling(self) -> bool:
        """Whether a rollout is under way. The Pods alone do not show one whose first new Pod is refused."""
        mixed = len({pod.template_hash for pod in self.pods}) > 1
        return mixed or (self.deployment is not None and self.deployment.rolling)

    @property
    def claimed(self) -> list[Pod]:
        """The Pods of the `scale` that has the claim."""
        return [pod for pod in self.pods if pod.scaled_by and pod.scaled_by == self.runtime.claimed_by]

    @property
    def abandoned(self) -> list[Pod]:
        """The Pods of each `scale` that has lost the claim, and so can no longer lower `replicas`."""
        return [pod for pod in self.pods if pod.scaled_by not in ("", self.runtime.claimed_by)]


def decode_runtime(obj: Object) -> Runtime:
    """Return the Runtime that an object describes."""
    metadata = members(obj.get("metadata"))
    spec = members(obj.get("spec"))
    annotations = texts(metadata.get("annotations"))
    stage, _, command = annotations.get(CLAIM, "").partition(" ")
    return Runtime(
        key=(text(metadata.get("namespace")), text(metadata.get("name"))),
        version=text(metadata.get("resourceVersion")),
        revision=_revision(metadata),
        replicas=_number(spec.get("replicas"), 1),
        stage=stage,
        claimed_by=command,
        template=_as_json({key: value for key, value in spec.items() if key != "replicas"}),
        release=(
            annotations.get("meta.helm.sh/release-namespace", ""),
            annotations.get("meta.helm.sh/release-name", ""),
        ),
    )


def decode_deployment(obj: Object) -> Deployment | None:
    """Return the Deployment that an object describes, or None if it is not that of a Runtime."""
    metadata, spec, status = (members(obj.get(part)) for part in ("metadata", "spec", "status"))
    selected = texts(members(spec.get("selector")).get("matchLabels"))
    if not selects_replicas(selected):
        return None
    failure = condition(status.get("conditions"), "ReplicaFailure")
    # The other reason is `FailedDelete`, which each refusal of the guard causes.
    refused = (failure.get("status"), failure.get("reason")) == ("True", "FailedCreate")
    return Deployment(
        runtime=(text(metadata.get("namespace")), selected[RUNTIME_LABEL]),
        revision=_revision(metadata),
        replicas=_number(spec.get("replicas"), 1),
        observed=_number(status.get("observedGeneration")) >= _number(metadata.get("generation")),
        rolling=_number(status.get("updatedReplicas")) != _number(status.get("replicas")),
        refused=refused,
        problem=f"its new Pods are refused{_detail(failure.get('message'))}" if refused else None,
        template=_as_json(spec.get("template")),
    )


def decode_pod(obj: Object, *, with_namespace: bool) -> Pod | None:
    """Return the Pod that an object describes, or None if it cannot get a Run.

    with_namespace: whether its title begins with its namespace.
    """
    metadata, spec, status = (members(obj.get(part)) for part in ("metadata", "spec", "status"))
    labels = texts(metadata.get("labels"))
    conditions = status.get("conditions")
    retired = is_retired(labels) and is_guarded(obj)
    is_replica = selects_replicas(labels) and bool(metadata.get("ownerReferences")) and not retired
    # Other applications use the label `runtime` too, but their Pods send no heartbeat.
    is_unrelated = not is_replica and not condition(conditions, RUNTIMED_READY)
    if is_unrelated or has_ended(obj) or marked_for_deletion(metadata):
        return None
    namespace = text(metadata.get("namespace"))
    name = text(metadata.get("name"))
    node = text(spec.get("nodeName"))
    phase = text(status.get("phase"))
    ready = phase == "Running" and condition(conditions, "Ready").get("status") == "True"
    return Pod(
        namespace=namespace,
        name=name,
        title=f"{namespace}/{name}" if with_namespace else name,
        uid=text(metadata.get("uid")),
        version=text(metadata.get("resourceVersion")),
        runtime=(namespace, labels.get(RUNTIME_LABEL, "")),
        is_replica=is_replica,
        retired=retired,
        node=node,
        template_hash=labels.get("pod-template-hash", ""),
        # The order of `ActivePodsWithRanks` in Kubernetes' package `controller`.
        rank=READY_RANK if ready else (bool(node), _PHASE_RANKS.get(phase, _PENDING_RANK)),
        annotations=texts(metadata.get("annotations")),
        problem=None if ready else _problem(status),
    )


def _problem(status: Object) -> str | None:
    """Return why a Pod does not start, or None if its status gives no reason."""
    scheduled = condition(status.get("conditions"), "PodScheduled")
    if scheduled.get("status") == "False":
        return f"cannot be scheduled{_detail(scheduled.get('message'))}"
    for kind in ("initContainerStatuses", "containerStatuses"):
        containers = status.get(kind)
        if isinstance(containers, list):
            for container in containers:
                state = members(members(container).get("state"))
                reason = text(members(state.get("waiting")).get("reason"))
                if reason not in ("", "ContainerCreating", "PodInitializing"):
                    return f"does not start{_detail(reason)}"
    return None


def _detail(message: object) -> str:
    """Format a message as a one-line remark in parentheses. An empty message stays empty."""
    return f" ({' '.join(text(message).split())})" if text(message) else ""


def _as_json(value: object) -> str:
    return json.dumps(value, sort_keys=True) if value else ""


def _revision(metadata: Object) -> tuple[str, int]:
    return text(metadata.get("uid")), _number(metadata.get("generation"))


def _number(value: object, default: int = 0) -> int:
    return value if isinstance(value, int) else default
