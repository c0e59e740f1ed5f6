"""What the engine counts, with a fixed set of values for each label. A driver turns it into metrics.

Names and labels are listed in docs/reference/metrics-and-events.md; only the optional label `runtime`
contains a user's value.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from enum import StrEnum


class SyncResult(StrEnum):
    """`kruntimes_scheduler_sync_total{result}`."""

    SCHEDULED = "scheduled"
    NO_PODS = "no_pods"
    SELECTION_ERROR = "selection_error"


class ConflictStage(StrEnum):
    """`kruntimes_scheduler_reservation_conflicts_total{stage}`."""

    RESERVE = "reserve"
    BIND = "bind"


class WakeupSource(StrEnum):
    """`kruntimes_scheduler_pending_run_wakeups_total{source}`: the kind of change that wakes Runs."""

    RUNTIME_POD = "runtime_pod"
    CAPACITY_RELEASED = "capacity_released"
    TARGET = "target"
    WORKSPACE = "workspace"
    RESERVATION_RELEASED = "reservation_released"
    TIMER = "timer"
    RELOAD = "reload"
    WATCH = "watch"


OTHER = "_other"
"""The label for all undeclared reasons, because they may contain user input."""
MAX_RUNTIME_LABELS = 100
"""How many Runtimes are counted by name (docs/reference/metrics-and-events.md): users choose these names."""


class Counters:
    """Counters of one engine. Two engines in one process share nothing."""

    def __init__(self) -> None:
        self.syncs: Counter[SyncResult] = Counter()
        self.runtime_syncs: dict[str, Counter[SyncResult]] = {OTHER: Counter()}
        """The counts of `syncs` for each value of `runtime_label`."""
        self.filter_rejections: Counter[tuple[str, str]] = Counter()
        """Rejected Pods, by (plugin, reason)."""
        self.reservation_conflicts: Counter[ConflictStage] = Counter()
        self.wakeups: Counter[WakeupSource] = Counter()
        self.plugin_errors: Counter[tuple[str, str]] = Counter()
        """Failed calls, by (plugin, hook)."""
        self.failed_runs: Counter[str] = Counter()
        """Failed Runs by reason: one of the scheduler's own, one that a plugin declares, or `OTHER`."""
        self.early_retries: Counter[str] = Counter()
        """By plugin: how often its `retry_at` was sooner than `SMALLEST_PAUSE` allows."""
        self.rescues = 0
        """Runs that only the sweep placed; stays 0 unless a wakeup was lost."""
        self.recoveries: Counter[str] = Counter()
        """Stuck Runs, by stage; stays empty unless a result, a response or a watch event was lost."""

    def runtime_label(self, runtime: str) -> str:
        """Return the metric label for a Runtime: its name for the first 100 Runtimes seen, otherwise `OTHER`.

        A new name is registered, so the Runtime keeps its label.
        """
        if runtime not in self.runtime_syncs:
            if len(self.runtime_syncs) > MAX_RUNTIME_LABELS:
                return OTHER
            self.runtime_syncs[runtime] = Counter()
        return runtime

    def synced(self, result: SyncResult, runtime: str) -> None:
        """Count one cycle by its result, and by the Runtime of its Run."""
        self.syncs[result] += 1
        self.runtime_syncs[self.runtime_label(runtime)][result] += 1

    def conflicted(self, stage: ConflictStage) -> None:
        """Count a reservation that met a conflict."""
        self.reservation_conflicts[stage] += 1

    def rejected(self, rejections: Mapping[tuple[str, str], int]) -> None:
        """Add one cycle's numbers of rejected Pods, by (plugin, reason). Cached results count too."""
        # A loop is faster than `update` for a few keys, and this runs for every class that a change wakes.
        for key, number in rejections.items():
            self.filter_rejections[key] += number

    def woken(self, source: WakeupSource | None) -> None:
        """Count a wakeup under its source.

        Do nothing if `source` is None, which means that no change caused it.
        """
        if source is not None:
            self.wakeups[source] += 1

    def plugin_failed(self, plugin: str, hook: str) -> None:
        """Count a plugin's failure in one of its hooks."""
        self.plugin_errors[plugin, hook] += 1

    def failed(self, reason: str) -> None:
        """Count a Run that ended as Failed.

        `reason` becomes a metric label, so it must come from a fixed set.
        """
        self.failed_runs[reason] += 1

    def retried_early(self, plugin: str) -> None:
        """Count a `retry_at` that was sooner than `SMALLEST_PAUSE` allows."""
        self.early_retries[plugin] += 1

    def recovered(self, stage: str) -> None:
        """Count a Run that was stuck in a stage."""
        self.recoveries[stage] += 1

    def rescued(self) -> None:
        """Count a Run that only the periodic sweep placed, which shows that a wakeup was lost."""
        self.rescues += 1
