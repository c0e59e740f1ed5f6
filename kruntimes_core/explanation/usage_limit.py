"""Tells whether other Runs are the cause of a rejection by `admit`, and which limits a Run alone exceeds.

A plugin that takes a usage may also reject a Run for the time, or for something outside the cluster.
"""

from collections.abc import Iterable
from dataclasses import replace

from kruntimes_core.engine.cache import Allocation
from kruntimes_core.explanation.changes import FreeLimit, Situation, WithoutPlugin, carried
from kruntimes_core.explanation.survey import Surveyor, in_time
from kruntimes_core.framework.competing_hookspecs import USAGE_ARGUMENTS
from kruntimes_core.framework.profile import PluginError
from kruntimes_core.framework.runtime.admission import AdmissionResult
from kruntimes_core.model.steps import Steps


def blocked_by_usage(
    surveyor: Surveyor, situation: Situation, admission: AdmissionResult, allocations: Iterable[Allocation]
) -> Steps[bool]:
    """Return whether the rejection would be lifted if the Runs ended whose usage the plugins have read."""
    snapshot = replace(situation.snapshot, pods=situation.snapshot.pods.detached())
    remaining = list(allocations)
    cause = _cause(admission)
    # A plugin may read a further sum only once the first is below its limit.
    while cause and _cause(admission) == cause:
        limit = FreeLimit((), frozenset(admission.reads or ()))
        staying = []
        for allocation in remaining:
            if limit.covers(allocation):
                snapshot = carried(snapshot, allocation, -1)
            else:
                staying.append(allocation)
            yield
        freed = replace(situation, snapshot=snapshot)
        state = surveyor.valid_state(freed) if len(staying) < len(remaining) else None
        if state is None:
            return False
        remaining = staying
        try:
            admission = surveyor.admission(freed, state)
        except PluginError as error:
            in_time(error)
            return False
    return cause is not None


def exceeded_limits(surveyor: Surveyor, situation: Situation, admission: AdmissionResult) -> Steps[list[str]]:
    """Return the words for each limit that blocks the Run for good. `admission` has only the first plugin."""
    limits: list[str] = []
    while admission.rejection and admission.rejection[1].permanent:
        plugin, reject = admission.rejection
        if not USAGE_ARGUMENTS.isdisjoint(plugin.hooks["admit"].names):
            limits += (f"the {name} in the plugin {plugin.name}" for name in reject._limits or ["limit"])
        situation = situation.after(WithoutPlugin(plugin.name))
        state = surveyor.valid_state(situation)
        if state is None:
            break
        try:
            admission = surveyor.admission(situation, state)
        except PluginError as error:
            in_time(error)
            break
        yield
    return limits


def _cause(admission: AdmissionResult) -> tuple[str, str] | None:
    """Return the plugin and the reason of the rejection, or None if the Run is admitted."""
    if admission.rejection is None:
        return None
    plugin, reject = admission.rejection
    return plugin.name, reject.reason
