"""What the arguments apply to, and which Runs have aged."""

from datetime import timedelta
from typing import Any

import pytest

from kruntimes_core import LabelSet
from kruntimes_core.testing import Cluster, make_run
from kruntimes_fair_queue import FairQueue

NOW = Cluster().now
RUNS = {"a": {"tenant": "a"}, "team": {"team": "a"}, "urgent": {"tenant": "b", "priority": "1"}}


def key(queue: FairQueue, tenant: str, priority: str = "0", seconds: float = 0) -> int:
    run = make_run(labels={"tenant": tenant, "priority": priority})
    return queue.queue_key(run, NOW + timedelta(seconds=seconds), None, None, None, ())


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ({}, {}),
        ({"tenantLabel": "team"}, {"tenantLabel": ["team"]}),
        ({"shares": {"a": 2, "": 2, "two\nlines": 2}}, {"shares.a": ["a"], 'shares.""': ["team"]}),
        ({"priorityFactor": 2}, {"priorityFactor": ["urgent"]}),
        ({"priorityFactor": 2, "maxPriority": 0}, {}),
    ],
)
def test_each_changed_argument_declares_the_runs_that_it_applies_to(
    arguments: dict[str, Any], expected: dict[str, list[str]]
) -> None:
    subjects = FairQueue(FairQueue.Arguments(**arguments)).applies_to
    assert expected == {
        argument: [name for name, labels in RUNS.items() if subject["runs"].matches(LabelSet(labels))]
        for argument, subject in subjects.items()
    }


def test_a_tenant_gets_as_many_turns_as_it_has_shares() -> None:
    queue = FairQueue(FairQueue.Arguments.model_validate({"shares": {"a": 3, "b": 2}}))
    last = [
        [key(queue, tenant) for _ in range(turns)][-1] for tenant, turns in (("a", 3), ("b", 2), ("c", 1))
    ]
    assert last[0] == last[1] == last[2] > 0


def test_a_new_run_overtakes_only_the_runs_that_have_not_aged() -> None:
    queue = FairQueue(FairQueue.Arguments.model_validate({"agingSeconds": 60}))
    aged = [key(queue, "a") for _ in range(3)]
    key(queue, "b", seconds=10)
    young = key(queue, "a", seconds=30)
    assert aged[-1] < key(queue, "c", "3", seconds=60) < young
    assert key(queue, "d", "3", seconds=90) > young


def test_a_run_ages_even_if_it_gets_its_key_after_a_younger_one() -> None:
    queue = FairQueue(FairQueue.Arguments.model_validate({"agingSeconds": 60}))
    key(queue, "a", seconds=50)
    aged = key(queue, "b")
    assert key(queue, "c", "3", seconds=60) > aged


def test_the_log_says_when_further_warnings_are_suppressed(caplog: pytest.LogCaptureFixture) -> None:
    queue = FairQueue(FairQueue.Arguments())
    for _ in range(11):
        key(queue, "a", priority="high")
    assert caplog.messages[-1].startswith("more Runs have a label priority")
