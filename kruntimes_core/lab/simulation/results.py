"""The result of a simulation: the document `kruntimes.io/simulation/v1`."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from math import ceil, fsum
from typing import Any

from kruntimes_core.lab.simulation.contention import contended_shares
from kruntimes_core.lab.simulation.simulator import CapacityChange, SimulatedRun, Simulator
from kruntimes_core.lab.simulation.workload import TENANT_LABEL, RunTemplate
from kruntimes_core.model.quantity import format_amount

SIMULATION_API_VERSION = "kruntimes.io/simulation/v1"
Document = dict[str, Any]

_SHORTEST_SECONDS = 10
"""Bounded slowdown counts a shorter Run as this long, so that tiny Runs do not dominate the mean."""
_PERCENTILES = (50, 95, 99)
_DIGITS = 6
_MOST_SIZES = 16
"""With more different requests than this, each amount is rounded up to a power of two."""


def result_of(simulator: Simulator) -> Document:
    """The document of a simulation that has ended, with the warnings about it."""
    return simulation_document(simulator.runs, simulator.capacity_changes) | {"warnings": []}


def simulation_document(runs: Sequence[SimulatedRun], changes: Sequence[CapacityChange]) -> Document:
    """The document for a simulation that has ended. Waits are those of the placed Runs."""
    seconds = duration_of(runs)
    sizes = {run.arrival.template.request for run in runs}
    size = _size if len(sizes) <= _MOST_SIZES else _size_class
    return {
        "apiVersion": SIMULATION_API_VERSION,
        "seconds": seconds,
        **_waits(runs),
        "byRuntime": _grouped(runs, "runtime", lambda template: (template.runtime, template.runtime)),
        "byTenant": _by_tenant(runs),
        "bySize": _grouped(runs, "request", size),
        "utilization": _utilization(runs, changes, seconds),
        "unplaced": _unplaced(runs),
    }


def duration_of(runs: Sequence[SimulatedRun]) -> float:
    """The time of the last end or arrival."""
    return max((run.arrived if run.end is None else run.end for run in runs), default=0.0)


def waits_of(runs: Sequence[SimulatedRun]) -> list[float]:
    """The time from arrival to start of each placed Run, shortest first."""
    return sorted(run.start - run.arrived for run in runs if run.start is not None)


def _waits(runs: Sequence[SimulatedRun]) -> Document:
    waits = waits_of(runs)
    slowdowns = [
        max(1.0, (run.end - run.arrived) / max(_SHORTEST_SECONDS, run.arrival.lasts))
        for run in runs
        if run.end is not None
    ]
    ranks = {f"p{share}": share for share in _PERCENTILES} | {"max": 100}
    return {
        "runs": {"total": len(runs), "placed": len(waits), "unplaced": len(runs) - len(waits)},
        "waitSeconds": {"mean": _mean(waits), **{key: _rank(waits, share) for key, share in ranks.items()}},
        "boundedSlowdown": {"mean": _mean(slowdowns)},
    }


def _mean(values: Sequence[float]) -> float | None:
    return round(fsum(values) / len(values), _DIGITS) if values else None


def _rank(ordered: Sequence[float], share: int) -> float | None:
    """The percentile by nearest rank: a wait that some Run had."""
    return round(ordered[ceil(len(ordered) * share / 100) - 1], _DIGITS) if ordered else None


# Groups

_Group = tuple[Any, str | None]
"""What groups are sorted by, and the group's title."""


def _grouped(runs: Sequence[SimulatedRun], key: str, of: Callable[[RunTemplate], _Group]) -> list[Document]:
    groups: defaultdict[_Group, list[SimulatedRun]] = defaultdict(list)
    known: dict[int, list[SimulatedRun]] = {}
    for run in runs:
        template = run.arrival.template
        if (members := known.get(id(template))) is None:
            members = known[id(template)] = groups[of(template)]
        members.append(run)
    return [{key: group[1], **_waits(groups[group])} for group in sorted(groups, key=lambda one: one[0])]


def _by_tenant(runs: Sequence[SimulatedRun]) -> list[Document]:
    groups, shares = _grouped(runs, "tenant", _tenant), contended_shares(runs)
    for group in groups:
        group["slotShare"] = {
            "contended": round(shares.get(group["tenant"], 0.0), _DIGITS) if shares else None
        }
    return groups


def _tenant(template: RunTemplate) -> _Group:
    tenant = template.labels.get(TENANT_LABEL)
    return (tenant is None, tenant or ""), tenant


def _size(template: RunTemplate) -> _Group:
    return _amounts(dict(template.request.items()), "=")


def _size_class(template: RunTemplate) -> _Group:
    return _amounts({name: 1 << (amount - 1).bit_length() for name, amount in template.request.items()}, "<=")


def _amounts(request: dict[str, int], sign: str) -> _Group:
    """One slot goes without saying, unless nothing else is requested."""
    shown = tuple(sorted(item for item in request.items() if item != ("runs", 1))) or (("runs", 1),)
    return shown, ",".join(f"{name}{sign}{format_amount(amount)}" for name, amount in shown)


# Resources, and Runs that were never placed


def _utilization(
    runs: Sequence[SimulatedRun], changes: Sequence[CapacityChange], seconds: float
) -> list[Document]:
    """For each Runtime and resource, what Runs held as a share of what its available Pods had."""
    offered: defaultdict[tuple[str, str], float] = defaultdict(float)
    used: defaultdict[tuple[str, str], float] = defaultdict(float)
    for at, pod, sign in changes:
        for resource, amount in pod.capacity.items():
            offered[pod.runtime, resource] += sign * float(amount) * max(seconds - at, 0)
    for run in runs:
        if run.end is not None and run.placed is not None:
            template = run.arrival.template
            for resource, requested in template.request.items():
                used[template.runtime, resource] += requested * (run.end - run.placed)
    return [
        {"runtime": key[0], "resource": key[1], "mean": round(used[key] / total, _DIGITS) if total else None}
        for key, total in sorted(offered.items())
    ]


def _unplaced(runs: Sequence[SimulatedRun]) -> list[Document]:
    """The Runs that were never placed, by Runtime and reason; the largest group first."""
    counts: Counter[tuple[str, ...]] = Counter()
    first: dict[tuple[str, ...], str] = {}
    for run in runs:
        if run.unplaced is not None:
            key = (run.arrival.template.runtime, *run.unplaced)
            counts[key] += 1
            first.setdefault(key, run.arrival.name)
    names = ("runtime", "plugin", "reason", "message")
    return [
        {**dict(zip(names, key, strict=True)), "runs": number, "first": first[key]}
        for key, number in counts.most_common()
    ]
