from typing import Any

from kruntimes_core import RuntimePod, Watch, hookimpl

UNITS = {"n": 1e-9, "u": 1e-6, "m": 1e-3}


def cores(quantity: str) -> float:
    """Convert a cpu quantity, such as `250m`, to a number of cores."""
    return float(quantity.rstrip("num")) * UNITS.get(quantity[-1], 1)


def used_cores(metrics: Any) -> float:
    """Add up the cores that the containers of a Pod use."""
    # The sum is rounded, so that a small change of the measurement causes no new plan.
    return round(sum(cores(container["usage"]["cpu"]) for container in metrics["containers"]), 1)


class MeasuredCpu:
    """Prefers the Pods that use the least CPU."""

    host_api = ">=1.6,<2"
    # Measurements are late, so without a weight, a whole burst of Runs would go to one Pod. With 3, the load
    # counts too, and an idle Pod still beats one that has fewer Runs but uses a whole core.
    default_weight = 3
    watches = {"cpu": Watch("pods.metrics.k8s.io", keep=used_cores)}

    @hookimpl
    def score(self, pod: RuntimePod, watched: Any) -> int:
        """Give an idle Pod 100 points, and a Pod that uses more cores fewer."""
        used: float = watched["cpu"].get(f"{pod.namespace}/{pod.name}", 0)
        return round(100 / (1 + used))
