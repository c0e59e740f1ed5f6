"""Checks that equal arguments give equal results.

The cases are played again on new instances: first in reverse order, and then on two threads at once. The
results are compared with those of the first instance.
"""

from __future__ import annotations

import pickle
import sys
import time
from collections.abc import Callable, Hashable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import replace
from functools import partial
from types import FrameType
from typing import Any

from kruntimes_core.framework.profile import CurrentCall
from kruntimes_core.framework.runtime.state_equality import share_key
from kruntimes_core.model.usage import NO_USAGE
from kruntimes_core.plugin_execution.command_watchdog import AttendedCalls
from kruntimes_core.testing.conformance.cases import Case
from kruntimes_core.testing.conformance.hook_rules import check_queue_keys
from kruntimes_core.testing.conformance.own_code import OwnCode
from kruntimes_core.testing.conformance.report import Check
from kruntimes_core.testing.conformance.trial import NO_RESULT, CaseResults, Trial, brief

_FORCED_SWITCHES = 500
_ADVICE = {
    Check.DETERMINISM: "the scheduler reuses results: compute them from the arguments alone, pass data on"
    " as the state of prefilter, and compare with == instead of `is`; or declare stateful = True",
    Check.THREADS: "each profile calls its instance on its own thread: use local variables or `self`",
}


def _copy(value: Any) -> Any:
    """Copy a value so that no object is shared. `copy.deepcopy` would keep the strings and numbers."""
    return pickle.loads(pickle.dumps(value))  # noqa: S301 - written in this line


def _copied_case(case: Case) -> Case:
    # A `Usage` cannot be pickled, so the copy shares it.
    copy: Case = _copy(replace(case, snapshot=replace(case.snapshot, usage=NO_USAGE)))
    return replace(copy, run=_copy(case.run), snapshot=replace(copy.snapshot, usage=case.snapshot.usage))


def check_determinism(trial: Trial, expected: Sequence[CaseResults]) -> None:
    """Repeat the calls on copies, in reverse order, sharing equal states as the result cache does."""
    # The Run is copied by itself, so that it shares no text with the Pods either.
    cases = [_copied_case(results.case) for results in reversed(expected)]
    states = [trial.call("prefilter", case) for case in cases]
    shared: dict[Hashable, Any] = {}
    again = [
        trial.decide(case, shared.setdefault(share_key(state), state), reversed(case.pods))
        for case, state in zip(cases, states, strict=True)
    ]
    _compare(trial, Check.DETERMINISM, expected, again[::-1])


def check_threads(new_trial: Callable[[CurrentCall], Trial], expected: Sequence[CaseResults]) -> None:
    """Build and call two instances at once, each on a thread of its own, as two profiles do."""
    with ExitStack() as stack:
        jobs = []
        for order in (expected, expected[::-1]):
            current = CurrentCall()
            thread = stack.enter_context(closing(AttendedCalls(current)))
            trial = replace(thread.call(partial(new_trial, current)), blamed=Check.THREADS)
            # Python 3.11 refuses `sys.settrace` while any other thread is in it (gh-98257). So the threads
            # get their trace functions one after the other, before either plays, and keep them to their end.
            thread.call(partial(_switch_threads_often, trial.own))
            jobs.append(partial(thread.call, partial(_play_beside_another, trial, order)))
        # Only one more thread starts, because under coverage.py each new thread calls `sys.settrace` too.
        first = stack.enter_context(ThreadPoolExecutor(1)).submit(jobs[0])
        jobs[1]()
        first.result()


def _play_beside_another(trial: Trial, expected: Sequence[CaseResults]) -> None:
    """Play the cases while another thread does so too, and report a result that differs."""
    check_queue_keys(trial, [results.case for results in expected])
    again = trial.play(results.case for results in expected)
    if not trial.plugin.stateful and trial.report.passes(Check.THREADS):
        _compare(trial, Check.THREADS, expected, again)


def _switch_threads_often(own: OwnCode) -> None:
    """Let other threads run before each line of the plugin: Python alone switches only every 5 ms."""
    switches_left = _FORCED_SWITCHES

    def trace(frame: FrameType, event: str, argument: object) -> Any:
        nonlocal switches_left
        if not switches_left or not own.has(frame.f_code):
            return None
        switches_left -= 1
        time.sleep(1e-5)
        return trace

    sys.settrace(trace)


def _compare(
    trial: Trial, check: Check, expected: Sequence[CaseResults], again: Sequence[CaseResults]
) -> None:
    """Report the first difference. States are compared only by the results that follow from them."""
    for first, second in zip(expected, again, strict=True):
        for hook, result, repeated, example in _result_pairs(first, second):
            if result != repeated:
                problem = f"{hook} returns {brief(result)}, then {brief(repeated)}, for equal arguments"
                trial.report.fail(check, trial.location(hook), problem, _ADVICE[check], example)
                return


def _result_pairs(first: CaseResults, second: CaseResults) -> Iterator[tuple[str, object, object, str]]:
    """Yield the hook, its two results and the example for each call to compare in two plays of a case."""
    case = first.case
    if (first.state is NO_RESULT) != (second.state is NO_RESULT):
        yield "prefilter", first.state, second.state, case.example()
    for hook, results in first.in_situations.items():
        for about, result in results.items():
            again = second.in_situations.get(hook, {}).get(about, NO_RESULT)
            yield hook, result, again, f"{case.example()}; {about}"
    for pod in case.pods:
        yield "filter", first.verdicts.get(pod.name), second.verdicts.get(pod.name), case.example(pod)
        yield "score", first.scores.get(pod.name), second.scores.get(pod.name), case.example(pod)
    yield "normalize", first.normalized, second.normalized, case.example()
