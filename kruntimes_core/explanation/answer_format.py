"""The keys of the answer document (`kruntimes.io/answer/v1`), which `kruntimes why` prints.

The docstring of each key is its text in docs/reference/formats.md.
"""

# Ruff cannot see that a base class from another module is a TypedDict, whose keys may be in camel case.
# ruff: noqa: N815

from typing import Literal, NotRequired, TypedDict

from kruntimes_core.engine.decision_format import (
    CandidateDocument,
    CandidateVerdict,
    DecisionDocument,
    OutcomeName,
    PluginDocument,
)
from kruntimes_core.explanation.change_format import ChangeDocument
from kruntimes_core.explanation.queue_format import (
    HoldDocument,
    LimitDocument,
    MissingPodsDocument,
    PausedPodDocument,
    ShareDocument,
)


class ActionDocument(TypedDict):
    """One thing that a person can do."""

    text: str
    """The instruction."""
    command: str | None
    """A command that carries it out, or null."""


class ExplanationDocument(TypedDict):
    """The explanation in words."""

    sentences: list[str]
    """The sentences about the Run."""
    actions: list[ActionDocument]
    """What would help, the best action first."""


class EarlierRunsDocument(TypedDict):
    """The Runs that a replay placed before the Run of the answer."""

    count: int
    """Their number."""
    runs: list[str]
    """Up to five of their names."""


class SuggestionDocument(TypedDict):
    """A set of changes that places the Run."""

    jobs: list[str]
    """Who must act to make the changes."""
    text: str
    """The changes in words."""
    pod: str
    """The Pod that the Run would get."""
    first: EarlierRunsDocument
    """The Runs that would be placed before this Run."""
    changes: list[ChangeDocument]
    """The [changes](#changes) that together place the Run."""
    action: str | None
    """What to do, in a few words; null if the changes are not advisable."""


class HelpDocument(TypedDict):
    """The result of the search for what would help."""

    suggestions: list[SuggestionDocument]
    """Up to 8 suggestions, the smallest change first."""
    leftOut: list[str]
    """The plugins that may still reject the Run, because a replay calls neither stateful plugins nor
    `reserve`.
    """
    complete: bool
    """False if the search stopped at its limit of 24 Pods or 5,000 trials."""
    queueTooLong: bool
    """True if a replay reached its limit. Suggestions are then missing, and a what-if gives the reason
    `Queued`.
    """
    notes: list[str]
    """Further remarks."""


class RunHoldDocument(HoldDocument):
    """A hold, as it concerns the Run of the answer."""

    bars: bool
    """True if the hold keeps this Run off the Pod."""


class RunStandingsDocument(TypedDict):
    """The keys of `AnswerDocument` that say how the Run competes with others."""

    holds: list[RunHoldDocument]
    share: ShareDocument | None
    limit: LimitDocument | None


class FunnelStepDocument(TypedDict):
    """How many Pods pass one filter."""

    plugin: str
    """The filter. In the list, plugins with an `admit` hook come first, and the plugin that makes holds comes
    last, with the reason `RoomHeld`.
    """
    alone: int | None
    """How many Pods pass this filter; null if it was not called."""
    after: int
    """How many Pods pass this and all earlier filters."""
    reasons: dict[str, int]
    """How many Pods the filter rejects for each reason, including `PluginError`."""


class PodGroupDocument(TypedDict):
    """Pods for which the plugins had equal results."""

    count: int
    """The number of Pods."""
    pods: list[str]
    """The first five names."""
    verdict: CandidateVerdict
    """As for a [candidate](#candidate)."""
    total: int | None
    """As for a [candidate](#candidate)."""
    text: str
    """The scores or the rejection. A number that differs between the Pods is shown as a range such as
    `3..4`.
    """


class FilterDocument(TypedDict):
    """The result of one filter for one Pod."""

    plugin: str
    """The filter."""
    verdict: Literal["passed", "rejected", "failed", "not asked"]
    """`passed`, `rejected`, `failed` or `not asked`."""
    reason: str | None
    """The reason of the rejection or the failure, or null."""
    detail: str | None
    """Its details, or null."""


