"""PreferredRunAffinity: the more preferred affinity terms a Pod meets, by weight, the better.

The score (README.md) is the weights of the affinity terms with a target on the Pod plus the
weights of the anti-affinity terms with none on it. A preference never makes a Pod infeasible.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from kruntimes_core import Affinity, RuntimePod, Targets, WeightedTerm, hookimpl


@dataclass(frozen=True, slots=True)
class Preferences:
    """The preferred terms of the Runs that share this state."""

    near: tuple[WeightedTerm, ...]
    away: tuple[WeightedTerm, ...]


def weigh(targets: Targets, preferences: Preferences) -> int:
    """Add up the weights of the terms that a Pod with these targets meets."""
    near = [weighted.weight for weighted in preferences.near if targets.any(weighted.term.selector)]
    away = [weighted.weight for weighted in preferences.away if not targets.any(weighted.term.selector)]
    return sum(near) + sum(away)


def share_of_highest(scores: Sequence[int]) -> list[int]:
    """Convert each score to a percentage of the highest, rounded down. If the highest is 0, all get 0."""
    highest = max(scores, default=0)
    return [score * 100 // highest if highest else 0 for score in scores]


class PreferredRunAffinity:
    """Scores Pods by the weights of the Run's preferred terms that they meet."""

    host_api: ClassVar[str] = ">=1,<2"
    # raw * 100 // highest is 100 only for the highest score: any lower one rounds down to 99 or less.
    normalize_keeps_best: ClassVar[bool] = True

    @hookimpl
    def prefilter(self, affinity: Affinity) -> Preferences | None:
        """Return the Run's preferred terms, or None if it has none."""
        if not affinity.preferred and not affinity.preferred_anti:
            return None
        return Preferences(affinity.preferred, affinity.preferred_anti)

    @hookimpl
    def score(self, pod: RuntimePod, state: Preferences | None) -> int:
        """Add up the weights of the preferred terms that the Pod meets. A higher sum is better."""
        return 0 if state is None else weigh(pod.targets, state)

    @hookimpl
    def normalize(self, scores: Sequence[int]) -> list[int]:
        """Convert each raw score to a percentage of the highest one among the feasible Pods."""
        return share_of_highest(scores)
