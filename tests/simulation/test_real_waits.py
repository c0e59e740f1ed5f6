"""Real waits beside simulated ones, in a result and in a comparison."""

import pytest

from kruntimes_core.framework.configuration import Configuration
from kruntimes_core.model.run import Request
from kruntimes_core.model.selectors import LabelSet
from kruntimes_core.simulation.comparison import Side, comparison_document
from kruntimes_core.simulation.results import result_of
from kruntimes_core.simulation.simulator import Simulator
from kruntimes_core.simulation.workload import Arrival, RunTemplate, Workload, equal_pods
from kruntimes_core.testing.plugins import profiles_of, supplied_plugins


def simulated(arrivals, latency=0, slots=1_000):
    pods = equal_pods(RunTemplate().pool, 1, {"runs": slots})
    workload = Workload(pods=pods, arrivals=arrivals, start_latency=latency)
    simulator = Simulator(workload, profiles_of(*supplied_plugins()), Configuration())
    list(simulator.steps())
    return result_of(simulator)


def runs(*real_waits, tenant=None, slots=1):
    template = RunTemplate(
        labels=LabelSet({"tenant": tenant} if tenant else {}), request=Request({"runs": slots})
    )
    return [Arrival(0, 10, "r", template, real_wait=wait) for wait in real_waits]


def compared(a, b):
    return comparison_document(Side("a", a), Side("b", b), [])


def test_real_and_simulated_waits_cover_only_runs_that_started_in_both():
    too_large = runs(500, tenant="c", slots=2)
    result = simulated([*runs(1, None, 23, tenant="a"), *runs(None, tenant="b"), *too_large], slots=1)
    assert result["waitSeconds"]["mean"] == 15
    assert result["realWaits"] == {
        "runs": 2,
        "real": {"mean": 12, "p50": 1, "p95": 23, "p99": 23, "max": 23},
        "simulated": {"mean": 10, "p50": 0, "p95": 20, "p99": 20, "max": 20},
    }
    assert [one["realWaits"] for one in result["byTenant"]] == [result["realWaits"], None, None]
    assert result["warnings"] == []


def test_without_real_waits_nothing_is_compared():
    result = simulated(runs(None, None, tenant="a"), latency=5)
    assert (result["realWaits"], result["warnings"], result["startLatencySeconds"]) == (None, [], 5)
    assert "realWaits" not in result["byTenant"][0]


@pytest.mark.parametrize(
    ("real", "wait", "warns"),
    [
        ([8] * 4, 6, False),
        ([8] * 4, 5.9, True),
        ([8] * 4, 10, False),
        ([8] * 4, 10.1, True),
        ([0] * 4, 3, True),
        # What whole seconds can explain.
        ([1], 0.01, False),
        ([0], 0.9, False),
        ([0, 0, 1, 1], 0.1, False),
        ([0, 0, 1, 1] * 10, 0.1, True),
        ([0] * 90 + [1] * 10, 0.3, False),
    ],
)
def test_means_that_differ_by_more_than_a_quarter_get_a_warning(real, wait, warns):
    assert len(simulated(runs(*real), latency=wait)["warnings"]) == warns


def test_a_tenant_is_named_if_only_the_tenants_differ():
    def warnings(number):
        return simulated(runs(*[1] * number, tenant="a") + runs(*[21] * number, tenant="b"), 10)["warnings"]

    (line,) = warnings(20)
    assert line.startswith("the mean wait of the tenant b is 10s in the simulation, but was 21s in the")
    assert warnings(19) == []


def test_only_side_a_is_compared_with_real_waits_and_warns_once_for_all_seeds():
    like, slow, slower = (simulated(runs(4, 4), latency) for latency in (4, 8, 10))
    assert compared([like, like], [slow, slower])["warnings"] == []
    comparison = compared([slow, slower], [like, like])
    (line,) = comparison["warnings"]
    assert line.startswith("A: the mean wait is 9s in the simulation, but was 4s in the cluster")
    assert comparison["realWaits"]["simulated"]["p95"] == 9


def test_a_result_of_an_earlier_release_compares_with_a_new_one():
    new = simulated(runs(None, tenant="a"))
    added = ("realWaits", "tenantLabel", "startLatencySeconds", "settingsWithoutEffect", "warnings")
    comparison = compared([{key: value for key, value in new.items() if key not in added}], [new])
    assert (comparison["realWaits"], comparison["warnings"]) == (None, [])
    (line,) = compared([new], [new | {"tenantLabel": "team"}])["warnings"]
    assert line.startswith("the tenants of A are by the label tenant, and those of B by team")


@pytest.mark.parametrize(
    ("queued", "start"), [(2, "the mean wait is 9s"), (3, "no real wait is known for 3 of 21 Runs")]
)
def test_runs_that_still_queue_are_named_as_the_cause_of_a_difference(queued, start):
    result = simulated(runs(*[1] * 18, *[None] * queued), latency=9)
    (line,) = result["warnings"]
    assert line.startswith(start)
    assert compared([result], [result])["warnings"] == [f"A: {line}"]
