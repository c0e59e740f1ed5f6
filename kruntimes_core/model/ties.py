"""Defines when a waiting Run is tied to a Pod, as a call is to the Pod of its sandbox."""

from collections.abc import Iterable

from kruntimes_core.model.run import Run
from kruntimes_core.model.targets import Targets


def may_be_tied(run: Run) -> bool:
    """Return whether a Run has a workspace or a required affinity. No other Run is ever tied."""
    return bool(run.workspace or run.affinity.required)


def is_tied(run: Run, targets: Targets, *, has_workspace: bool, others: Iterable[Targets] = ()) -> bool:
    """Return whether a Run needs a Pod because of its workspace or its required affinity.

    It does if its workspace is bound to the Pod. It also does if the Pod has the targets of its affinity, and
    none of the other Pods has them. A term that the Run itself matches needs no target.

    targets: the Runs on the Pod.
    others: the Runs on each Pod that the Run could use instead.
    """
    if has_workspace:
        return True
    met = []
    for term in run.affinity.required:
        if targets.any(term.selector):
            met.append(term.selector)
        elif not run.labels.satisfies(term.selector):
            return False
    return bool(met) and not any(all(map(other.any, met)) for other in others)
