"""Finds a `reserve` that rejects a Run on any Pod, even if no other reservation exists.

Such a rule belongs in `admit`, where the waiting Runs share one result. In `reserve`, each of them needs its
own cycles. The checks of `hook_rules.py` make too few reservations to reach most rate limits.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta

from kruntimes_core.framework.hook_results import Reject
from kruntimes_core.framework.runtime.admission import ReadUsage
from kruntimes_core.model.pod import RuntimePod
from kruntimes_core.model.usage import NO_USAGE
from kruntimes_core.testing.conformance.cases import Case
from kruntimes_core.testing.conformance.hook_rules import FORGOTTEN_AFTER, another_run
from kruntimes_core.testing.conformance.trial import CaseResults, Trial

_MOST_STARTS = 128


def refuses_every_pod(trial: Trial, cases: Sequence[Case]) -> bool:
    """Start Runs of each kind until `reserve` refuses one, and return whether it does so on every Pod."""
    # `time_rules.py` has moved the plugin's time forward, and a start in the future would still count.
    delay = 5 * FORGOTTEN_AFTER * len(cases)
    played = trial.play(case.later(delay) for case in cases)
    feasible = [results for results in played if results.feasible]
    kinds_of_runs = {_kind_of_run(results): results for results in feasible}
    # Only the first refusal is judged, because trying the other Pods uses up any limits of their own.
    refused = next((results for results in kinds_of_runs.values() if _reaches_limit(trial, results)), None)
    if refused is None:
        return False
    if trial.call("admit", refused.case, state=refused.state, usage=ReadUsage(NO_USAGE)) is not None:
        return False  # such a Run never reaches `reserve`
    run = refused.case.run
    kinds_of_pods = {
        results.case.about_pods[pod.name]: pod for results in feasible for pod in results.feasible
    }
    pods = [replace(pod, namespace=run.namespace, runtime=run.runtime) for pod in kinds_of_pods.values()]
    # The delay has made all these Pods old.
    pods.append(replace(refused.feasible[0], created=refused.case.snapshot.now - timedelta(minutes=10)))
    return all(_refuses(trial, refused, pod) for pod in pods)


def _kind_of_run(results: CaseResults) -> object:
    run = results.case.run
    return run.namespace, run.runtime, run.labels, run.annotations, run.request


def _reaches_limit(trial: Trial, results: CaseResults) -> bool:
    # Each Run gets a new Pod on a new Node, so that a limit for one of those is never reached.
    names = (f"start{results.case.number}x{number}" for number in range(_MOST_STARTS))
    pods = (replace(results.feasible[0], name=name, uid=name, node=name) for name in names)
    return any(_refuses(trial, results, pod) for pod in pods)


def _refuses(trial: Trial, results: CaseResults, pod: RuntimePod) -> bool:
    """Reserve the Pod for a new Run, end the reservation, and return whether `reserve` rejected it."""
    case = another_run(results.case, pod.uid).with_pods([pod])
    verdict = trial.call("reserve", case, pod, state=results.state, dry_run=False)
    trial.call("unreserve", case, pod, state=results.state, dry_run=False, bound=verdict is None)
    return isinstance(verdict, Reject)
