"""Each guarantee of the README, on the real engine: one Pod with one slot, and many that wait."""

from collections import Counter
from itertools import permutations
from typing import Any, ClassVar

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kruntimes_core import hookimpl
from kruntimes_core.testing import Cluster, InputError, PluginContract, make_run
from kruntimes_fair_queue import FairQueue


def full(**arguments: Any) -> Cluster:
    cluster = Cluster()
    cluster.enable("FairQueue", arguments=arguments)
    cluster.pods("py-0", runs=1)
    cluster.place("first", labels={"tenant": "first"})
    return cluster


def burst(cluster: Cluster, tenant: str, runs: int, priority: str = "0", **fields: Any) -> None:
    labels = {"tenant": tenant, "priority": priority}
    cluster.submit(*(f"{tenant}-{number}" for number in range(runs)), labels=labels, **fields)


def turns(cluster: Cluster, number: int) -> str:
    """The tenants that get the Pod next, by their letters."""
    for _ in range(number):
        cluster.end(cluster.placed[-1])
    return "".join(name[0] for name in cluster.placed[-number:])


def test_tenants_take_turns_and_keep_their_own_order() -> None:
    cluster = full()
    burst(cluster, "a", 4)
    burst(cluster, "b", 2)
    turns(cluster, 6)
    assert cluster.placed[1:] == ["a-0", "b-0", "a-1", "b-1", "a-2", "a-3"]


def test_a_newcomer_waits_for_one_run_of_a_burst_of_ten_thousand() -> None:
    queue, now = FairQueue(FairQueue.Arguments()), Cluster().now
    a, b = make_run(labels={"tenant": "a"}), make_run(labels={"tenant": "b"})
    keys = [queue.queue_key(a, now, None, None, None, ()) for _ in range(10_000)]
    for placed in (1, 5_000, 9_000):
        key = queue.queue_key(b, now, keys[placed - 1], None, None, ())
        assert sum(other <= key for other in keys[placed:]) == 1


@pytest.mark.parametrize(
    ("labels", "arguments", "said"),
    [
        ({"priority": "high"}, {}, True),
        ({"priority": "1.5"}, {}, True),
        ({"priority": ""}, {}, True),
        ({"priority": "007"}, {}, False),
        ({}, {}, False),
        ({"priority": "high"}, {"maxPriority": 0}, False),
    ],
)
def test_a_priority_that_is_not_a_whole_number_logs_a_warning(
    labels: dict[str, str], arguments: dict[str, Any], said: bool, caplog: pytest.LogCaptureFixture
) -> None:
    full(**arguments).place("r", labels=labels)
    line = "the label priority of the Run team-a/r is no whole number, and counts as priority 0"
    assert caplog.messages == [line] * said


