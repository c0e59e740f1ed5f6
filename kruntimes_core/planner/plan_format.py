"""The types of the plan document (`kruntimes.io/plan/v1`), which `kruntimes plan` prints.

The docstring of each key is its text in docs/reference/formats.md.
"""

from collections.abc import Iterable
from typing import NotRequired, TypedDict

from kruntimes_core.engine.decision_format import CandidateDocument, DecisionDocument, PluginDocument
from kruntimes_core.explanation.queue_format import (
    HoldDocument,
    LimitDocument,
    PausedPodDocument,
    ShareDocument,
)

PLAN_API_VERSION = "kruntimes.io/plan/v1"


class ExplainedDecision(DecisionDocument):
    """A decision of a plan that was made with `--explain`."""

    candidates: list[CandidateDocument]
    """With `--explain`, every Pod of the Runtime as a [candidate](#candidate)."""


class PlanHead(TypedDict):
    """A plan without its decisions."""

    apiVersion: str
    """`kruntimes.io/plan/v1`."""
    now: str | None
    """[The time of the input](cli.md#the-time-of-the-input).

    It is null if the input has no timestamp and no Pending Run.
    """
    plugins: list[PluginDocument]
    """The active plugins in calling order."""
    configurationProblem: NotRequired[str]
    """Why the plan could not use [the scheduler's configuration](cli.md#the-configuration-of-a-plan).

    It is there only if the plan uses the defaults instead.
    """
    usageProblem: NotRequired[str]
    """Only if a plan may miscount [a limit for all namespaces](cli.md#live-objects): why."""
    pausedPods: NotRequired[list[PausedPodDocument]]
    """The [paused Pods](#a-paused-pod), if there are any."""
    holds: NotRequired[list[HoldDocument]]
    """The [holds](#a-hold), if there are any."""
    shares: NotRequired[list[ShareDocument]]
    """The [shares](#a-share), if there are any."""
    limits: NotRequired[list[LimitDocument]]
    """The [limits](#a-limit), if there are any."""


class PlanDocument(PlanHead):
    """A whole plan. Its decisions come last, so that they can be made while they are written."""

    decisions: Iterable[DecisionDocument]
    """One [decision](#decision) for each Run, in chronological order."""
