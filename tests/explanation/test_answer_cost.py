"""What explanations cost: a decision, while no user asks; and the plugins' thread, while one does."""

import sys
from collections import deque
from itertools import pairwise

import pytest
from counting.crowd import Surroundings
from counting.effort import counted_lines

from kruntimes_core.engine.decisions import HISTORY_LENGTH, History, with_decision
from kruntimes_core.explanation import Answer, AnswerOptions, BasisSource, Questions
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.testing.builders import NAMESPACE, NOW

RUNS = 200


@pytest.mark.heavy
def test_the_history_costs_a_decision_less_than_a_twentieth(profiles: Profiles) -> None:
    """The steps are timed apart from the decision: the difference of two decisions drowns in their spread."""
    crowd = Surroundings(profiles)
    crowd.make_pods(1000, runs=4)
    crowd.see_run("first")
    crowd.scheduler.work()
    entry, made = crowd.scheduler.engine.find(NAMESPACE, "first"), crowd.scheduler.engine.journal.latest[-1]
    assert entry is not None
    full, journal = entry.history * HISTORY_LENGTH, deque[History]()

    def keep() -> None:
        entry.woken_by = None
        journal.append(with_decision(full, made, NOW, None))
        journal.popleft()

    crowd.make_runs(RUNS, "later")
    with counted_lines() as deciding:
        crowd.scheduler.work()
    with counted_lines() as keeping:
        keep()
    size = sys.getsizeof(full) + sum(sys.getsizeof(one) + sys.getsizeof(one[0]) for one in full)
    assert 0 < keeping() < deciding() / RUNS / 20
    # The header of each tuple is left out, because its size depends on the version of Python.
    assert size - (1 + len(full)) * sys.getsizeof(()) < 800


def full_pods(profiles: Profiles, pods: int) -> Answer:
    """The explanation for a Run that waits because all Pods are full."""
    crowd = Surroundings(profiles)
    crowd.make_pods(pods, runs=1)
    for _, pod in crowd.pods:
        crowd.see_run(f"on-{pod}", pod=pod)
    crowd.see_run("r")
    crowd.scheduler.work()
    question = Questions(crowd.scheduler.engine).about(NAMESPACE, "r", crowd.scheduler.now, BasisSource.HOST)
    assert question is not None
    return Answer(question, AnswerOptions())


@pytest.mark.heavy
def test_an_explanation_grows_with_the_pods_and_no_faster(profiles: Profiles) -> None:
    lines = []
    for pods in (100, 200):
        answer = full_pods(profiles, pods)
        with counted_lines() as counted:
            answer.advance(profiles.all[0], lambda: False)
        lines.append(counted())
    assert lines[1] <= 2 * lines[0]


@pytest.mark.slow
def test_an_explanation_about_thousands_of_pods_comes_in_steps(profiles: Profiles) -> None:
    answer, progress = full_pods(profiles, 5000), [0]
    with counted_lines() as lines:
        while answer.advance(profiles.all[0], lambda: True) is None:
            progress.append(lines())
    steps = [after - before for before, after in pairwise([*progress, lines()])]
    assert max(steps) < sum(steps) / 4
