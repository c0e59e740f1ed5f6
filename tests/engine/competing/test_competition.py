"""Streams of Runs in virtual time: nobody starves, tenants share time, and a freed slot stays cheap."""

from collections import Counter
from dataclasses import replace

import pytest

from kruntimes_core import LabelSet, Request
from kruntimes_core.engine.engine import Engine, Settings
from kruntimes_core.engine.events import PodsListed, RunsListed, WorkspacesListed
from kruntimes_core.engine.plugin_work import BatchRetryWork, PlanWork
from kruntimes_core.framework.configuration import Configuration
from kruntimes_core.lab.simulation.simulator import Simulator
from kruntimes_core.lab.simulation.workload import Arrival, RunTemplate, Workload, equal_pods
from kruntimes_core.model.pod import PodObservation
from kruntimes_core.model.run import RunObservation
from kruntimes_core.testing.plugins import active_plugin
from tests.engine.competing.hosts import backfill, fair_share, with_plugins


def runs(tenant, times, duration, timeout=None, /, **request):
    template = RunTemplate(labels=LabelSet({"tenant": tenant}), request=Request({"runs": 1, **request}))
    return [Arrival(at, duration, f"{tenant}-{n}", template, timeout) for n, at in enumerate(times)]


class Competition(Simulator):
    def __init__(self, plugins, arrivals, pods=1, **capacity):
        fleet = equal_pods(("default", "py"), pods, {"runs": 100, **capacity})
        workload = Workload(pods=fleet, arrivals=sorted(arrivals, key=lambda arrival: arrival.at))
        super().__init__(workload, with_plugins(*plugins), Configuration())
        self.plans = 0
        self._begin()

    def finish(self, work):
        result = super().finish(work)
        self.plans += len(result) if isinstance(work, BatchRetryWork) else isinstance(work, PlanWork)
        return result

    def fail_over(self):
        seen = list(self.engine.dump(self.now).observations())
        settings = replace(Settings(), heartbeat_staleness=10**20, text_delay=10**20)
        self.engine = Engine(self.engine.profiles, settings, self.now)
        self.tell(RunsListed(observations=tuple(one for one in seen if isinstance(one, RunObservation))))
        self.tell(PodsListed(observations=tuple(one for one in seen if isinstance(one, PodObservation))))
        self.tell(WorkspacesListed(observations=()))
        self.engine.lead(self.now)

    def slots(self, since=0):
        """The mean number of slots that each tenant has used."""
        used = Counter()
        for run in self.runs:
            if run.start is not None:
                seconds = min(run.end, self.seconds) - max(run.start, since)
                used[run.arrival.template.labels["tenant"]] += max(seconds, 0) / (self.seconds - since)
        return used

    def wait_of(self, name):
        run = next(run for run in self.runs if run.arrival.name == name)
        return None if run.start is None else run.start - run.arrived


@pytest.mark.parametrize("others", [(), ("FairShare",), ("FairShare", "FairQueue")], ids=str)
def test_a_large_run_starts_beside_a_stream_of_small_ones(others):
    # Small Runs use half of two Pods.
    arrivals = runs("a", range(90), 8, cpu=1) + runs("large", [20], 5, cpu=8)
    waits = []
    for names in (others, ("Backfill", *others)):
        competition = Competition(map(active_plugin, names), arrivals, pods=2, cpu=8)
        competition.advance(90)
        waits.append(competition.wait_of("large-0"))
    assert waits[0] is None
    assert 10 <= waits[1] <= 30


def backlog(
    weights,
    slots,
    seconds,
):
    """The first tenant has Runs of 1 s, all others of 60 s. Half-way, another scheduler takes over."""
    first, *others = weights
    most = slots * weights[first] / sum(weights.values()) + 1
    arrivals = [run for name in others for run in runs(name, [0] * (seconds * slots // 50), 60, cpu=1)]
    arrivals += runs(first, [0] * int(seconds * most), 1, cpu=1)
    competition = Competition([fair_share(weights=weights), backfill()], arrivals, runs=slots, cpu=slots)
    competition.advance(seconds / 2)
    competition.fail_over()
    competition.advance(seconds / 2)
    return competition.slots()


@pytest.mark.parametrize(("tenants", "slots"), [(2, 8), (2, 9), (9, 8)])
def test_tenants_of_equal_weight_get_equal_slot_time(tenants, slots):
    used = backlog({f"t{n}": 1 for n in range(tenants)}, slots, 400)
    assert [one / slots for one in used.values()] == pytest.approx([1 / tenants] * tenants, abs=0.05)


@pytest.mark.parametrize("weights", [(1, 3), (5, 2), (1, 100), (7, 2, 1)], ids=str)
def test_tenants_get_their_share_within_one_slot_for_any_weights(weights):
    named = {f"t{n}": weight for n, weight in enumerate(weights)}
    used = backlog(named, 9, 130)
    assert [used[name] for name in named] == pytest.approx([9 * w / sum(weights) for w in weights], abs=1)


@pytest.mark.parametrize("small", [{"cpu": 1}, {}], ids=["one cpu", "one slot"])
def test_holds_do_not_give_a_tenant_with_large_runs_more_than_its_share(small):
    arrivals = runs("a", [0] * 500, 3, **small) + runs("b", [0] * 50, 20, runs=2, cpu=2)
    competition = Competition([fair_share(), backfill()], arrivals, runs=8, cpu=8)
    competition.advance(200)
    used = competition.slots(since=40)
    assert (used["a"], 2 * used["b"]) == pytest.approx((4, 4), abs=1)


def test_a_tenant_that_waits_for_something_else_keeps_nobody_from_a_hold():
    arrivals = runs("stuck", [0], 1, gpu=1) + runs("a", range(90), 4, cpu=1) + runs("b", [0], 500, cpu=1)
    arrivals += [one._replace(name="large") for one in runs("b", [20], 5, cpu=7)]
    competition = Competition([fair_share(), backfill()], arrivals, cpu=8)
    competition.advance(90)
    assert competition.wait_of("large") < 10


@pytest.mark.parametrize("limit", [None, 1], ids=["shares", "limits"])
def test_the_plans_for_a_freed_slot_do_not_grow_with_the_waiting_runs(limit):
    tenants = [f"t{n}" for n in range(50)]

    def plans_for_a_slot(waiting):
        # No two Runs have the same timeout, and a large one of each tenant makes holds matter.
        arrivals = [
            run._replace(duration=1 + n % 97 / 10, timeout=20 + n)
            for n in range(waiting)
            for run in runs(tenants[n % 50], [0], 1, cpu=4 if n // 50 == 1 else 1)
        ]
        limits = {name: {"runs": limit} for name in tenants if limit}
        competition = Competition([backfill(), fair_share(limits=limits)], arrivals, pods=8, cpu=8)
        competition.advance(0)
        before = competition.plans
        competition.advance(2)
        ended = sum(run.end is not None and run.end <= 2 for run in competition.runs)
        return (competition.plans - before) / ended

    few, many = plans_for_a_slot(500), plans_for_a_slot(10_000)
    assert many <= 1.1 * few
    assert many < 5 * len(tenants)
