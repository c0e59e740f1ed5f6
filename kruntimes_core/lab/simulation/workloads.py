"""What was read for a simulation, before anything random is drawn: a workload for each seed."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from operator import attrgetter

from kruntimes_core.lab.simulation.fleet import Fleet
from kruntimes_core.lab.simulation.streams import Stream
from kruntimes_core.lab.simulation.workload import Pool, Workload


@dataclass(frozen=True, slots=True, kw_only=True)
class Workloads:
    """A fleet, and streams of Runs."""

    fleet: Fleet
    streams: Sequence[Stream]
    seed: int = 0
    """The one that the user chose."""
    start_latency: float | None = None
    """None if nobody has set it; Runs then start at once."""
    source_files: Sequence[str] = ()
    """The scenario and the traces."""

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
        return *self.source_files, *self.fleet.files

    def with_start_latency(self, given: float | None, note: Callable[[str], None]) -> Workloads:
        """These workloads with the start latency that the user gave, if any."""
        return self if given is None else replace(self, start_latency=given)

    def of(self, seed: int) -> Workload:
        """The workload of a seed. Runs of one instant arrive in the order of their streams."""
        arrivals = [one for stream in self.streams for one in stream.arrivals(seed)]
        arrivals.sort(key=attrgetter("at"))
        return Workload(
            pods=self.fleet.pods,
            arrivals=arrivals,
            workspaces=self.fleet.workspaces,
            watched=self.fleet.watched,
            start_latency=self.start_latency or 0.0,
        )
