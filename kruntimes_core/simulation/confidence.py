"""The confidence interval of a mean, by Student's t."""

from collections.abc import Sequence
from functools import cache
from math import cos, pi, sin, sqrt, tan
from statistics import fmean, stdev

CONFIDENCE = 0.95
_HALVINGS = 60


def interval_of_mean(sample: Sequence[float]) -> tuple[float, float] | None:
    """Return the two-sided confidence interval of a sample's mean, or None for fewer than two values."""
    freedom = len(sample) - 1
    if freedom < 1:
        return None
    mean = fmean(sample)
    half = critical_t(freedom) * stdev(sample) / sqrt(len(sample))
    return mean - half, mean + half


@cache
def critical_t(freedom: int) -> float:
    """Find by bisection the t for which the share `CONFIDENCE` of the distribution is between -t and t."""
    low = 0.0
    high = pi / 2
    for _ in range(_HALVINGS):
        angle = (low + high) / 2
        if _share_within(angle, freedom) < CONFIDENCE:
            low = angle
        else:
            high = angle
    return sqrt(freedom) * tan(low)


def _share_within(angle: float, freedom: int) -> float:
    """Compute P(abs(T) < sqrt(freedom) * tan(angle)), a finite series for whole degrees of freedom."""
    odd = freedom % 2
    total = 0.0
    term = cos(angle) if odd else 1.0
    for power in range(odd, freedom - 1, 2):
        total += term
        term *= cos(angle) ** 2 * (power + 1) / (power + 2)
    return (angle + sin(angle) * total) * 2 / pi if odd else sin(angle) * total
