"""Checks whether the simulated waits agree with those that the same Runs had in a cluster."""

from collections.abc import Mapping
from math import sqrt

from kruntimes_core.model.messages import counted
from kruntimes_core.simulation.simulation_format import RealWaits

_MOST_DIFFERENCE = 0.25
"""The largest difference that causes no warning, as a share of the real mean wait."""
_LEAST_SECONDS = 0.25
"""A smaller difference of the means does not matter to anybody, however many Runs show it."""
_LEAST_RUNS_OF_TENANT = 20
"""The mean wait of fewer Runs depends too much on the order in which they happened to start."""
_MOST_WITHOUT_REAL_WAIT = 0.1
"""The share of the placed Runs that may lack a real wait. A busy cluster always has a few new Runs."""
_ADVICE = (
    "unless you changed the configuration or the Pods on purpose, check that they and the start latency are"
    " those of the cluster"
)


def real_wait_warnings(
    overall: RealWaits | None, tenants: Mapping[str | None, RealWaits], placed: int
) -> list[str]:
    """Return one warning if the simulated waits differ from the real ones, or else an empty list.

    overall, tenants: the `realWaits` of all Runs, and of each tenant that has some.
    placed: how many Runs the simulation placed, with or without a real wait.
    """
    if overall is None:
        return []
    lines = _difference_warnings(overall, tenants)
    if not lines:
        return []
    # While Runs still queue, those that have started are the lucky ones, so their mean is too low.
    without = placed - overall["runs"]
    if without > _MOST_WITHOUT_REAL_WAIT * placed:
        return [
            f"no real wait is known for {without} of {counted(placed, 'Run')}, and the real waits are only of"
            " those whose code had started, so they say little about the simulation: if Runs still queue, try"
            " again later"
        ]
    return lines


def _difference_warnings(overall: RealWaits, tenants: Mapping[str | None, RealWaits]) -> list[str]:
    """Return a warning if the mean waits of all Runs differ, or else for the tenant that differs most."""
    if _differ(overall, overall["real"]["mean"]):
        return [_warning(overall, "")]
    # Another order of the queue moves waits from one tenant to another, and may leave their mean as it was.
    differing = [
        (tenant, waits)
        for tenant, waits in tenants.items()
        if waits["runs"] >= _LEAST_RUNS_OF_TENANT
        and _differ(waits, max(waits["real"]["mean"], overall["real"]["mean"]))
    ]
    if not differing:
        return []
    tenant, waits = max(differing, key=lambda item: _gap(item[1]))
    return [
        _warning(waits, " of the Runs without a tenant" if tenant is None else f" of the tenant {tenant}")
    ]


def _gap(waits: RealWaits) -> float:
    return abs(waits["simulated"]["mean"] - waits["real"]["mean"])


def _differ(waits: RealWaits, scale: float) -> bool:
    """Return whether the mean waits differ by more than a share of `scale`, and not just by rounding."""
    # A cluster notes whole seconds, so one real wait is wrong by up to a second. In a mean these errors
    # cancel out, and what is left shrinks with the square root of the number of Runs.
    rounding = 1 / sqrt(waits["runs"])
    return _gap(waits) > max(_MOST_DIFFERENCE * scale, rounding, _LEAST_SECONDS)


def _warning(waits: RealWaits, whose: str) -> str:
    real = f"{round(waits['real']['mean'], 2):g}s"
    simulated = f"{round(waits['simulated']['mean'], 2):g}s"
    return f"the mean wait{whose} is {simulated} in the simulation, but was {real} in the cluster: {_ADVICE}"
