"""The document of a simulation."""

import json

from kruntimes_core.model.run import Request
from kruntimes_core.model.selectors import LabelSet
from kruntimes_core.simulation.results import simulation_document
from kruntimes_core.simulation.simulator import CapacityChange, SimulatedRun, Unplaced
from kruntimes_core.simulation.workload import Arrival, RunTemplate, equal_pods

POD = equal_pods(("default", "py"), 1, {"runs": 2, "cpu": 4})[0].pod


def run(wait, duration=10, *, name="r", runtime="py", tenant=None, latency=0, timeout=None, **request):
    """A Run that arrived at 0. wait: seconds until it was placed, or why it never was."""
    labels = LabelSet({"tenant": tenant} if tenant else {})
    template = RunTemplate(runtime=runtime, labels=labels, request=Request({"runs": 1, **request}))
    arrival = Arrival(0, duration, name, template, timeout)
    if isinstance(wait, Unplaced):
        return SimulatedRun(arrival, 0, unplaced=wait)
    return SimulatedRun(arrival, 0, wait, wait + latency, wait + latency + arrival.lasts, POD.name)


def groups(runs, section, key):
    return [(group[key], group["waitSeconds"]["mean"]) for group in simulation_document(runs, [])[section]]


def test_a_percentile_is_an_actual_wait_and_is_not_interpolated():
    document = simulation_document([run(wait) for wait in range(200, 0, -1)], [])
    assert document["waitSeconds"] == {"mean": 100.5, "p50": 100, "p95": 190, "p99": 198, "max": 200}


def test_slowdown_counts_a_short_run_as_ten_seconds_and_a_long_one_until_its_timeout():
    runs = [run(0, 1), run(39, 1), run(120, 1000, timeout=20)]
    assert simulation_document(runs, [])["boundedSlowdown"] == {"mean": (1 + 4 + 7) / 3}


def test_waits_are_grouped():
    runs = [run(1, cpu=10, tenant="b"), run(3, cpu=2, runtime="go"), run(5, tenant="a"), run(7, cpu=2)]
    assert groups(runs, "byRuntime", "runtime") == [("go", 3), ("py", 4.333333)]
    assert groups(runs, "byTenant", "tenant") == [("a", 5), ("b", 1), (None, 5)]
    assert groups(runs, "bySize", "request") == [("cpu=2", 5), ("cpu=10", 1), ("runs=1", 5)]


def test_many_sizes_are_rounded_up_to_powers_of_two():
    found = groups([run(cpu, cpu=cpu) for cpu in range(1, 18)], "bySize", "request")
    assert found == [
        ("cpu<=1", 1),
        ("cpu<=2", 2),
        ("cpu<=4", 3.5),
        ("cpu<=8", 6.5),
        ("cpu<=16", 12.5),
        ("cpu<=32", 17),
    ]


def test_utilization_counts_the_latency_and_only_the_time_in_which_pods_are_there():
    changes = [CapacityChange(at, POD, sign) for at, sign in [(0, 1), (5, 1), (10, -1), (99, -1)]]
    document = simulation_document([run(0, 15, latency=5, cpu=1)], changes)
    assert document["seconds"] == 20
    assert {one["resource"]: one["mean"] for one in document["utilization"]} == {"cpu": 0.2, "runs": 0.4}


def test_runs_that_were_never_placed_are_counted_by_reason_and_have_no_wait():
    rare, common = Unplaced("A", "Rare", "waits"), Unplaced("B", "Common", "waits too")
    document = simulation_document([run(rare), run(common, name="x"), run(common), run(4)], [])
    assert document["runs"] == {"total": 4, "placed": 1, "unplaced": 3}
    assert document["waitSeconds"]["mean"] == 4
    assert document["unplaced"] == [
        {"namespace": "default", "runtime": "py", **common._asdict(), "runs": 2, "first": "x"},
        {"namespace": "default", "runtime": "py", **rare._asdict(), "runs": 1, "first": "r"},
    ]


def test_without_runs_the_figures_are_null():
    document = json.loads(json.dumps(simulation_document([], [CapacityChange(0, POD, 1)]), allow_nan=False))
    assert set(document["waitSeconds"].values()) == {one["mean"] for one in document["utilization"]} == {None}


def slot_shares(runs):
    return {one["tenant"]: one["slotShare"]["contended"] for one in simulation_document(runs, [])["byTenant"]}


def test_slot_time_is_shared_out_only_while_two_tenants_wait():
    # From 4 s on only b waits.
    of_a = [run(0, 100, tenant="a", runs=2), run(4, tenant="a")]
    others = [run(0, 1, tenant="b"), run(9, tenant="b"), run(1, 1), run(0, tenant="c", runtime="go")]
    assert slot_shares([*of_a, *others]) == {"a": 0.8, "b": 0.1, "c": 0, None: 0.1}


def test_tenants_of_other_runtimes_and_runs_that_are_never_placed_do_not_compete():
    never = run(Unplaced("Picky", "No", "no"), tenant="c")
    runs = [run(0, tenant="a"), run(5, tenant="a"), run(5, tenant="b", runtime="go"), never]
    assert slot_shares(runs) == {"a": None, "b": None, "c": None}
