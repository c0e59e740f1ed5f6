"""The figures of a simulation's document by name, such as `waitSeconds.p99` or `byTenant[a].runs.placed`."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from kruntimes_core.model.pod import offers_capacity
from kruntimes_core.simulation.results import simulation_document
from kruntimes_core.simulation.simulation_format import WAIT_FIGURES, Row, RunFigures, Simulation
from kruntimes_core.simulation.simulator import CapacityChange, SimulatedRun
from kruntimes_core.simulation.workload import TENANT_LABEL, Workload

UNPLACED = "runs.unplaced"
OF_PLACED_RUNS = (*(f"waitSeconds.{key}" for key in WAIT_FIGURES), "boundedSlowdown.mean")
"""The figures that leave out the Runs that were never placed."""
OF_RUNS = ("runs.total", "runs.placed", UNPLACED, *OF_PLACED_RUNS)
SLOT_SHARE = "slotShare.contended"
OF_TENANTS = (*OF_RUNS, SLOT_SHARE)
SECONDS = "seconds"
UTILIZATION = "utilization"
BREAKDOWNS = {"byRuntime": "runtime", "byTenant": "tenant", "bySize": "request"}
"""The lists of rows in a document, each with the key under which a row has its name."""


class Figure(NamedTuple):
    """The name of a figure. Without a breakdown such as `byTenant`, it is about all Runs."""

    path: str
    breakdown: str = ""
    row: str = ""

    def __str__(self) -> str:
        return f"{self.breakdown}[{self.row}].{self.path}" if self.breakdown else self.path

    def may_concern(self, runtime: str) -> bool:
        """Return False if the figure is only about another Runtime."""
        if self.breakdown == UTILIZATION:
            return self.row.startswith(f"{runtime}/")
        return self.breakdown != "byRuntime" or self.row == runtime


Figures = Mapping[Figure, float | None]


def is_time(path: str) -> bool:
    """Return whether the figure with this path, such as `waitSeconds.p99`, is measured in seconds."""
    return SECONDS in path.lower()


def rows_of(document: Simulation) -> dict[str, list[tuple[str | None, Row]]]:
    """Return for each of the `BREAKDOWNS` its rows, each with its name."""
    return {
        "byRuntime": [(row["runtime"], row) for row in document.get("byRuntime", ())],
        "byTenant": [(row["tenant"], row) for row in document.get("byTenant", ())],
        "bySize": [(row["request"], row) for row in document.get("bySize", ())],
    }


def figures_of(document: Simulation) -> Figures:
    """Return each figure of the document by its name."""
    return dict(_figures(document))


def _figures(document: Simulation) -> Iterator[tuple[Figure, float | None]]:
    for path, value in _of_runs(document):
        yield Figure(path), value
    if "seconds" in document:
        yield Figure(SECONDS), document["seconds"]
    for use in document.get("utilization", ()):
        yield Figure("mean", UTILIZATION, f"{use['runtime']}/{use['resource']}"), use["mean"]
    for breakdown, rows in rows_of(document).items():
        for name, row in rows:
            for path, value in _of_runs(row):
                yield Figure(path, breakdown, name or ""), value
            if "slotShare" in row:
                yield Figure(SLOT_SHARE, breakdown, name or ""), row["slotShare"]["contended"]


def _of_runs(part: RunFigures) -> Iterator[tuple[str, float | None]]:
    """Pair each path in `OF_RUNS` with its value."""
    runs = part["runs"]
    waits = (part["waitSeconds"][key] for key in WAIT_FIGURES)
    values = (runs["total"], runs["placed"], runs["unplaced"], *waits, part["boundedSlowdown"]["mean"])
    return zip(OF_RUNS, values, strict=True)


def figures_to_expect(workload: Workload, tenant_label: str = TENANT_LABEL) -> set[Figure]:
    """Return the names of the figures that a simulation of the workload will have, without running it."""
    runs = [SimulatedRun(arrival, arrival.at) for arrival in workload.arrivals]
    joins = [
        CapacityChange(workload_pod.joins, workload_pod.pod, 1)
        for workload_pod in workload.pods
        if offers_capacity(workload_pod.pod)
    ]
    return set(figures_of(simulation_document(runs, joins, tenant_label)))
