"""Works out which Pods a Runtime had while the Runs of a cluster's trace arrived.

A cluster has no record of its former sizes. There are two sources: the creation times of the Pods that still
exist, and the name of the Pod on which each Run ran. Creation times alone would mislead, because after a
rollout or a scale-down the earlier Runs would find too few Pods, or none.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from itertools import cycle
from math import inf
from typing import NamedTuple

from kruntimes_core.model.messages import counted
from kruntimes_core.model.pod import RuntimePod, offers_capacity
from kruntimes_core.model.times import format_time
from kruntimes_core.simulation.cluster_objects import ClusterObjects, Note
from kruntimes_core.simulation.model_pods import as_available, model_pods
from kruntimes_core.simulation.workload import Arrival, Pool, WorkloadPod, pods_by_pool

_RESOLUTION_SECONDS = 1
"""A cluster cuts its times to whole seconds, so each was really up to this much later."""


class _Use(NamedTuple):
    """When real Runs used one Pod, in seconds from the first arrival."""

    first_start: float
    last_start: float
    last_end: float
    first_known_start: float
    """A retried Run has no real wait, so it counts for the other times as if it had started at once."""


def pods_over_time(
    cluster: ClusterObjects, rows: Sequence[Arrival], began: datetime, note: Note
) -> list[WorkloadPod]:
    """Return the Pods with the times at which they joined and left, including those that were deleted.

    rows: the Runs as the trace has them.
    began: when the first of them really arrived.

    A Runtime keeps its Pods as they are, unless some have a creation time and some Runs have a real Pod.
    """
    uses = _uses(rows)
    # The Pods may have been listed long after the Runs, and a waiting Run should not wait for that long.
    last = max(row.at + (row.real_wait or 0) for row in rows)
    created = {uid: min((time - began).total_seconds(), last) for uid, time in cluster.pods_created.items()}
    names = {(workload_pod.pod.namespace, workload_pod.pod.name) for workload_pod in cluster.pods}
    found: list[WorkloadPod] = []
    for pool, pods in pods_by_pool(cluster.pods).items():
        if pool not in uses or not any(pod.uid in created for pod in pods):
            found += map(WorkloadPod, pods)
            continue
        existing = [_existing_pod(pod, created.get(pod.uid, 0), uses[pool].get(pod.name)) for pod in pods]
        deleted = _deleted_pods(
            pods, {name: use for name, use in uses[pool].items() if (pool[0], name) not in names}
        )
        for line in _notes(pool, existing, deleted, uses[pool], began):
            note(line)
        found += [*existing, *deleted]
    return found


def _uses(rows: Sequence[Arrival]) -> dict[Pool, dict[str, _Use]]:
    """Return when real Runs used each Pod, by pool and by the Pod's name."""
    uses: dict[Pool, dict[str, _Use]] = {}
    for row in rows:
        if row.real_pod is not None:
            start = row.at + (row.real_wait or 0)
            known = inf if row.real_wait is None else start
            end = start + row.lasts if row.lasts < inf else start  # A missing duration counts as 0 too.
            by_name = uses.setdefault(row.template.pool, {})
            use = by_name.get(row.real_pod, _Use(start, start, end, known))
            by_name[row.real_pod] = _Use(
                min(use.first_start, start),
                max(use.last_start, start),
                max(use.last_end, end),
                min(use.first_known_start, known),
            )
    return uses


def _existing_pod(pod: RuntimePod, created: float, use: _Use | None) -> WorkloadPod:
    """Let a Pod join at its creation. If it takes no Runs now, it did so until its last Run started."""
    # A Run can seem to be earlier than its Pod if clocks differ, or if a former Pod had the same name.
    joins = max(0.0, min(created, use.first_known_start if use else inf))
    if use is None or offers_capacity(pod):
        return WorkloadPod(pod, joins)
    return WorkloadPod(as_available(pod), joins, max(joins, use.last_start) + _RESOLUTION_SECONDS)


def _deleted_pods(existing: Sequence[RuntimePod], uses: Mapping[str, _Use]) -> list[WorkloadPod]:
    """Model each deleted Pod as a copy of an existing one, which is present only while real Runs used it."""
    return [
        WorkloadPod(
            replace(as_available(model), name=name, uid=f"{model.namespace}/{name}"),
            use.first_start,
            use.last_end + _RESOLUTION_SECONDS,
        )
        for (name, use), model in zip(uses.items(), cycle(model_pods(existing)))
    ]


def _notes(
    pool: Pool,
    existing: Sequence[WorkloadPod],
    deleted: Sequence[WorkloadPod],
    uses: Mapping[str, _Use],
    began: datetime,
) -> Iterator[str]:
    """Yield notes about the Pods that join late, and about the period in which the size is unknown."""

    def time(seconds: float) -> str:
        return format_time(began + timedelta(seconds=seconds))

    runtime = "/".join(pool)
    late = [workload_pod for workload_pod in existing if workload_pod.joins]
    if late:
        first = min(late, key=lambda workload_pod: workload_pod.joins)
        yield (
            f"added {counted(len(late), 'Pod')} of the Runtime {runtime} later than the start,"
            f" by creation time (first: {first.pod.name}, simulated from {time(first.joins)})"
        )
    left = [uses[pod.name] for pod, _, leaves in (*existing, *deleted) if leaves is not None]
    if left:
        since = min(use.first_start for use in left)
        until = max(use.last_end for use in left)
        yield (
            f"warning: the size of the Runtime {runtime} is unknown from {time(since)} to {time(until)}, when"
            f" Runs used {counted(len(left), 'Pod')} that cannot take Runs now; each such Pod is simulated"
            " only until its last real Run: choose a fixed size with --pods"
        )
