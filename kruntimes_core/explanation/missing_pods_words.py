"""The words for a count of missing Pods, which follow the name of the Runtime."""

from collections.abc import Collection, Iterator
from typing import NamedTuple

from kruntimes_core.explanation.changes import AddPod
from kruntimes_core.explanation.unequal_pods import UnequalPods
from kruntimes_core.model.messages import counted

ALL_STALE = "no Pod has a fresh heartbeat, so more Pods are not expected to help"


class Shortage(NamedTuple):
    """A number of new Pods, and how many waiting Runs they would place."""

    pods: int = 0
    runs: int = 0


def uncounted_text(unasked: Collection[str], partial: bool) -> str | None:
    """Return the words for the Runs about which a count says nothing, or None if there are none.

    unasked: the plugins that block Runs, and were not called.
    """
    if partial:
        return "the Runs that the scheduler blocks for other reasons"
    return f"the Runs that the plugin {' or '.join(sorted(unasked))} blocks" if unasked else None


def count_clauses(
    new: AddPod, to_add: Shortage, starting: Shortage, unplaced: int | None, uncounted: str | None
) -> Iterator[str]:
    """Yield the count in words. For `uncounted`, see `uncounted_text`.

    starting: the Pods that are starting already, and how many Runs they would take.
    unplaced: how many Runs would still wait, or None if the replay did not finish.
    """
    finished = unplaced is not None
    if new.like is None:
        useless = "a first one would start no Run, unless its Node or its labels make a difference"
        yield f"it has no Pods, and {'needs at least 1' if to_add.pods or uncounted else useless}"
        return
    if starting.runs:
        yield f"{counted(starting.pods, 'starting Pod')} should take {counted(starting.runs, 'waiting Run')}"
    if to_add.pods:
        runs = counted(to_add.runs, "other Run" if starting.runs else "waiting Run")
        yield f"{counted(to_add.pods, 'more Pod')}{new.like_model} would start {runs}{new.with_warm_up}"
    if not finished and to_add.pods:
        yield "this is an estimate, because the queue is very long"
    elif not finished:
        yield "the queue is too long to tell whether more Pods help"
    if uncounted:
        yield f"it is unknown whether more Pods help {uncounted}"
    elif unplaced and (to_add.pods or starting.runs):
        yield f"{counted(unplaced, 'other Run')} would still wait for something else"
    elif unplaced:
        yield f"adding Pods{new.like_model} does not help the waiting Runs"
    elif finished and not to_add.pods:
        yield "it needs no more Pods"


def unequal_clause(unequal: UnequalPods) -> str:
    """Return the warning that the count is not true for every kind of new Pod."""
    rejection = f"the plugin {unequal.plugin} would reject a new Pod like {unequal.rejected.name}"
    return f"{rejection} for some or all of the waiting Runs"
