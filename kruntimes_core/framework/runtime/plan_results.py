"""The results of a plan. Rejected, invalid and failed are three different things."""

from __future__ import annotations

from collections.abc import Container, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from kruntimes_core.framework.hookspecs import Reject
from kruntimes_core.framework.profile import PluginError
from kruntimes_core.framework.runtime.admission import UsageReads
from kruntimes_core.framework.runtime.prefilter import InvalidRunResult, PreFilterState
from kruntimes_core.framework.runtime.waiting_message import WaitingMessage
from kruntimes_core.framework.runtime.watch_reads import ReadKey
from kruntimes_core.model.hold import Hold
from kruntimes_core.model.pod import RuntimePod

Verdict = tuple[int, Reject] | None
"""A Pod's first rejection with the place of its filter; None for a Pod that all let pass."""


@dataclass(frozen=True, slots=True)
class PodScores:
    """The scores of one Pod, one of each scorer in order."""

    raw: tuple[Any, ...]
    normalized: tuple[int, ...]
    total: int


def best_pod(scores: Mapping[str, PodScores]) -> str | None:
    """The Pod that a plan chooses by these scores."""
    return min(scores, key=lambda pod: (-scores[pod].total, pod), default=None)


@dataclass(frozen=True, slots=True, kw_only=True)
class PlanResult:
    """The common part of the results of planning one Run on one snapshot."""

    prefilter_state: PreFilterState
    rejections: Mapping[tuple[str, str], int] = field(default_factory=dict)
    """(plugin, reason) -> how many Pods it rejected; answers of the cache count like new ones."""
    verdicts: Mapping[str, Verdict] | None = None
    """Each Pod's rejection with the place of its plugin; kept only where a plugin is stateful."""
    scores: Mapping[str, PodScores] | None = None
    """The scores of the feasible Pods; kept only where a scorer is stateful."""
    usage_reads: UsageReads | None = None
    """What `admit` read: the result holds only as long as that does."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ScheduleResult(PlanResult):
    """The best feasible Pod."""

    pod: RuntimePod


@dataclass(frozen=True, slots=True)
class HoldResult:
    """What came of `postfilter`."""

    hold: Hold | None = None
    """The hold that the Run is to have from now on."""
    read_candidates: bool = False
    """Whether the plugin looked at other Pods for that hold, so that their changes may move it."""
    left: frozenset[str] | None = frozenset()
    """Of the Pods on which the Run could have begun a hold, those that it does not wait for; None for all."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Unschedulable(PlanResult):
    """No feasible Pod: the Run waits."""

    waiting_message: WaitingMessage
    retry_at: datetime | None = None
    """The earliest time at which a rejection may expire without any other change."""
    retry_by: str | None = None
    """The plugin that named this time."""
    held: tuple[str, ...] = ()
    """The Pods that passed the filters, but are held for other Runs."""
    postfilter: HoldResult | None = None
    """None if `postfilter` was not called. The Run then has no hold."""
    watch_reads: tuple[Container[ReadKey], ...] = ()
    """The keys of `watched` that hooks after `prefilter` read."""


@dataclass(frozen=True, slots=True)
class PluginFailure:
    """A plugin failed: nothing is assumed, nothing is written, the Run is tried again later."""

    error: PluginError


PlanOutcome = ScheduleResult | Unschedulable | InvalidRunResult | PluginFailure
