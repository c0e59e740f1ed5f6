"""Provides the Pods of a simulation, by reading them from a dump or by creating identical ones."""

import sys
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from fractions import Fraction
from itertools import cycle

from kruntimes_core.model.decode import Decoder
from kruntimes_core.model.messages import InputError, counted, plural, similar_object
from kruntimes_core.model.pod import DEFAULT_RUNS
from kruntimes_core.model.quantity import capacity_amount
from kruntimes_core.model.workspace import Workspace
from kruntimes_core.planner.manifest_reader import Reader, ReplayGaps
from kruntimes_core.planner.sources import DUMP_COMMAND, read_sources
from kruntimes_core.planner.watched_input import WatchedInput
from kruntimes_core.simulation.model_pods import model_pods
from kruntimes_core.simulation.workload import (
    DEFAULT_NAMESPACE,
    DEFAULT_RUNTIME,
    MOST_PODS,
    Pool,
    Workload,
    WorkloadPod,
    equal_pods,
    pods_by_pool,
)

Note = Callable[[str], None]
"""Tells the user something about the input."""

# The defaults are the same as in `kruntimes dev`.
_DEFAULT_PODS = 3
_DEFAULT_CAPACITY = {"runs": 4, "cpu": 8}
_MAX_RESOURCE_WARNINGS = 5


@dataclass(frozen=True, slots=True)
class ClusterObjects:
    """Idle Pods, the other objects that came with them, and the files that they were read from."""

    pods: Sequence[WorkloadPod] = ()
    workspaces: Sequence[Workspace] = ()
    files: Sequence[str] = ()
    watched: WatchedInput = field(default_factory=lambda: WatchedInput(follows_dump=False))
    dumped_configurations: tuple[object, ...] = ()
    """The unchecked `configuration` of each state dump among the files."""
    replay_gaps: ReplayGaps = field(default_factory=ReplayGaps)

    @property
    def pods_created(self) -> dict[str, datetime]:
        """When each Pod was created, by its UID, if the files say so."""
        return {pod.uid: pod.created for pod, _, _ in self.pods if pod.created is not None}

    @property
    def pool(self) -> Pool:
        """The namespace and Runtime for Runs that specify none.

        Each is the value that all Pods share, or the default if the Pods differ.
        """
        namespaces = {workload_pod.pod.namespace for workload_pod in self.pods}
        runtimes = {workload_pod.pod.runtime for workload_pod in self.pods}
        return (
            namespaces.pop() if len(namespaces) == 1 else DEFAULT_NAMESPACE,
            runtimes.pop() if len(runtimes) == 1 else DEFAULT_RUNTIME,
        )

    def with_objects(self, filename: str) -> ClusterObjects:
        """Return a copy in which the plugins' watches also see the manifests of a file or folder.

        Raises: `InputError` if the manifests cannot be read.
        """
        sources = tuple(read_sources([filename], sys.stdin.buffer))
        for source in sources:  # A broken file is reported even if no plugin needs it.
            list(Reader(Decoder()).read(source))
        return replace(self, watched=replace(self.watched, sources=(*self.watched.sources, *sources)))

    def note_missing(self, pools: Sequence[Pool], note: Note) -> None:
        """Warn if some Runs have no Pod at all. The cause is often a namespace that was left out."""
        present = pods_by_pool(self.pods)
        missing = [pool for pool in pools if pool not in present]
        if missing:
            namespace, runtime = missing[0]
            more = f", and {len(missing) - 1} more" if missing[1:] else ""
            note(f"warning: there are no Pods of the Runtime {runtime} in the namespace {namespace}{more}")

    def of_equal_pods(
        self, pools: Sequence[Pool], number: int | None, capacity: Mapping[str, str] | None, note: Note
    ) -> ClusterObjects:
        """Return a copy in which identical Pods replace those of each pool, and take their Nodes in turn.

        number: how many Pods each pool gets. The default is the number of its available Pods.
        capacity: what each Pod offers. The default is the capacity of the pool's first Pod.
        """
        if len(pools) * (number or _DEFAULT_PODS) > MOST_PODS:
            most = f"{MOST_PODS:,} {plural(MOST_PODS, 'Pod')}"
            raise InputError(f"a simulation has at most {most} in all: lower --pods")
        present = pods_by_pool(self.pods)
        if any(pool not in present for pool in pools):
            if number is None:
                note(f"simulating {counted(_DEFAULT_PODS, 'Pod')} for each Runtime: choose with --pods or -f")
            if capacity is None:
                note("each Pod offers runs=4,cpu=8: choose with --capacity")
        given: Mapping[str, int | Fraction] | None = None
        if capacity is not None:
            parsed = {name: capacity_amount(text) for name, text in capacity.items()}
            amounts = {name: amount for name, amount in parsed.items() if amount}
            given = {"runs": DEFAULT_RUNS, **amounts}
            if "runs" not in capacity:
                note(f"--capacity names no runs, so each Pod takes {counted(DEFAULT_RUNS, 'Run')} at a time")
        pods: list[WorkloadPod] = []
        for pool in pools:
            own = present.get(pool, [])
            known = model_pods([pod for pod in own if pod.available] or own)
            if not given and len({pod.capacity for pod in known}) > 1:
                note(f"the Pods of {'/'.join(pool)} differ, so all are simulated like {known[0].name}")
            offered = given or (known[0].capacity if known else _DEFAULT_CAPACITY)
            equal = equal_pods(pool, number or len(known) or _DEFAULT_PODS, offered)
            nodes = cycle([pod.node for pod in known] or [None])
            pods += [WorkloadPod(replace(workload_pod.pod, node=next(nodes))) for workload_pod in equal]
        return replace(self, pods=pods)


