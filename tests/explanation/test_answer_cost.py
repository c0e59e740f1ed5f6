"""What answers cost: a decision, while no user asks; and the plugins' thread, while one does.

`pytest -s` prints the figures.
"""

from __future__ import annotations

import sys
from collections import deque
from itertools import pairwise
from time import process_time
from timeit import timeit

from counting.crowd import Surroundings
from counting.effort import counted_lines

from kruntimes_core.engine.decisions import HISTORY_LENGTH, History, with_decision
from kruntimes_core.explanation import Answer, AnswerOptions, BasisSource, Questions
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.testing.builders import NAMESPACE, NOW

RUNS = 200


def test_the_history_costs_a_decision_less_than_a_twentieth(profiles: Profiles) -> None:
    """The steps are timed apart from the decision: the difference of two decisions drowns in their spread."""
    crowd = Surroundings(profiles)
    crowd.make_pods(1000, runs=4)
    crowd.see_run("first")
    crowd.host.work()
    entry, made = crowd.host.engine.find(NAMESPACE, "first"), crowd.host.engine.journal.latest[-1]
    assert entry is not None
    full, journal = entry.history * HISTORY_LENGTH, deque[History]()

    def keep() -> None:
        entry.wake(None)
        journal.append(with_decision(full, made, NOW, None))
        journal.popleft()

    deciding, keeping = [], []
    for repeat in range(5):
        crowd.make_runs(RUNS, f"r{repeat}")
        deciding.append(timeit(crowd.host.work, timer=process_time, number=1) / RUNS)
        keeping.append(timeit(keep, timer=process_time, number=50 * RUNS) / (50 * RUNS))
    size = sys.getsizeof(full) + sum(sys.getsizeof(one) + sys.getsizeof(one[0]) for one in full)
    sys.stdout.write(f"history: {min(keeping) * 1e6:.1f} of {min(deciding) * 1e6:.0f} µs, {size} bytes\n")
    assert min(keeping) < min(deciding) / 20
    assert size < 1200


def full_pods(profiles: Profiles, pods: int) -> Answer:
    """The answer for a Run that waits because all Pods are full."""
    crowd = Surroundings(profiles)
    crowd.make_pods(pods, runs=1)
    for _, pod in crowd.pods:
        crowd.see_run(f"on-{pod}", pod=pod)
    crowd.see_run("r")
    crowd.host.work()
    question = Questions(crowd.host.engine).about(NAMESPACE, "r", crowd.host.now, BasisSource.HOST)
    assert question is not None
    return Answer(question, AnswerOptions())


def test_an_answer_grows_with_the_pods_and_no_faster(profiles: Profiles) -> None:
    lines = []
    for pods in (100, 200):
        answer = full_pods(profiles, pods)
        with counted_lines() as counted:
            answer.advance(profiles.all[0], lambda: False)
        lines.append(counted())
    assert lines[1] <= 2 * lines[0]


def test_an_answer_about_thousands_of_pods_comes_in_steps(profiles: Profiles) -> None:
    answer, times = full_pods(profiles, 5000), []

    def compute() -> None:
        times.append(process_time())
        while answer.advance(profiles.all[0], lambda: True) is None:
            times.append(process_time())
        times.append(process_time())

    whole = timeit(compute, timer=process_time, number=1)
    longest = max(after - before for before, after in pairwise(times))
    sys.stdout.write(f"answer: {whole * 1e3:.0f} ms, its longest step {longest * 1e3:.0f} ms\n")
    assert longest < whole / 4
