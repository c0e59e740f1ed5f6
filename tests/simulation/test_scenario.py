"""Scenario files: the Runs that they make, and their mistakes."""

from itertools import pairwise
from pathlib import Path
from statistics import fmean, stdev

import pytest

from kruntimes_core.model.messages import InputError
from kruntimes_core.simulation.scenario_reader import read_scenario

HEAD = "apiVersion: kruntimes.io/scenario/v1\n"
RANDOM = "{name: a, poisson: {perSecond: 5}, from: 100, until: 1100, duration: {exponential: 3s}}"


@pytest.fixture
def read(tmp_path):
    def workloads(*streams, head=HEAD):
        path = tmp_path / "s.yaml"
        path.write_text(head + "streams:\n" + "".join(f"  - {one}\n" for one in streams))
        return read_scenario(str(path), lambda _: None)

    return workloads


def test_poisson_arrivals_and_exponential_durations_have_their_mean_and_spread(read):
    arrivals = read(RANDOM).of(0).arrivals
    gaps = [later.at - one.at for one, later in pairwise(arrivals)]
    durations = [one.duration for one in arrivals]
    assert 100 < arrivals[0].at < arrivals[-1].at < 1100
    assert (fmean(gaps), stdev(gaps)) == pytest.approx((0.2, 0.2), rel=0.06)
    assert (fmean(durations), stdev(durations)) == pytest.approx((3, 3), rel=0.06)


def test_bursts_come_from_the_start_until_before_the_end(read):
    workloads = read("{name: a, bursts: {runs: 2, every: 300ms}, until: '2.1', duration: 1}")
    times = [one.at for one in workloads.of(0).arrivals]
    assert times == pytest.approx([0.3 * (number // 2) for number in range(14)])
    assert not workloads.random


def test_the_arrivals_of_a_stream_do_not_depend_on_other_streams(read):
    alone = read(RANDOM).of(1).arrivals
    both = read(RANDOM.replace("name: a", "name: b"), RANDOM).of(1).arrivals
    assert [one for one in both if one.name.startswith("a-")] == alone
    assert len({one.at for one in both}) == len(both)
    longer = read(RANDOM.replace("{exponential: 3s}", "9s")).of(1).arrivals
    assert [one.at for one in longer] == [one.at for one in alone]
    assert read(RANDOM).of(2).arrivals != alone


def test_a_trace_beside_the_file_is_shifted_cut_and_completed(read, tmp_path):
    (tmp_path / "t.csv").write_text("when,request.cpu,label.tenant\n5,4,x\n6,,\n50,,\n")
    workloads = read(
        "{name: a, trace: {file: t.csv, columns: {arrival: when}}, from: 10, until: 20, duration: 3s,"
        " runtime: go, requests: {cpu: 1}, labels: {tenant: z}, timeout: 2}"
    )
    found = [
        (one.at, one.lasts, one.template.runtime, one.template.request["cpu"], one.template.labels["tenant"])
        for one in workloads.of(0).arrivals
    ]
    assert found == [(10, 2, "go", 4, "x"), (11, 2, "go", 1, "z")]
    assert str(tmp_path / "t.csv") in workloads.files


def test_a_fleet_adds_pods_to_a_dump(read):
    dump = Path(__file__).parents[2] / "docs/examples/cluster-dump.yaml"
    more = "fleet: [{namespace: team-a, runtime: py, pods: 1, capacity: {memory: 1Ki}, labels: {zone: a}}]\n"
    *dumped, added = read(RANDOM, head=f"{HEAD}dump: {dump}\n{more}").cluster.pods
    assert "py-7d4f9-0" in [one.pod.name for one in dumped]
    assert dict(added.pod.capacity) == {"runs": 2, "memory": 1024}
    assert dict(added.pod.labels) == {"runtime": "py", "zone": "a"}


ONE = "name: b, bursts: {runs: 1}, duration: 1s"
TERM = "{labelSelector: {matchLabels: {a: b}}, topologyKey: zone}"


@pytest.mark.parametrize(
    ("stream", "said"),
    [
        (ONE + ", request: {}", ".request: unknown key: did you mean requests?"),
        ("name: b, poisson: {persecond: 1}", ".poisson.persecond: unknown key: write perSecond"),
        ("name: b, duration: 1s", ": must say how its Runs arrive"),
        (ONE + ", poisson: {perSecond: 1}", ": must say how its Runs arrive"),
        ("name: b, bursts: {runs: 1}", ".duration: is required"),
        ("name: b, poisson: {perSecond: 1}, duration: 1s", ".until: is required"),
        ("name: b, bursts: {runs: 1}, duration: 5s-1s", ".duration: write a duration such as 2s"),
        ("name: b, poisson: {perSecond: 1000000}, duration: 1s, until: 9h", ": makes more than 10,000,000"),
        ("name: b, bursts: {runs: 1, every: 1us}, duration: 1s, until: 9h", ": makes more than 10,000,000"),
        ("name: b, trace: {file: none.csv}", ".trace.file: "),
        (ONE.replace("b,", "a,"), ".name: a names two streams"),
        (ONE + ", from: 2m, until: 1m", ".until: must be later than from"),
        (ONE + ", namespace: Team", ".namespace: write up to 63 of a-z"),
        (ONE + ", from: .nan", ".from: write a time"),
        (ONE + ", requests: {cpu: 500m}", ".requests.cpu: write a whole quantity"),
        (ONE + ", labels: {tenant: 1}", ".labels.tenant: write a string, in quotes"),
        (
            ONE + ", affinity: {runAfinity: {}}",
            ".affinity.runAfinity: unknown key: did you mean runAffinity?",
        ),
        (
            f"{ONE}, affinity: {{runAffinity: {{requiredDuringSchedulingIgnoredDuringExecution: [{TERM}]}}}}",
            ".affinity.runAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].topologyKey: 'zone' is",
        ),
    ],
)
def test_a_mistake_is_named_with_its_line(read, stream, said):
    with pytest.raises(InputError) as caught:
        read(RANDOM, f"{{{stream}}}")
    assert f"s.yaml:4: streams[1]{said}" in str(caught.value)


def test_a_later_version_is_refused_by_name(read):
    with pytest.raises(InputError, match=r"s.yaml:1: .* not 'kruntimes.io/scenario/v2': upgrade"):
        read("{new: 1}", head=HEAD.replace("v1", "v2"))


def test_too_many_pods_are_refused(read):
    with pytest.raises(InputError, match="fleet: has more than 100,000 Pods"):
        read(RANDOM, head=HEAD + "fleet: [&a {pods: 60000, capacity: {}}, *a]\n")
