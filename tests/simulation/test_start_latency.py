"""A cluster's own trace: the latency that is estimated from it, and the spreading of its whole seconds.

The clusters here are simulations with a known latency, whose times are then cut to whole seconds.
"""

from dataclasses import replace
from math import floor
from random import Random
from statistics import fmean

import pytest

from kruntimes_core.framework.configuration import build_profiles, load_configuration
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.model.run import Request
from kruntimes_core.model.selectors import LabelSet
from kruntimes_core.simulation.cluster_objects import ClusterObjects
from kruntimes_core.simulation.scenario_reader import read_scenario
from kruntimes_core.simulation.simulator import Simulator
from kruntimes_core.simulation.streams import TraceStream
from kruntimes_core.simulation.workload import Arrival, RunTemplate, Workload, equal_pods
from kruntimes_core.simulation.workloads import Workloads

POOL = RunTemplate().pool
PODS = equal_pods(POOL, 2, {"runs": 4, "cpu": 4})
# On one slot, the second Run starts 1 s after the end of the first, and the others at once.
FOUR_ROWS = "arrival,duration,real_wait\n0,5,0\n0,5,6\n1,5,10\n30,5,0\n"


@pytest.fixture
def read(tmp_path):
    def workloads(text, pods=PODS):
        path = tmp_path / "t.csv"
        path.write_text(text)
        stream = TraceStream.read(str(path), {}, POOL, None, lambda _: None)
        return Workloads(cluster=ClusterObjects(pods=pods), streams=[stream])

    return workloads


def latency(workloads, given=None):
    notes = []
    return workloads.with_start_latency(given, notes.append).of(0).start_latency, notes


def simulated(workload, configuration=""):
    loaded = load_configuration(configuration, "test")
    simulator = Simulator(workload, build_profiles(loaded, PluginRegistry()), loaded)
    list(simulator.steps())
    return simulator.runs


def arrivals(seconds, sizes=(1, 1), runs=400):
    """Runs of 2 s on average, of one tenant for each size."""
    random = Random(1)
    templates = [
        RunTemplate(request=Request({"runs": 1, "cpu": cpu}), labels=LabelSet({"team": f"t{place}"}))
        for place, cpu in enumerate(sizes)
    ]
    times = sorted(random.uniform(0, seconds) for _ in range(runs))
    return [Arrival(at, random.uniform(0.5, 3.5), "r", random.choice(templates), 4) for at in times]


def recorded(runs):
    """The trace that a cluster would give of these Runs."""
    rows = [
        f"{floor(run.arrived)},{floor(run.end) - floor(run.start)},{floor(run.start) - floor(run.arrived)},"
        f"{run.arrival.template.request['cpu']},{run.arrival.template.labels['team']}\n"
        for run in runs
    ]
    return "arrival,duration,real_wait,request.cpu,label.team\n" + "".join(rows)


def mean_wait(runs):
    return fmean(run.start - run.arrived for run in runs)


# The estimate

HOLDS = "plugins: {enabled: [{name: Backfill, arguments: {afterSeconds: 2}}]}"
LIMIT = "plugins: {enabled: [{name: FairShare, arguments: {tenantLabel: team, limits: {t0: {runs: 2}}}}]}"
GROWING = [*PODS, *(one._replace(joins=240) for one in equal_pods(POOL, 4, {"runs": 4, "cpu": 4})[2:])]


@pytest.mark.slow
@pytest.mark.parametrize("true", [0, 0.3])
@pytest.mark.parametrize(
    ("runs", "pods", "configuration"),
    [
        pytest.param(arrivals(2000), PODS, "", id="idle"),
        pytest.param(arrivals(95), PODS, "", id="overloaded"),
        pytest.param(arrivals(200, (1, 1, 1, 2, 4)), PODS, HOLDS, id="holds"),
        pytest.param(arrivals(200), PODS, LIMIT, id="a limit"),
        pytest.param(arrivals(260, runs=1200), GROWING, "", id="Pods join"),
    ],
)
def test_the_estimate_is_near_the_true_latency(read, runs, pods, configuration, true):
    cluster = simulated(Workload(pods=pods, arrivals=runs, start_latency=true), configuration)
    assert latency(read(recorded(cluster)))[0] == pytest.approx(true, abs=0.07)


@pytest.mark.slow
def test_the_estimate_closes_the_gap_to_the_real_waits(read):
    cluster = simulated(Workload(pods=PODS, arrivals=arrivals(100), start_latency=0.3))
    workloads = read(recorded(cluster))
    estimated = workloads.with_start_latency(None, lambda _: None)
    assert mean_wait(simulated(estimated.of(0))) == pytest.approx(mean_wait(cluster), rel=0.1)
    assert mean_wait(simulated(workloads.of(0))) < mean_wait(cluster) / 2