def lacking_resources(workload: Workload) -> list[str]:
    """Return warnings for the first few resources that Runs request and no Pod of their Runtime offers."""
    offered: defaultdict[Pool, set[str]] = defaultdict(set)
    for workload_pod in workload.pods:
        offered[workload_pod.pod.namespace, workload_pod.pod.runtime].update(workload_pod.pod.capacity)
    lacking: dict[str, Pool] = {}
    for template in workload.templates():
        if template.pool in offered:  # `ClusterObjects.note_missing` reports Runs that have no Pod at all.
            for resource in set(template.request) - offered[template.pool]:
                lacking.setdefault(resource, template.pool)
    return [
        _lacking_line(resource, pool, offered[pool])
        for resource, pool in sorted(lacking.items())[:_MAX_RESOURCE_WARNINGS]
    ]


def _lacking_line(resource: str, pool: Pool, offered: set[str]) -> str:
    similar = similar_object(resource, offered)
    hint = f" (they offer {similar}: did you mean the same resource?)" if similar else ""
    return (
        f"warning: Runs request {resource}, which no Pod of the Runtime {'/'.join(pool)} offers{hint}:"
        " choose what the Pods offer with --capacity"
    )


def read_dump(filenames: Sequence[str], note: Note) -> ClusterObjects:
    """Read the Runtime Pods from manifests, without their Runs. Raise `InputError` if there are none."""
    reader = Reader(Decoder(), for_simulation=True)
    files = []
    for source in read_sources(filenames, sys.stdin.buffer):
        files.append(source.name)
        for _ in reader.read(source):
            pass
    reading = reader.reading()
    world = reading.world
    file_list = ", ".join(filenames)
    pods = [WorkloadPod(observation.pod) for observation in world.pods]
    if not pods:
        raise InputError(f"{file_list} has no Runtime Pods: give what {DUMP_COMMAND} prints")
    if len(pods) > MOST_PODS:
        raise InputError(
            f"{file_list} has more than {MOST_PODS:,} {plural(MOST_PODS, 'Runtime Pod')}: give fewer"
        )
    left_out = f", without its {counted(len(world.runs), 'Run')}" if world.runs else ""
    unavailable = sum(not workload_pod.pod.available for workload_pod in pods)
    drained = sum(workload_pod.pod.drained for workload_pod in pods)
    unusable = f"; not available: {unavailable}" if unavailable else ""
    unusable += f"; drained: {drained}" if drained else ""
    note(f"simulating the {counted(len(pods), 'Pod')} of {file_list} as idle{left_out}{unusable}")
    watched = replace(
        world.watched,
        follows_dump=False,
        simulated_pods={f"{pod.namespace}/{pod.name}": pod.uid for pod, _, _ in pods},
        left_out_runs=[f"{observation.run.namespace}/{observation.run.name}" for observation in world.runs],
    )
    workspaces = [observation.workspace for observation in world.workspaces]
    return ClusterObjects(
        pods, workspaces, files, watched, reading.dumped_configurations, reading.replay_gaps
    )
