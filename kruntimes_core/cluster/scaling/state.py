"""What `scale` knows of a Runtime and its Pods, and the annotations in which it records its progress."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

from kruntimes_core.model.fields import condition, marked_for_deletion, members, text, texts
from kruntimes_core.model.metadata import UNSCHEDULABLE, is_drained
from kruntimes_core.model.pod import has_ended
from kruntimes_core.model.run import ACTIVE_PHASES, Phase

Object = Mapping[str, Any]
Annotations = dict[str, str | None]
"""Changes of annotations, as in a merge patch: None removes one."""

CLAIM = "kruntimes.io/scaling"
"""On a Runtime: `draining ID` or `removing ID`. The ID is that of one call of the command."""
DRAINING, REMOVING = "draining", "removing"
MARK = "kruntimes.io/drained-by-scale"
"""On a Pod: JSON with the ID of the command, and the earlier values of the annotations that it changes."""
DELETION_COST = "controller.kubernetes.io/pod-deletion-cost"
LOWEST_COST = str(-(2**31))

# A phase of a later API version counts as active.
_INACTIVE = {"", *(phase.value for phase in Phase if phase not in ACTIVE_PHASES)}


class Runtime(NamedTuple):
    """One version of a Runtime."""

    version: str
    replicas: int
    stage: str
    """`DRAINING` or `REMOVING`; empty without a claim."""
    claimed_by: str


class PlacedRun(NamedTuple):
    """A Run that is on a Pod, or has been."""

    name: str
    uid: str
    pod: str
    pod_uid: str
    active: bool
    function: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Pod:
    """One version of a Pod that counts as a replica."""

    name: str
    uid: str
    version: str
    template_hash: str
    ready: bool
    """As a ReplicaSet judges it, which knows nothing of heartbeats."""
    annotations: Mapping[str, str]

    @property
    def drained(self) -> bool:
        """Whether it is closed to new Runs, by a command or by an operator."""
        return is_drained(self.annotations)

    @property
    def goes_first(self) -> bool:
        """Whether it has the lowest deletion cost."""
        return self.annotations.get(DELETION_COST) == LOWEST_COST

    @property
    def marked_by(self) -> str:
        """The ID of the command that drained it; empty if none did."""
        return self._mark.get("id", "")

    def draining(self, command: str, *, goes_first: bool) -> Annotations:
        """The annotations of this Pod while a command drains it."""
        earlier = {key: value for key, value in self._earlier.items() if value is not None}
        return {
            MARK: json.dumps({"id": command, **earlier}),
            UNSCHEDULABLE: "true",
            DELETION_COST: LOWEST_COST if goes_first else earlier.get(DELETION_COST),
        }

    def restored(self) -> Annotations:
        """The annotations as they were before any command. An operator's later reopening stays."""
        return {MARK: None, **self._earlier, **({} if self.drained else {UNSCHEDULABLE: None})}

    @property
    def _earlier(self) -> Annotations:
        source = self._mark if self.marked_by else self.annotations
        return {key: source.get(key) for key in (UNSCHEDULABLE, DELETION_COST)}

    @property
    def _mark(self) -> Mapping[str, str]:
        try:
            return texts(json.loads(self.annotations.get(MARK, "{}")))
        except ValueError:
            return {}  # no command wrote this


@dataclass(frozen=True, slots=True, kw_only=True)
class State:
    """A Runtime, and its Pods as they were just before it was read."""

    runtime: Runtime
    pods: tuple[Pod, ...]

    @property
    def claimed(self) -> list[Pod]:
        """The Pods of the command that has the claim."""
        return [pod for pod in self.pods if pod.marked_by and pod.marked_by == self.runtime.claimed_by]

    @property
    def abandoned(self) -> list[Pod]:
        """The Pods of commands that have lost the claim, and so can no longer lower `replicas`."""
        return [pod for pod in self.pods if pod.marked_by not in ("", self.runtime.claimed_by)]


@dataclass(frozen=True, slots=True, kw_only=True)
class PodRuns:
    """What is on the Pods."""

    runs: Mapping[str, list[PlacedRun]]
    """By the name of the Pod."""
    workspaces: Mapping[str, str]
    """For the name of a Pod, one workspace that is bound to it."""

    def placed_on(self, pod: Pod) -> list[PlacedRun]:
        """Its Runs, ended ones included. A Run without the UID of a Pod means the Pod of that name."""
        return [run for run in self.runs.get(pod.name, ()) if run.pod_uid in ("", pod.uid)]

    def active_on(self, pod: Pod) -> list[PlacedRun]:
        """The Runs that would end with the Pod."""
        return [run for run in self.placed_on(pod) if run.active]

    def lasting_on(self, pod: Pod) -> str:
        """What the Pod has that does not end by itself, in words; empty if nothing."""
        if pod.name in self.workspaces:
            return f"the workspace {self.workspaces[pod.name]}"
        return next((f"the function {run.name}" for run in self.active_on(pod) if run.function), "")


def decode_runtime(obj: Object) -> Runtime:
    """A Runtime, from its object."""
    metadata = members(obj.get("metadata"))
    stage, _, command = texts(metadata.get("annotations")).get(CLAIM, "").partition(" ")
    replicas = members(obj.get("spec")).get("replicas")
    version = text(metadata.get("resourceVersion"))
    return Runtime(version, replicas if isinstance(replicas, int) else 1, stage, command)


def decode_pod(obj: Object) -> Pod | None:
    """None for a Pod that is no replica: it has ended, is being deleted, or has no owner."""
    metadata, status = members(obj.get("metadata")), members(obj.get("status"))
    if has_ended(obj) or marked_for_deletion(metadata) or not metadata.get("ownerReferences"):
        return None
    return Pod(
        name=text(metadata.get("name")),
        uid=text(metadata.get("uid")),
        version=text(metadata.get("resourceVersion")),
        template_hash=texts(metadata.get("labels")).get("pod-template-hash", ""),
        ready=status.get("phase") == "Running"
        and condition(status.get("conditions"), "Ready").get("status") == "True",
        annotations=texts(metadata.get("annotations")),
    )


def decode_run(obj: Object) -> PlacedRun | None:
    """None for a Run without a Pod."""
    metadata, spec, status = (members(obj.get(part)) for part in ("metadata", "spec", "status"))
    if not (pod := text(status.get("assignedPod"))):
        return None
    return PlacedRun(
        name=text(metadata.get("name")),
        uid=text(metadata.get("uid")),
        pod=pod,
        pod_uid=text(status.get("assignedPodUID")),
        active=text(status.get("phase")) not in _INACTIVE,
        function=members(spec.get("mode")).get("function") is not None,
    )
