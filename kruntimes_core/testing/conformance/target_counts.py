"""Finds a hook that counts the entries of `targets` where it means to count Runs.

Runs with equal labels are one entry. So a Pod gets many Runs with one more label, once with the same value
and once with a value each. No plugin knows that label, so a result that differs has counted entries.
That is not certain if the hook also reads the number of Runs in an entry: a sum of floats over many entries,
for example, is only rounded differently.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace

from kruntimes_core.model.messages import counted
from kruntimes_core.model.pod import RuntimePod
from kruntimes_core.model.selectors import LabelSet
from kruntimes_core.model.targets import Targets
from kruntimes_core.testing.conformance.cases import Case
from kruntimes_core.testing.conformance.report import Check
from kruntimes_core.testing.conformance.trial import CaseResults, Trial

_RUNS = 200
_UNKNOWN_LABEL = "check.kruntimes.io/copy"
_ADVICE = (
    "Runs with equal labels are one entry of targets, so a loop or len sees them only once:"
    " count Runs with targets.count(selector) or targets.total()"
)


def check_target_counts(trial: Trial, cases: Sequence[Case]) -> None:
    """Warn if a result depends on whether the Runs on a Pod have equal labels."""
    # No cluster has such a Pod, so a hook that fails for it is not reported.
    with trial.unreported() as unreported:
        for variants in _pairs_of_cases(cases):
            equal, distinct = unreported.play(variants)
            hook = trial.differing_hook(equal, distinct)
            if hook and not _reads_counts(unreported, equal):
                problem = f"the result of {hook} depends on whether the Runs have equal labels"
                example = equal.case.example(equal.case.pods[0])
                trial.report.warn(Check.ANSWERS, trial.location(hook), problem, _ADVICE, example)
                return


def _reads_counts(trial: Trial, equal: CaseResults) -> bool:
    """Return whether the result changes if the Pod's only entry has one Run, or twice as many as now."""
    (pod,) = equal.case.pods
    (labels,) = pod.targets
    cases = [_with_targets(equal.case, pod, Targets({labels: runs}), "") for runs in (1, 2 * _RUNS)]
    return any(trial.differing_hook(equal, results) for results in trial.play(cases))


def _pairs_of_cases(cases: Sequence[Case]) -> Iterator[list[Case]]:
    """Yield each Run with one Pod twice: first the Pod's Runs have equal labels, and then different ones."""
    # A rule may count other Runs than those like its own, so one Run of each kind meets all others.
    first_with_labels = {case.run.labels: case for case in reversed(cases)}
    for labels in dict.fromkeys(labels for case in cases for labels in case.snapshot.targets):
        variants = [_many_runs(labels, values=1), _many_runs(labels, values=_RUNS)]
        runs = f"{counted(_RUNS, 'Run')} that have the labels {dict(labels)}"
        for case in cases:
            pod = next((pod for pod in case.pods if pod.targets), None)
            if pod and (labels in pod.targets or case is first_with_labels[case.run.labels]):
                about = f"with the labels {dict(pod.labels)}, and {runs}"
                yield [_with_targets(case, pod, targets, about) for targets in variants]


def _with_targets(case: Case, pod: RuntimePod, targets: Targets, about: str) -> Case:
    """Give these targets to the Pod and the namespace. The usage stays, so that the Pod gets a score."""
    case = case.with_pods([replace(pod, targets=targets)], about)
    return replace(case, snapshot=replace(case.snapshot, targets=targets))


def _many_runs(labels: LabelSet, values: int) -> Targets:
    """Return Runs that have these labels, and the unknown one with this many different values."""
    label_sets = (LabelSet({**labels, _UNKNOWN_LABEL: str(number % values)}) for number in range(_RUNS))
    return Targets(Counter(label_sets))
