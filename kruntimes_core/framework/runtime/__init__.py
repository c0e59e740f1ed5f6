"""Running a profile's plugins on a snapshot: prefilter, admit, filter, postfilter, score, normalize, choose.

Pure: nothing here knows of queues, binds or clocks. What makes it fast is the result cache, whose one rule is
that an answer holds until an argument of its hook changes.

Start at `runner.py`, which plans one Run and calls a file for each step. `result_cache.py` keeps the results
for each Pod, and belongs to the one worker that owns the `Runner`. Every call of a plugin goes through
`plugin_calls.py`, which refuses results that break the contract of the hook.
"""

from kruntimes_core.framework.runtime.holds_view import NO_PODS, Held, HoldsView
from kruntimes_core.framework.runtime.plan_results import (
    PlanOutcome,
    PlanResult,
    PluginFailure,
    PodScores,
    ScheduleResult,
    Unschedulable,
    Verdict,
    best_pod,
)
from kruntimes_core.framework.runtime.prefilter import InvalidRunResult, PreFilterState
from kruntimes_core.framework.runtime.runner import Runner
from kruntimes_core.framework.runtime.waiting_message import (
    BASE_COMPLETION,
    NO_RUNTIME_PODS,
    ROOM_HELD,
    WaitingMessage,
    waiting_text,
)

__all__ = [
    "BASE_COMPLETION",
    "NO_PODS",
    "NO_RUNTIME_PODS",
    "ROOM_HELD",
    "Held",
    "HoldsView",
    "InvalidRunResult",
    "PlanOutcome",
    "PlanResult",
    "PluginFailure",
    "PodScores",
    "PreFilterState",
    "Runner",
    "ScheduleResult",
    "Unschedulable",
    "Verdict",
    "WaitingMessage",
    "best_pod",
    "waiting_text",
]