def test_the_estimate_is_stated_and_is_the_same_for_any_pods_and_seed(read):
    stated = "estimated a start latency of 0.25s from the real waits of 4 Runs"
    expected = 0.25, [f"{stated}: choose another with --start-latency"]
    assert latency(read(FOUR_ROWS)) == expected
    assert latency(replace(read(FOUR_ROWS, pods=PODS[:1]), seed=7)) == expected


def test_an_outage_and_runs_without_a_wait_or_a_duration_do_not_count(read):
    assert latency(read(FOUR_ROWS + "40,5,900\n41,5,\n42,,1\n"))[0] == 0.25


def test_runs_of_another_runtime_free_no_capacity(read):
    rows = "arrival,duration,real_wait,runtime\n0,5,0,go\n4,5,1,py\n"
    assert latency(read(rows))[0] == 0.5
    assert latency(read(rows.replace("go", "py")))[0] == 0


def test_the_wait_for_a_seat_that_namespaces_share_is_no_latency(read):
    # Twelve Runs take turns on one seat, and each starts 1 s after the seat is free.
    rows = "".join(f"0,9,{10 * number + 1},team-{number},matlab\n" for number in range(12))
    assert latency(read("arrival,duration,real_wait,namespace,label.licence\n" + rows))[0] == 1


def test_a_runtime_of_the_same_name_in_another_namespace_frees_no_capacity(read):
    assert latency(read("arrival,duration,real_wait,namespace\n0,5,0,a\n4,5,1,b\n"))[0] == 0.5


@pytest.mark.parametrize(
    ("line", "given", "expected"),
    [
        ("", None, 0.25),
        ("startLatency: null", None, 0.25),
        ("startLatency: 0", None, 0),
        ("startLatency: 2s", None, 2),
        ("startLatency: 2s", 0, 0),
        ("", 3, 3),
    ],
)
def test_the_option_overrides_the_scenario_and_the_scenario_overrides_the_estimate(
    tmp_path, line, given, expected
):
    (tmp_path / "t.csv").write_text(FOUR_ROWS)
    scenario = tmp_path / "s.yaml"
    scenario.write_text(
        f"apiVersion: kruntimes.io/scenario/v1\n{line}\nstreams: [{{name: a, trace: {{file: t.csv}}}}]\n"
    )
    found, notes = latency(read_scenario(str(scenario), lambda _: None), given)
    assert (found, bool(notes)) == (expected, expected == 0.25)


# The spreading


@pytest.mark.parametrize(
    "text", ["arrival,duration\n0,5\n0,2\n3,1\n", "arrival,duration,real_wait\n0,5,\n0,2,\n3,1,\n"]
)
def test_a_trace_without_real_waits_stays_exactly_as_it_is(read, text):
    workloads = read(text)
    assert latency(workloads) == (0, [])
    assert not workloads.random
    assert [(one.at, one.duration) for one in workloads.of(5).arrivals] == [(0, 5), (0, 2), (3, 1)]


@pytest.mark.parametrize("row", ["31.5,1,0", "31,1,0.5"])
def test_a_trace_with_exact_times_is_not_spread(read, row):
    workloads = read(FOUR_ROWS + row)
    assert not workloads.random
    assert [one.at for one in workloads.of(5).arrivals][:4] == [0, 0, 1, 30]


def test_arrivals_and_ends_are_spread_by_the_seed_and_keep_their_order_and_lengths(read):
    rows = "".join(f"{number // 4},{number % 3},1,1\n" for number in range(400))
    workloads = read("arrival,duration,timeout,real_wait\n" + rows + "100,1.5,,\n")
    workload = workloads.of(1)
    *spread, _ = workload.arrivals
    assert workloads.random
    assert workloads.of(1).arrivals == workload.arrivals != workloads.of(2).arrivals
    assert spread[0].at == 0
    assert [(one.name, floor(one.at), one.lasts, one.real_wait) for one in spread] == [
        (str(number + 1), number // 4, min(number % 3, 1), 1) for number in range(400)
    ]
    assert fmean(one.at % 1 for one in spread) == pytest.approx(0.5, abs=0.04)
    assert fmean(run.end % 1 for run in simulated(workload)) == pytest.approx(0.5, abs=0.04)


@pytest.mark.slow
def test_subsecond_waits_are_reproduced_from_a_trace_in_whole_seconds(read):
    cluster = simulated(Workload(pods=PODS[:1], arrivals=arrivals(1000, runs=1200), start_latency=0.1))
    workloads = read(recorded(cluster), PODS[:1]).with_start_latency(None, lambda _: None)
    assert mean_wait(cluster) < 0.5
    assert mean_wait(simulated(workloads.of(0))) == pytest.approx(mean_wait(cluster), rel=0.15)
