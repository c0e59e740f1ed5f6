"""The figures of a simulation's document by name, such as `waitSeconds.p99` or `byTenant[a].runs.placed`."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from kruntimes_core.lab.simulation.results import Document, simulation_document
from kruntimes_core.lab.simulation.simulator import CapacityChange, SimulatedRun
from kruntimes_core.lab.simulation.workload import TENANT_LABEL, Workload
from kruntimes_core.model.pod import offers_capacity

UNPLACED = "runs.unplaced"
WAIT_FIGURES = ("mean", "p50", "p95", "p99", "max")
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


Figures = Mapping[Figure, float | None]


def is_time(path: str) -> bool:
    """Return whether the figure with this path, such as `waitSeconds.p99`, is measured in seconds."""
    return SECONDS in path.lower()


def figures_of(document: Document) -> Figures:
    """Each figure of the document. Raises `LookupError` or `TypeError` for a document of another shape."""
    return dict(_figures(document))


def _figures(document: Document) -> Iterator[tuple[Figure, float | None]]:
    for path in OF_RUNS:
        yield Figure(path), _at(document, path)
    if SECONDS in document:
        yield Figure(SECONDS), document[SECONDS]
    for use in document.get(UTILIZATION) or ():
        yield Figure("mean", UTILIZATION, f"{use['runtime']}/{use['resource']}"), use["mean"]
    for breakdown, key in BREAKDOWNS.items():
        for row in document.get(breakdown) or ():
            for path in OF_TENANTS if "slotShare" in row else OF_RUNS:
                yield Figure(path, breakdown, str(row[key] or "")), _at(row, path)


def _at(part: Document, path: str) -> Any:
    outer, inner = path.split(".")
    return part[outer][inner]


def figures_to_expect(workload: Workload, tenant_label: str = TENANT_LABEL) -> set[Figure]:
    """Which figures a simulation of the workload has, known before it runs."""
    runs = [SimulatedRun(arrival, arrival.at) for arrival in workload.arrivals]
    joins = [CapacityChange(one.joins, one.pod, 1) for one in workload.pods if offers_capacity(one.pod)]
    return set(figures_of(simulation_document(runs, joins, tenant_label)))
