"""The rows in which `plan --explain` shows the candidates of a decision.

A table has one row for all Pods with the same result. A document for each Pod would cost the number of Runs
times the number of Pods, so the Pods are counted first, and only one of each kind gets a document.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import lru_cache

from kruntimes_core.engine.decision_format import CandidateDocument
from kruntimes_core.engine.decisions import Decision, PodRejection, candidate_document, candidates_document
from kruntimes_core.explanation.answer_format import PodGroupDocument
from kruntimes_core.explanation.candidates import alike, group_of
from kruntimes_core.framework.hook_results import Reject
from kruntimes_core.framework.profile import PluginError, Profile
from kruntimes_core.framework.runtime import Explainer
from kruntimes_core.framework.runtime.tally import AlikeRejections
from kruntimes_core.model.snapshot import Snapshot

_NO_SCORERS = Profile()


def decision_rows(decision: Decision, explainer_of: Callable[[Profile], Explainer]) -> list[PodGroupDocument]:
    """Return a row for each set of the decision's Pods that are `alike`, in the order of their first Pods.

    Only the first of a row's `pods` is sure to be listed.
    """
    profile = decision.profile
    snapshot = decision.snapshot
    if profile is not None and snapshot is not None and snapshot.pods and decision.error is None:
        refusal = decision.not_admitted
        if refusal is not None:
            rejection = PodRejection(refusal.plugin, Reject(refusal.reason, refusal.limit or None))
            first = candidate_document(min(snapshot.pods), None, rejection, None, profile)
            return _rows([(first, len(snapshot.pods))])
        if decision.verdicts is None and profile.repeatable:
            with suppress(PluginError):
                rows = _counted_rows(decision, profile, snapshot, explainer_of(profile))
                if rows is not None:
                    return rows
    # What is left is rare, or has cost the plan a step for each Pod already.
    return list(map(group_of, alike(candidates_document(decision, explainer_of))))


def _counted_rows(
    decision: Decision, profile: Profile, snapshot: Snapshot, explainer: Explainer
) -> list[PodGroupDocument] | None:
    """Return the rows, or None if Pods that one plugin rejects in two hooks may have to share a row."""
    turned_down = decision.turned_down
    chosen = decision.pod.name if decision.pod is not None else None
    tally = explainer.tally(decision.run, snapshot, turned_down.keys(), chosen)
    refusal = decision.refusal
    after_filters = [refusal, *(turned_down[pod] for pod in tally.excluded)]
    if any(rejection is not None and rejection.plugin in tally.rejections for rejection in after_filters):
        return None
    passed = [(candidate_document(pod, chosen, turned_down[pod], None, profile), 1) for pod in tally.excluded]
    for pod, count, scores in tally.scores:
        shown_scores = scores if refusal is None else None
        passed.append((candidate_document(pod, chosen, refusal, shown_scores, profile), count))
    rows = _rows(passed)
    for plugin, rejections in tally.rejections.items():
        rows += _rejection_rows(plugin, rejections)
    return sorted(rows, key=lambda row: row["pods"][0])


@lru_cache(maxsize=64)
def _rejection_rows(plugin: str, rejections: tuple[AlikeRejections, ...]) -> list[PodGroupDocument]:
    """Return the rows for one filter. They are cached, because each Pod may have a detail of its own."""
    candidates = []
    for pod, count, reason, detail in rejections:
        rejection = PodRejection(plugin, Reject(reason, detail))
        candidates.append((candidate_document(pod, None, rejection, None, _NO_SCORERS), count))
    return _rows(candidates)


def _rows(candidates: Sequence[tuple[CandidateDocument, int]]) -> list[PodGroupDocument]:
    """Return the rows for candidates, each of which stands for a number of Pods."""
    counts = {candidate["pod"]: count for candidate, count in candidates}
    return [
        {**group_of(group), "count": sum(counts[candidate["pod"]] for candidate in group)}
        for group in alike(candidate for candidate, _ in candidates)
    ]
