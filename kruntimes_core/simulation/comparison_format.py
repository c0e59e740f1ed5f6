"""The types of the document `kruntimes.io/comparison/v1`, which compares the simulations of two sides.

The docstring of a key is its text in the reference.
"""

from typing import TypedDict

from kruntimes_core.simulation.simulation_format import LimitUse, RealWaits, UnplacedRuns

COMPARISON_API_VERSION = "kruntimes.io/comparison/v1"


class ComparedSide(TypedDict):
    """One of the two sides."""

    file: str
    """Its file."""
    unplaced: list[UnplacedRuns]
    """The Runs that it never placed with its worst seed, as in a [simulation](#simulation)."""
    limitUse: list[LimitUse]
    """The use of its limits as in a [simulation](#simulation), each with the highest peak of any seed."""


class ComparedFigure(TypedDict):
    """One figure on both sides."""

    a: float | None
    """The mean over the seeds in which both sides have the figure, or null for a side that never has it."""
    b: float | None
    """The mean over the seeds in which both sides have the figure, or null for a side that never has it."""
    difference: float | None
    """`b - a`, or null if that is undefined."""
    relative: float | None
    """`(b - a) / a`, or null if that is undefined."""
    interval: list[float] | None
    """The confidence interval of the difference, or null with fewer than two seeds."""


class CheckedCondition(TypedDict):
    """The result of one `--fail-if`."""

    condition: str
    """The condition."""
    failed: bool
    """Whether it fails the comparison."""
    message: str
    """Why it does or does not."""


class Comparison(TypedDict):
    """The whole document."""

    apiVersion: str
    """The version of this format."""
    a: ComparedSide
    """The side A."""
    b: ComparedSide
    """The side B, with the same keys."""
    seeds: list[int]
    """The seeds. The list is empty for saved results and for workloads without randomness."""
    confidence: float
    """The confidence level of the intervals, which is 0.95."""
    sameWorkload: bool
    """False if two saved results have different Runs or Pods."""
    realWaits: RealWaits | None
    """The real waits of A, as in a [simulation](#simulation)."""
    warnings: list[str]
    """Warnings as in a [simulation](#simulation), and about what makes a difference misleading."""
    figures: dict[str, ComparedFigure]
    """A [compared figure](#a-compared-figure) for each name that a [condition](cli.md#conditions) can use."""
    failIf: list[CheckedCondition]
    """An entry for each `--fail-if`."""
