"""Counts the Pods that have equal results, for an explanation that shows each result only once."""

from collections import Counter
from collections.abc import Hashable, Sequence
from typing import NamedTuple

from kruntimes_core.framework.runtime.plan_results import PodScores


class AlikeRejections(NamedTuple):
    """The Pods that one filter has rejected in the same words. `pod` is the one with the smallest name."""

    pod: str
    pods: int
    reason: str
    detail: str | None


class AlikeScores(NamedTuple):
    """The Pods that have the same scores. `pod` is the one with the smallest name."""

    pod: str
    pods: int
    scores: PodScores


class PodTally(NamedTuple):
    """The results of all Pods for one Run. Each sequence is in the order of the names."""

    rejections: dict[str, tuple[AlikeRejections, ...]]
    """By the name of the filter."""
    excluded: Sequence[str]
    """The Pods that pass the filters, but that the caller has excluded."""
    scores: Sequence[AlikeScores]


def first_and_count(keys: Sequence[Hashable]) -> list[tuple[int, int]]:
    """Return the first index and the number of each distinct key, in order. The loops run in C."""
    first = dict(zip(reversed(keys), reversed(range(len(keys))), strict=True))
    return [(first[key], count) for key, count in Counter(keys).items()]
