"""Keeps Runs off the resting and paused Pods, unless they have no other (docs/design/scheduling.md).

This is no filter, because what it says of one Pod depends on what the filters say of all others. The engine
decides which Pods rest or are paused, in `engine/cache/pauses.py`.

A set of Pods is an int with one bit for each Pod (see `pod_set.py`).
"""

from kruntimes_core.framework.hook_results import Reject
from kruntimes_core.framework.runtime.idle_pods import IdlePods
from kruntimes_core.framework.runtime.result_cache import PlanInputs
from kruntimes_core.framework.runtime.waiting_message import POD_PAUSED, POD_RESTING
from kruntimes_core.model.pod import Failures, RuntimePod, failures_of, is_paused


def kept_off(inputs: PlanInputs, feasible: int, idle: IdlePods, refused: int = 0) -> int:
    """Return the Pods in the set `feasible` that the Run may not use because of their pauses.

    refused: the set of the Pods that have refused the Run's reservation, so that it cannot use them instead.
    """
    pods = inputs.pods
    others = ~pods.resting & ~refused
    if feasible & others or _could_use(inputs, feasible, idle) & others:
        return feasible & pods.paused
    return 0


def passed_over(inputs: PlanInputs, free: int) -> int:
    """Return the resting Pods in the set `free`, which the Run may use now, unless it has no others there."""
    resting = free & inputs.pods.resting
    return resting if resting != free else 0


def is_confined(inputs: PlanInputs, feasible: int, idle: IdlePods) -> bool:
    """Return whether the Run could use at most half of the Pods, even after waiting for their capacity.

    It then says nothing about its Pod, because the median Pod may never get such a Run.
    """
    usable = idle.copies_of(inputs.pods).usable.bit_count()
    if 2 * feasible.bit_count() > usable:
        return False
    return 2 * _could_use(inputs, feasible, idle).bit_count() <= usable


def _could_use(inputs: PlanInputs, feasible: int, idle: IdlePods) -> int:
    """Return the set of the Pods that are `feasible`, or that reject the Run only for being full."""
    copies = idle.copies_of(inputs.pods)
    return feasible | idle.passing(inputs, copies.usable & copies.busy & ~feasible)


def paused_rejection(pod: RuntimePod) -> Reject:
    """Return the rejection that records and explanations show for a paused or resting Pod."""
    failures = failures_of(pod) or Failures()
    return Reject(POD_PAUSED if is_paused(pod) else POD_RESTING, failures.text)