def test_warnings_are_limited_and_begin_again_after_a_minute(
    caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    queue, now = FairQueue(FairQueue.Arguments()), Cluster().now
    for seconds, lines in ((0, 11), (59, 11), (60, 22)):
        monkeypatch.setattr("kruntimes_fair_queue.perf_counter", lambda seconds=seconds: seconds)
        for _ in range(100):
            queue.queue_key(make_run(labels={"priority": "high"}), now, None, None, None, ())
        assert len(caplog.messages) == lines
    assert caplog.messages[-1].startswith("more Runs have a label priority")


def test_an_idle_tenant_saves_up_nothing_and_a_busy_one_owes_nothing() -> None:
    cluster = full()
    burst(cluster, "a", 30)
    turns(cluster, 20)
    burst(cluster, "b", 10)
    assert turns(cluster, 6) == "ababab"


@pytest.mark.parametrize("elsewhere", [{"namespace": "other"}, {"runtime": "node"}])
def test_placements_in_another_namespace_or_runtime_do_not_affect_the_order(
    elsewhere: dict[str, Any],
) -> None:
    cluster = full()
    burst(cluster, "a", 20)
    cluster.pods("large", runs=20, **elsewhere)
    cluster.submit(*(f"x-{number}" for number in range(20)), labels={"tenant": "b"}, **elsewhere)
    cluster.settle()
    burst(cluster, "b", 1)
    cluster.end("first")
    assert turns(cluster, 1) == "b"


def test_a_higher_priority_goes_first_but_not_for_ever() -> None:
    cluster = full(priorityFactor=4)
    burst(cluster, "low", 2)
    burst(cluster, "high", 20, priority="1")
    assert turns(cluster, 10) == "hhhlhhhhlh"


def test_an_urgent_run_passes_the_burst_of_its_own_tenant() -> None:
    cluster = full()
    burst(cluster, "a", 5)
    cluster.submit("urgent", labels={"tenant": "a", "priority": "1"})
    assert turns(cluster, 1) == "u"


class BFirst:
    """Orders tenants, as FairShare does."""

    group_label = "tenant"

    @hookimpl
    def group_key(self, group: str) -> float:
        return 0 if group == "b" else 1


def test_an_urgent_run_goes_first_in_its_group_after_many_placements_of_another_group() -> None:
    cluster = full()
    cluster.enable(BFirst)
    burst(cluster, "a", 5)
    burst(cluster, "b", 20)
    assert turns(cluster, 19) == "b" * 19
    cluster.submit("urgent", labels={"tenant": "a", "priority": "1"})
    assert turns(cluster, 3) == "bua"


@pytest.mark.parametrize(("written", "means"), [("high", "0"), ("", "0"), ("1_0", "0"), ("9" * 63, "3")])
def test_an_invalid_priority_counts_as_0_and_a_huge_one_as_the_maximum(written: str, means: str) -> None:
    cluster = full()
    burst(cluster, "a", 2, priority=means)
    burst(cluster, "b", 2, priority=written)
    assert turns(cluster, 4) == "abab"


@pytest.mark.parametrize(("waited", "order"), [(59, "baaa"), (60, "aaab")])
def test_no_new_run_passes_one_that_has_aged(waited: int, order: str) -> None:
    cluster = full(agingSeconds=60)
    burst(cluster, "a", 3)
    cluster.settle()
    cluster.advance(waited)
    burst(cluster, "b", 1, priority="3")
    assert turns(cluster, 4) == order


WEIGHTS = {"a0": 1, "b0": 1, "c0": 3, "a1": 2, "c1": 6}
"""By tenant and priority."""


@settings(max_examples=30, deadline=None)
@given(
    st.lists(
        st.tuples(st.sampled_from([*WEIGHTS]), st.integers(1, 9), st.integers(0, 6)), min_size=4, max_size=8
    ),
    st.sets(st.sampled_from([*WEIGHTS])),
)
def test_no_flow_gets_further_ahead_of_a_waiting_flow_than_the_fairness_bound(
    history: list[tuple[str, int, int]], with_a_run_that_never_fits: set[str]
) -> None:
    cluster, waiting = full(shares={"c": 3}, priorityFactor=2), Counter[str]()
    for flow in sorted(with_a_run_that_never_fits):
        cluster.submit(f"never-{flow}", labels={"tenant": flow[0], "priority": flow[1]}, request={"runs": 2})
    burst(cluster, "x", 1)
    turns(cluster, 1)  # each such Run has now used up its one turn
    # The most that one flow is ahead of another, over the stretches that end now; times both weights.
    leads = dict.fromkeys(permutations(WEIGHTS, 2), 0)
    for step, (flow, arrivals, ends) in enumerate(history):
        labels = {"tenant": flow[0], "priority": flow[1]}
        cluster.submit(*(f"{flow}-{step}-{number}" for number in range(arrivals)), labels=labels)
        waiting[flow] += arrivals
        for _ in range(min(ends, waiting.total())):
            turns(cluster, 1)
            served = cluster.placed[-1][:2]
            for (one, other), lead in leads.items():
                lead += WEIGHTS[other] * (served == one) - WEIGHTS[one] * (served == other)
                leads[one, other] = max(lead, 0) if waiting[other] else 0
                assert leads[one, other] <= WEIGHTS[one] + WEIGHTS[other]
            waiting[served] -= 1


def test_urgent_runs_go_before_an_aged_burst_by_their_priority_whatever_the_maximum_is() -> None:
    cluster = full(urgentFrom=5, agingSeconds=10, maxPriority=0)
    burst(cluster, "a", 2)
    cluster.advance(20)
    for tenant, priority in {"b": "4", "c": "5", "d": "high", "e": "005", "f": "9" * 63}.items():
        burst(cluster, tenant, 1, priority)
    assert turns(cluster, 7) == "fceaabd"


def test_an_urgent_run_costs_its_tenant_no_turn() -> None:
    cluster = full(urgentFrom=5, maxPriority=0)
    cluster.submit("a-x", "a-y", labels={"tenant": "a", "priority": "5"})
    burst(cluster, "a", 2)
    burst(cluster, "b", 2)
    assert turns(cluster, 6) == "aaabab"


@pytest.mark.parametrize(
    "arguments",
    [
        {"shares": {"a": 0}},
        {"priorityFactor": 1},
        {"agingSeconds": 0},
        {"tenantLabel": "a b"},
        {"urgentFrom": 0},
    ],
)
def test_the_error_for_a_bad_argument_reports_its_name(arguments: dict[str, Any]) -> None:
    with pytest.raises(InputError, match=next(iter(arguments))):
        full(**arguments)


class TestContract(PluginContract):
    plugin = "FairQueue"
    host_api = "1.8"
    strict = True


class TestContractWithUrgentRuns(TestContract):
    arguments: ClassVar = {"urgentFrom": 1}
