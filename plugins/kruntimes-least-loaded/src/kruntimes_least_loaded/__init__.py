"""LeastLoaded: the Pod that will be least loaded with the Run on it is the best.

The rule (README.md): of the ratios (usage + request) / capacity over every advertised
resource, the highest decides, then their sum. The arithmetic is exact, so equal loads tie regardless of
the order of resources, and the Pod's name breaks the tie.
"""

from collections.abc import Sequence
from fractions import Fraction
from functools import lru_cache
from math import lcm
from typing import ClassVar, NamedTuple

from kruntimes_core import Capacity, FrozenMap, Ratio, Request, RuntimePod, hookimpl


class Spare(NamedTuple):
    """A raw score, which compares as a tuple. Both parts are negated loads, so that more is better."""

    highest: Ratio
    total: Ratio

    def __str__(self) -> str:
        """Format the loads for the decision record. This rounded text is never compared."""
        return f"highest load {-float(self.highest):.4f}, sum {-float(self.total):.4f}"


def spare(pod: RuntimePod, request: Request) -> Spare:
    """Return the raw score that the Pod has once the request is added to its usage."""
    return _spare(pod.capacity, pod.usage, request)


@lru_cache(maxsize=4096)
def _spare(capacity: Capacity, usage: FrozenMap[str, int], request: Request) -> Spare:
    """Compute the raw score. It is cached, because the Pods of a Runtime are alike."""
    denominator, units = _units(capacity)
    loads = [(usage.get(name, 0) + request.get(name, 0)) * unit for name, unit in units.items()]
    return Spare(_shared_ratio(-max(loads, default=0), denominator), Ratio.of(-sum(loads), denominator))


@lru_cache(maxsize=4096)
def _shared_ratio(numerator: int, denominator: int) -> Ratio:
    """Return one object for each value. Many Pods tie in their highest load, and identity compares fast."""
    return Ratio.of(numerator, denominator)


@lru_cache(maxsize=4096)
def _units(capacity: Capacity) -> tuple[int, dict[str, int]]:
    """Find a common denominator for the loads of all resources, so that they can be added as integers.

    Returns: the denominator, and what one unit of each resource adds to the numerator.
    """
    denominator = lcm(*[Fraction(limit).numerator for limit in capacity.values()])
    return denominator, {name: int(denominator / Fraction(limit)) for name, limit in capacity.items()}


def by_place(scores: Sequence[Spare]) -> list[int]:
    """Score by rank: (n-1-s) * 100 // (n-1), where s of the n Pods are better. A single Pod gets 100."""
    last = len(scores) - 1
    if last < 1:
        return [100] * len(scores)
    order = sorted(range(len(scores)), key=scores.__getitem__, reverse=True)
    normalized = [0] * len(scores)
    better_pods = 0
    previous = scores[order[0]]
    for position, index in enumerate(order):
        # Pods with equal scores share the rank of the first of them.
        if scores[index] != previous:
            better_pods = position
            previous = scores[index]
        normalized[index] = (last - better_pods) * 100 // last
    return normalized


class LeastLoaded:
    """Scores Pods so that the least loaded one is the best."""

    host_api: ClassVar[str] = ">=1,<2"
    # Every rank but the first has s >= 1, and (n-1-s) * 100 // (n-1) is then 99 at most.
    normalize_keeps_best: ClassVar[bool] = True

    @hookimpl
    def prefilter(self, request: Request) -> Request:
        """Use the request as the state, so that Runs with equal requests share all scores."""
        return request

    @hookimpl
    def score(self, pod: RuntimePod, state: Request) -> Spare:
        """Return the Pod's exact raw score, which is higher if the Pod will be less loaded."""
        return spare(pod, state)

    @hookimpl
    def normalize(self, scores: Sequence[Spare]) -> list[int]:
        """Return a score from 0 to 100 for each feasible Pod, by its rank among them."""
        return by_place(scores)