class SurveyedCandidateDocument(CandidateDocument):
    """A candidate for which every filter was called, even after one had rejected it."""

    filters: list[FilterDocument]
    """The result of each filter for this Pod."""


class PastDecisionDocument(TypedDict):
    """One entry of a Run's history."""

    at: str
    """When the scheduler decided."""
    outcome: OutcomeName
    """What it decided, as in [a decision](#decision)."""
    reason: str
    """What it decided, as in [a decision](#decision)."""
    pod: str | None
    """What it decided, as in [a decision](#decision)."""
    wokenBy: str | None
    """[What woke the Run](metrics-and-events.md#source), or `sweep` for the periodic retry; null if the Run
    was new, had changed, or had a write conflict.
    """
    seconds: float | None
    """The time until the next decision or until now; null once the Run has ended."""


class BasisDocument(TypedDict):
    """Where an answer comes from."""

    source: str
    """`host` (the scheduler), `live` (a plan on live objects) or `file`."""
    at: str
    """The time at which the Pods' state was taken. This is the time of a recent placement, or else the
    present time.
    """
    profile: str
    """The Run's profile."""
    plugins: list[PluginDocument]
    """The active plugins of that profile."""
    notes: list[str]
    """Remarks in words."""
    configurationProblem: NotRequired[str]
    """Only if a plan uses the defaults: why it cannot use
    [the scheduler's configuration](cli.md#the-configuration-of-a-plan)."""
    usageProblem: NotRequired[str]
    """Only if a plan may miscount [a limit for all namespaces](cli.md#live-objects): why."""


class AnswerDocument(DecisionDocument):
    """Why a Run is on its Pod or waits, and what would help. The decision is that of the present moment."""

    apiVersion: str
    """`kruntimes.io/answer/v1`."""
    now: str
    """When the document was made."""
    summary: str
    """The explanation in one line."""
    explanation: ExplanationDocument
    """The explanation in full."""
    phase: str
    """The Run's `status.phase`."""
    tier: str | None
    """The Run's [tier](metrics-and-events.md#tier). It is also `error` if the Run is Scheduled on a Pod that
    is unavailable or gone, and `reason` then says which.
    """
    plugin: str | None
    """The plugin that gives the reason, or `host` for the scheduler."""
    error: str | None
    """The error of that plugin, if it failed."""
    since: str | None
    """When the Run became Pending. For a Run that is no longer Pending, the time of the decision, if that is
    known.
    """
    ahead: int | None
    """How many Runs with the same [needs](#a-group) are tried before this one. If a plugin orders tenants,
    only urgent Runs and the same tenant's Runs count. It is null if the number is not known.
    """
    expectedStartSeconds: float | None
    """The [estimated seconds](explanations.md#the-expected-start) until the Run starts, or null."""
    request: dict[str, int]
    """The requested amount of each resource."""
    whatIf: list[ChangeDocument]
    """The [changes](#changes) that you asked about."""
    help: HelpDocument
    """[What would help](#help)."""
    missingPods: MissingPodsDocument | None
    """[How many more Pods](#missing-pods) the Runtime needs."""
    pausedPods: list[PausedPodDocument]
    """The [paused Pods](#a-paused-pod) of the Run's Runtime, as they are now."""
    restingPods: list[PausedPodDocument]
    """Its Pods that only rest, with the same keys."""
    holds: list[RunHoldDocument]
    """The Runtime's [holds](#a-hold), the Run's own first; empty for a what-if."""
    share: ShareDocument | None
    """The [share](#a-share) of the Run's tenant; null for a what-if."""
    limit: LimitDocument | None
    """The [limit](#a-limit) that blocks the Run; null for a what-if."""
    pods: int
    """How many Pods the Runtime has."""
    funnel: list[FunnelStepDocument]
    """[How many Pods pass each filter](#funnel)."""
    groups: list[PodGroupDocument]
    """Up to 20 [groups of Pods](#pod-groups), the best first."""
    candidates: list[SurveyedCandidateDocument]
    """The best 50 [candidates](#candidate), or the Pods that you asked about."""
    history: list[PastDecisionDocument]
    """[The last 8 decisions](#history), the oldest first."""
    basis: BasisDocument
    """[Where the explanation comes from](#basis)."""
