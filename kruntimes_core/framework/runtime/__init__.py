"""Runs a profile's plugins on a snapshot: prefilter, admit, filter, postfilter, score and normalize.

This package does no I/O, and knows nothing about queues, binds or clocks. It is fast because it reuses the
result of a hook until one of the hook's arguments changes.

Start at `runner.py`, which plans one Run. It uses one module for each step, in this order:

- `prefilter.py` turns the Run into one state for each plugin, and caches those states.
- `admission.py` calls `admit`, which may make the Run wait before any Pod is looked at.
- `filter.py` finds the feasible Pods, and `holds_view.py` says which of them are held for other Runs.
- `pauses.py` leaves out the Pods that fail their Runs.
- `score.py` chooses the best of the Pods that are left.
- If no Pod is left, `waiting_message.py` chooses the Run's message, and `postfilter.py` lets a plugin choose
  a Pod to hold. `staying_runs.py` is an index for that search, and `idle_pods.py` filters Pods as if they
  had no Runs.

`plan_results.py` defines the outcomes of a plan. `plugin_calls.py` checks what the hooks return, and turns
their failures into a `PluginError`.

These modules decide when a cached result of `filter` or `score` is used:

- `pod_set.py` numbers the Pods and records which have changed. Read it early, because it explains why a set
  of Pods is an int throughout this package.
- `result_cache.py` keeps the result for each state and Pod.
- `state_equality.py` decides whether two Runs have the same state, so that they may share results.
- `watch_reads.py` records which watched values a hook has read.

Throughout this package, a `position` is the number of a Pod in a `PodSet`, and an `index` is that of an item
in a list, usually of plugins.

A reader of the scheduling cycle can skip the other modules. `explainer.py` adds what only explanations need.
`run_reads.py` records what hooks read of Runs, so that fewer waiting Runs need a plan. `recheck.py` repeats
cached calls outside of any plan, to notice a plugin that reads outside data. `plugin_warnings.py` logs such
mistakes.
"""

from kruntimes_core.framework.runtime.explainer import Explainer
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
from kruntimes_core.framework.runtime.run_reads import RunIdentityRead
from kruntimes_core.framework.runtime.runner import Runner
from kruntimes_core.framework.runtime.waiting_message import (
    BASE_COMPLETION,
    NO_RUNTIME_PODS,
    POD_PAUSED,
    POD_RESTING,
    ROOM_HELD,
    SEAT_HELD,
    WaitingMessage,
    waiting_text,
)

__all__ = [
    "BASE_COMPLETION",
    "NO_PODS",
    "NO_RUNTIME_PODS",
    "POD_PAUSED",
    "POD_RESTING",
    "ROOM_HELD",
    "SEAT_HELD",
    "Explainer",
    "Held",
    "HoldsView",
    "InvalidRunResult",
    "PlanOutcome",
    "PlanResult",
    "PluginFailure",
    "PodScores",
    "PreFilterState",
    "RunIdentityRead",
    "Runner",
    "ScheduleResult",
    "Unschedulable",
    "Verdict",
    "WaitingMessage",
    "best_pod",
    "waiting_text",
]
