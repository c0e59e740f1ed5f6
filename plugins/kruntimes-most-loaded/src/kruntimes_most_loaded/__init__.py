"""MostLoaded: the Pod that will be fullest with the Run on it is the best, so that other Pods stay idle.

The load is the weighted mean of (usage + request) / capacity, as in kube-scheduler's MostAllocated.
"""

from collections.abc import Sequence
from fractions import Fraction
from typing import ClassVar, NamedTuple

from pydantic import BaseModel, Field, NonNegativeInt

from kruntimes_core import Ratio, Request, RuntimePod, hookimpl


class Load(NamedTuple):
    """A raw score, from 0 to 1."""

    mean: Ratio

    def __str__(self) -> str:
        """Format the load for the decision record. This rounded text is never compared."""
        return f"load {float(self.mean):.4f}"


class MostLoaded:
    """Scores Pods so that the most loaded one is the best."""

    class Arguments(BaseModel):
        """How much each resource counts."""

        resources: dict[str, NonNegativeInt] = Field(
            default={}, description="Weights by resource; every other resource has 1. 0 leaves one out."
        )

    host_api: ClassVar[str] = ">=1,<2"
    on_by_default: ClassVar[bool] = False
    # `normalize` rounds down, so every load below the highest gets 99 at most.
    normalize_keeps_best: ClassVar[bool] = True

    def __init__(self, arguments: Arguments) -> None:
        self._weights = arguments.resources
        self.applies_to = {f"resources.{name}": {"capacity": name} for name in arguments.resources}

    @hookimpl
    def prefilter(self, request: Request) -> Request:
        """Use the request as the state, so that Runs with equal requests share all scores."""
        return request

    @hookimpl
    def score(self, pod: RuntimePod, state: Request) -> Load:
        """Compute the weighted mean load of the Pod's resources. An overcommitted one counts as full."""
        load = Fraction()
        total_weight = 0
        for resource, limit in pod.capacity.items():
            weight = self._weights.get(resource, 1)
            used = pod.usage.get(resource, 0) + state.get(resource, 0)
            load += Fraction(weight * min(used, limit), limit)
            total_weight += weight
        return Load(Ratio.of(load.numerator, load.denominator * (total_weight or 1)))

    @hookimpl
    def normalize(self, scores: Sequence[Load]) -> list[int]:
        """Convert each load to a percentage of the highest one, rounded down."""
        highest = max(scores).mean.exact if scores else 0
        return [100 * score.mean.exact // highest if highest else 0 for score in scores]
