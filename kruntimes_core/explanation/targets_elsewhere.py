"""Finds the required affinity terms of a Run whose targets are all on other Runtimes."""

from collections.abc import Sequence
from operator import attrgetter
from typing import NamedTuple

from kruntimes_core.engine.cache import Allocation
from kruntimes_core.explanation.backlog import RUNS_PER_STEP
from kruntimes_core.explanation.changes import Situation
from kruntimes_core.model.selectors import LabelSelector
from kruntimes_core.model.steps import Steps


class TargetsElsewhere(NamedTuple):
    """A term that no Pod of the Run's Runtime meets, and its targets in the order of their names."""

    selector: LabelSelector
    targets: list[Allocation]
    matches_itself: bool
    """Whether the Run's own labels match, so that the term is met once the targets have ended."""


def targets_elsewhere(
    situation: Situation, allocations: Sequence[Allocation]
) -> Steps[list[TargetsElsewhere]]:
    """Return the Run's required affinity terms whose targets are all on other Runtimes.

    allocations: the allocations of all other Runs.
    """
    run = situation.run
    snapshot = situation.snapshot
    terms = []
    for selector in dict.fromkeys(term.selector for term in run.affinity.required):
        yield
        if not snapshot.targets.any(selector):
            continue
        if any(pod.targets.any(selector) for pod in snapshot.pods.values()):
            continue
        targets: list[Allocation] = []
        for start in range(0, len(allocations), RUNS_PER_STEP):
            batch = allocations[start : start + RUNS_PER_STEP]
            targets += [
                allocation
                for allocation in batch
                if allocation.namespace == run.namespace and allocation.labels.satisfies(selector)
            ]
            yield
        if targets and all(allocation.runtime != run.runtime for allocation in targets):
            targets.sort(key=attrgetter("run_name"))
            terms.append(TargetsElsewhere(selector, targets, run.labels.satisfies(selector)))
    return terms


def awaited(terms: Sequence[TargetsElsewhere]) -> dict[str, Allocation]:
    """Return the targets whose end meets one of these terms, by name."""
    return {target.run_name: target for term in terms if term.matches_itself for target in term.targets}
