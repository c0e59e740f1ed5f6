"""Checks the rules for an `admit` or a `reserve` that takes `now`.

The passing of time wakes no Run. So a rejection that ends with time must say when, in `retry_at`.
"""

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from itertools import combinations
from typing import Any

from kruntimes_core.framework.hook_results import Reject
from kruntimes_core.model.messages import counted
from kruntimes_core.testing.conformance.cases import Case
from kruntimes_core.testing.conformance.hook_rules import FORGOTTEN_AFTER, check_reservations
from kruntimes_core.testing.conformance.report import Check
from kruntimes_core.testing.conformance.situations import IDLE, LATER_TIMES, idle_usage
from kruntimes_core.testing.conformance.trial import CaseResults, Trial

_MOST_STARTS = 256
"""A rate limit that allows more starts than this at one moment is not reached in the check."""
_RETRY_AT_ADVICE = "return Reject(reason, retry_at=...) with the first time at which the Run is admitted"


def check_admission_times(trial: Trial, results: CaseResults) -> None:
    """Report a rejection by `admit` that ends with time, unless it says correctly when."""
    verdicts = results.in_situations.get("admit", {})
    start = results.case.snapshot.now
    if not verdicts or not trial.takes_now("admit"):
        return
    times = {IDLE: start} | {about: start + delay for about, delay in LATER_TIMES.items()}
    for earlier, later in combinations(times, 2):
        reject = verdicts[earlier]
        if isinstance(reject, Reject) and verdicts[later] is None:
            _check_end(trial, reject, times[earlier], times[later], f"{results.case.example()}; {earlier}")


def _check_end(trial: Trial, reject: Reject, now: datetime, admitted: datetime, example: str) -> None:
    """Report a rejection at the time `now` that would not wake the Run by the time `admitted`."""
    location = trial.location("admit")
    if reject.permanent:
        problem = "admit calls a rejection permanent, but admits the Run at a later time"
        trial.report.fail(Check.ANSWERS, location, problem, _RETRY_AT_ADVICE, example)
        return
    if reject.retry_at is None:
        problem = "admit rejects a Run until a later time, and does not say when"
    elif reject.retry_at <= now:
        problem = "admit gives a retry_at that is not after `now`, so the scheduler ignores it"
    elif reject.retry_at > admitted:
        problem = "admit gives a retry_at that is later than a time at which it admits the Run"
    else:
        return
    trial.report.warn(Check.ANSWERS, location, problem, _RETRY_AT_ADVICE, example)


def check_timed_reservations(trial: Trial, played: Sequence[CaseResults]) -> None:
    """Check a `reserve` that takes `now`. The time only goes forward, as it does in a scheduler."""
    feasible = [results for results in played if results.feasible]
    if feasible and trial.plugin.counts_starts and not trial.plugin.stateful:
        # A Run without labels takes the early exit of most plugins.
        _check_rate_limit(trial, max(feasible, key=lambda results: bool(results.case.run.labels)))
    # Only `admit` may depend on what `reserve` recorded.
    without_admit = replace(trial, plugin=trial.plugin.without("admit"))
    for number, results in enumerate(feasible):
        later = results.case.later((4 * number + 2) * FORGOTTEN_AFTER)
        check_reservations(without_admit, replace(results, case=later))


def _check_rate_limit(trial: Trial, results: CaseResults) -> None:
    """Start Runs until `admit` rejects one, and report if nothing would wake that Run in time."""
    case = results.case
    pod = results.feasible[0]
    state = results.state

    def admit(now: datetime) -> Any:
        return trial.call("admit", case, state=state, now=now, **idle_usage())

    now = case.snapshot.now
    started: list[Case] = []
    reject = admit(now)
    while reject is None and len(started) < _MOST_STARTS:
        started.append(replace(case, run=replace(case.run, uid=f"uid-started-{len(started)}")))
        trial.call("reserve", started[-1], pod, state=state, dry_run=False)
        reject = admit(now)
    for started_case in started:
        trial.call("unreserve", started_case, pod, state=state, bound=False, dry_run=False)
    if not started or not isinstance(reject, Reject):
        return
    example = f"{case.example()}; after {counted(len(started), 'call')} of reserve"
    if "unreserve" in trial.plugin.hooks and admit(now) is None:
        problem = "unreserve ends a rejection by admit, but the waiting Runs are not woken for that"
        advice = "let a start count even if its bind fails, or declare stateful = True"
        trial.report.warn(Check.DETERMINISM, trial.location("unreserve"), problem, advice, example)
    elif admit(now + FORGOTTEN_AFTER) is None:
        _check_end(trial, reject, now, now + FORGOTTEN_AFTER, example)
    elif reject.retry_at is None:
        problem = "reserve changes what admit returns, and the rejection has no retry_at"
        advice = (
            "count active Runs with `namespace_usage` or `cluster_usage`, give the rejection a retry_at, or"
            " declare stateful = True"
        )
        trial.report.warn(Check.DETERMINISM, trial.location("admit"), problem, advice, example)
