"""The input of a simulation before anything random is drawn. It gives a workload for each seed."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from operator import attrgetter

from kruntimes_core.model.messages import counted
from kruntimes_core.simulation.cluster_objects import ClusterObjects
from kruntimes_core.simulation.pod_history import pods_over_time
from kruntimes_core.simulation.start_latency import estimate_start_latency
from kruntimes_core.simulation.start_time import exact_time
from kruntimes_core.simulation.streams import Stream, TraceStream
from kruntimes_core.simulation.workload import Pool, RunAnnotations, Workload


@dataclass(frozen=True, slots=True, kw_only=True)
class Workloads:
    """The Pods of a simulation, and the streams of Runs that arrive."""

    cluster: ClusterObjects
    streams: Sequence[Stream]
    seed: int = 0
    """The seed that the user chose."""
    start_latency: float | None = None
    """The time from a placement to the start. If nobody has set it, it is None and Runs start at once."""
    start_time: datetime | None = None
    """The time at which the simulation starts, or None if neither the user nor a trace gives one."""
    source_files: Sequence[str] = ()
    """The scenario and the traces."""
    other_pods: bool = False
    """Whether the user has replaced the Pods of a cluster, to see what others would do."""
    annotations: RunAnnotations = field(default_factory=dict)

    @property
    def random(self) -> bool:
        """Whether the seed matters."""
        return any(stream.random for stream in self.streams)

    @property
    def pools(self) -> list[Pool]:
        """The namespaces and Runtimes of the Runs."""
        return sorted({pool for stream in self.streams for pool in stream.pools})

    @property
    def files(self) -> tuple[str, ...]:
        """All files that were read."""
        return *self.source_files, *self.cluster.files

    def with_start_latency(self, given: float | None, note: Callable[[str], None]) -> Workloads:
        """Return a copy with the given latency, else the scenario's, else an estimate from real waits.

        note: tells the user of an estimate.
        """
        if given is not None:
            return replace(self, start_latency=given)
        if self.start_latency is not None:
            return self
        estimate = estimate_start_latency(
            stream.trace.rows for stream in self.streams if isinstance(stream, TraceStream)
        )
        if estimate is None:
            return self
        note(
            f"estimated a start latency of {estimate.seconds:g}s from the real waits of"
            f" {counted(estimate.runs, 'Run')}: choose another with --start-latency"
        )
        return replace(self, start_latency=estimate.seconds)

    def with_start_time(self, given: datetime | None, note: Callable[[str], None]) -> Workloads:
        """Return a copy with the given start time, else the scenario's, else that of the first dated trace.

        note: tells the user what is assumed, and which traces are replayed at other times than their own.
        """
        chosen = given or self.start_time
        if chosen:
            return replace(self, start_time=chosen)
        traces = [stream for stream in self.streams if isinstance(stream, TraceStream)]
        dated = [(stream, stream.start_time) for stream in traces if stream.start_time is not None]
        if not dated:
            return self
        leading, start_time = dated[0]
        assert leading.trace.first_arrival is not None
        assumptions = leading.trace.first_arrival.assumptions
        if assumptions:
            note(
                f"{', and '.join(assumptions)}; the simulation starts at {exact_time(start_time)}:"
                " choose another time with --start-time"
            )
        for stream, real_start in dated:
            if real_start != start_time:
                offset = timedelta(seconds=stream.start)
                simulated = exact_time(start_time + offset)
                real = exact_time(real_start + offset)
                note(f"the stream {stream.name} begins at {simulated}, and not at {real} as its trace does")
        return replace(self, start_time=start_time)

    def with_pod_history(self, note: Callable[[str], None]) -> Workloads:
        """Return a copy whose Pods join and leave as in the cluster, if the only stream is a dated trace.

        note: tells the user which Pods join later, and for which period the Pods are not known.
        """
        match self.streams:
            case [TraceStream(start_time=datetime() as began) as stream] if self.cluster.pods_created:
                pods = pods_over_time(self.cluster, stream.trace.rows, began, note)
                return replace(self, cluster=replace(self.cluster, pods=pods))
        return self

    def of(self, seed: int) -> Workload:
        """Generate the workload for a seed. Runs of one instant arrive in the order of their streams."""
        arrivals = [arrival for stream in self.streams for arrival in stream.arrivals(seed)]
        arrivals.sort(key=attrgetter("at"))
        return Workload(
            pods=self.cluster.pods,
            arrivals=arrivals,
            workspaces=self.cluster.workspaces,
            watched=self.cluster.watched,
            start_latency=self.start_latency or 0.0,
            start_time=self.start_time,
            annotations=self.annotations,
        )
