"""FROZEN: a plugin as it could be written for the first release of host API 1.0. Never edit this file.

It uses every public name, hook, argument and attribute of that release. If a change of the host breaks it,
that change breaks the plugins of other people too.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, ClassVar

from pydantic import BaseModel

from kruntimes_core import (
    Affinity,
    AffinityTerm,
    Capacity,
    FrozenMap,
    InvalidRun,
    LabelSelector,
    LabelSet,
    Operator,
    Pods,
    Ratio,
    Reject,
    Request,
    Requirement,
    Run,
    RuntimePod,
    Snapshot,
    Targets,
    Unavailability,
    WeightedTerm,
    Workspace,
    WorkspacePhase,
    hookimpl,
)

NOISY = LabelSelector(frozenset({Requirement("noisy", Operator.EXISTS)}))


@dataclass(frozen=True)
class Wishes:
    request: Request
    home: str | None
    apart: tuple[AffinityTerm, ...]
    near: tuple[WeightedTerm, ...]


class Veteran:
    class Arguments(BaseModel):
        pause: int = 30

    host_api = ">=1,<2"
    on_by_default = False
    stateful = True
    normalize_keeps_best = True
    provides = frozenset({"capacity"})
    reasons: ClassVar = {
        "Paused": "its pause",
        "Busy": "room in {runtime}",
        "Away": "its home",
        "Held": "a bind",
    }

    def __init__(self, arguments: Arguments) -> None:
        self._pause = timedelta(seconds=arguments.pause)
        self._held: set[tuple[str, str]] = set()

    @hookimpl
    def queue_key(self, run: Run, now: datetime, last: Any) -> tuple[bool, int, datetime]:
        return "urgent" not in run.labels, -run.attempt, max(now, last[2]) if last else now

    @hookimpl
    def prefilter(
        self,
        request: Request,
        labels: LabelSet,
        affinity: Affinity,
        workspace: Workspace | None,
        targets: Targets,
        run: Run,
        snapshot: Snapshot,
    ) -> Wishes:
        assert isinstance(snapshot.pods, Pods)
        assert (run.namespace, run.runtime) == (snapshot.namespace, snapshot.runtime)
        if "forbidden" in run.annotations:
            raise InvalidRun("Forbidden", f"{run.name} is forbidden")
        home = workspace.bound_pod if workspace and workspace.phase is WorkspacePhase.BOUND else None
        noisy = (AffinityTerm(NOISY),) if labels.satisfies(NOISY) and targets.any(NOISY) else ()
        return Wishes(request, home, affinity.required_anti + noisy, affinity.preferred)

    @hookimpl
    def filter(self, pod: RuntimePod, state: Wishes, run: Run, snapshot: Snapshot) -> Reject | None:
        if "pause" in run.labels and run.created and snapshot.now < run.created + self._pause:
            return Reject("Paused", retry_at=run.created + self._pause)
        if state.home not in (None, pod.name):
            return Reject("Away", pinned_elsewhere=True)
        if not pod.available or not pod.fits(state.request):
            return Reject("Busy", "it ends" if pod.unavailable is Unavailability.TERMINATING else pod.node)
        return Reject("Busy") if any(pod.targets.any(term.selector) for term in state.apart) else None

    @hookimpl
    def score(self, pod: RuntimePod, state: Wishes, run: Run, snapshot: Snapshot) -> tuple[int, Ratio]:
        capacity: Capacity = pod.capacity
        usage: FrozenMap[str, int] = snapshot.pods[pod.name].usage
        near = sum(one.weight * pod.targets.count(one.term.selector) for one in state.near)
        return near, Ratio.of(usage.get("runs", 0) + run.request["runs"], int(capacity["runs"]))

    @hookimpl
    def normalize(self, scores: Sequence[Any], state: Wishes, run: Run, snapshot: Snapshot) -> list[int]:
        best = max(scores)
        return [100 if score == best else 0 for score in scores]

    @hookimpl
    def reserve(self, pod: RuntimePod, state: Wishes, run: Run) -> Reject | None:
        if len(self._held) == 2:
            return Reject("Held")
        self._held.add((pod.uid, run.uid))
        return None

    @hookimpl
    def unreserve(self, pod: RuntimePod, state: Wishes, run: Run, bound: bool) -> None:
        self._held.discard((pod.uid, run.uid))
