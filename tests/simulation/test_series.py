"""The series behind the charts of a simulation."""

import random

import pytest

from kruntimes_core.model.run import Request
from kruntimes_core.simulation import series
from kruntimes_core.simulation.series import Bin, Buckets, Series
from kruntimes_core.simulation.simulator import CapacityChange, SimulatedRun
from kruntimes_core.simulation.workload import Arrival, RunTemplate, equal_pods

DAY = 86_400


def run(arrived, placed=None, end=None, runtime="py", **request):
    template = RunTemplate(runtime=runtime, request=Request({"runs": 1, **request}))
    return SimulatedRun(Arrival(arrived, 0, "run", template), arrived, placed, placed, end)


@pytest.mark.parametrize(
    ("seconds", "width", "number"),
    [
        (0, 0.005, 200),
        (0.0004, 0.001, 1),
        (0.07, 0.001, 70),
        (3600, 10, 360),
        (340.5 * DAY, DAY, 341),
        (7000 * 365 * DAY, 10_000 * DAY, 256),
    ],
)
def test_time_buckets_have_a_round_width_and_a_limited_number(seconds, width, number):
    buckets = series.buckets_of([run(0, 0, seconds)])
    assert (buckets.width, len(buckets.ends), buckets.ends[-1]) == (width, number, seconds or 1)


@pytest.mark.parametrize("seed", range(5))
def test_means_and_peaks_match_a_count_made_second_by_second(seed):
    pick = random.Random(seed).randrange
    runs = []
    for arrived in sorted(pick(80) for _ in range(60)):
        placed = arrived + pick(3) * pick(5)
        runs.append(run(arrived, placed, placed + pick(7), ["py", "sql"][pick(2)], cpu=1 + pick(4)))
    buckets = Buckets(10, 97)

    def counted(level):
        pieces = [[level(at) for at in range(begin, min(begin + 10, 97))] for begin in range(0, 97, 10)]
        return Series(pytest.approx([sum(one) / len(one) for one in pieces]), [max(one) for one in pieces])

    def cpu(at):
        own = (one for one in runs if one.arrival.template.runtime == "py" and one.placed <= at < one.end)
        return sum(one.arrival.template.request["cpu"] for one in own)

    waiting = counted(lambda at: sum(one.arrived <= at < one.placed for one in runs))
    assert series.queue_length(runs, buckets) == waiting
    assert series.ResourceUse(runs, [], buckets).used(("default", "py"), "cpu") == counted(cpu)


def test_a_burst_of_a_millisecond_shows_in_a_year():
    runs = [*(run(DAY, DAY + 0.001, DAY + 1) for _ in range(50)), run(365 * DAY, 365 * DAY, 365 * DAY)]
    queue = series.queue_length(runs, series.buckets_of(runs))
    assert queue.peak == [0, 50] + [0] * 363
    assert queue.mean[1] == pytest.approx(50 * 0.001 / DAY)


def test_runs_that_are_never_placed_are_counted_apart_up_to_the_last_instant():
    runs, buckets = [run(0, 1, 2), run(1), run(3), run(3)], Buckets(1, 3)
    assert series.queue_length(runs, buckets).peak == [1, 0, 0]
    assert series.never_placed(runs, buckets).peak == [0, 1, 3]


def test_capacity_follows_the_pods_of_the_runtime():
    py, sql = (equal_pods(("default", name), 1, {"cpu": 8})[0].pod for name in ("py", "sql"))
    changes = [(0, py, 1), (0, sql, 1), (1, py, 1), (2, py, -1), (9, py, 1)]
    use = series.ResourceUse([], [CapacityChange(*one) for one in changes], Buckets(1, 3))
    assert use.capacity(("default", "py"), "cpu").peak == [8, 16, 8]


def test_the_histogram_reaches_from_the_shortest_wait_to_the_longest():
    runs = [run(0), run(0, 0, 1), run(1.2, 2.2, 3), run(2, 2.6, 3), run(3, 7, 8)]
    assert series.wait_histogram(runs) == [Bin(0.5, 1, 2), Bin(1, 2, 0), Bin(2, 5, 1)]
    assert series.wait_histogram(runs[:2]) == []
