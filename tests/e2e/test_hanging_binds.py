"""While a webhook lets some binds hang, the others go on, on the CPU that the chart requests.

The baseline is a scheduler that distrusts no connection. Distrust costs time only through new connections,
so the test compares their numbers. The rates are compared only roughly, because they vary widely.

The likely cause is in "Slow namespaces" of docs/reference/scheduler.md. Beside a healthy backlog, the hanging
namespace gets no turn, stops counting as slow, and takes all requests again, about every 20 seconds. One
response of 2 seconds also makes the healthy namespace count as slow.
"""

import sys
import threading
import time
from contextlib import ExitStack, closing
from dataclasses import replace
from statistics import median

import pytest

import needs
from embedded.bodies import run_body
from realcluster.access import make_namespace
from realcluster.balancer import balancer_of
from realcluster.client import RUNS, KeptClient
from realcluster.scheduler import COMMAND, running_scheduler
from realcluster.webhooks import status_webhook
from realcluster.workload import placed, workload_in
from tests.e2e.throttling import tenth_of_a_core
from timed import TIMED

pytestmark = [pytest.mark.benchmark, pytest.mark.timeout(600), needs.PROC]

ROUNDS = 6
ROUND_SECONDS = 10
"""Hung binds time out together every ten seconds, so a shorter count depends on where it begins."""
IN_FLIGHT = 32
"""The connections of so many requests may be replaced just before or just after the count."""
TRUSTING = """
from kruntimes_core.cli.start import start
from kruntimes_core.cluster.client.connection_pool import ConnectionPool
ConnectionPool.distrust = lambda *_: None
raise SystemExit(start())
"""
BASELINE = [sys.executable, "-c", TRUSTING]
BACKLOG = 1_000
HANGING = [{"name": "hangs", "expression": "!object.metadata.name.startsWith('healthy')"}]


class Trial:
    """Two namespaces with a backlog, and a scheduler that is yet to be started."""

    def __init__(self, cluster, stack, folder, program, whole_namespace, round_trip):
        self.works = [
            stack.enter_context(workload_in(cluster.client(), make_namespace(cluster.client()))) for _ in "ab"
        ]
        healthy, other = (work.namespace for work in self.works)
        sick, ended = other if whole_namespace else healthy, threading.Event()
        self._healthy, self._sick = healthy, sick
        self._healthy_per_hanging = 5 if whole_namespace else 50
        self._client = stack.enter_context(closing(KeptClient(cluster.client())))
        self._created = 0
        self.refill()

        def review(new, _):
            ended.wait(29 * placed(new["status"]))
            return {}

        stack.enter_context(
            status_webhook(cluster, sick, "Validating", review, timeoutSeconds=30, matchConditions=HANGING)
        )
        stack.callback(ended.set)
        self.balancer = stack.enter_context(balancer_of(cluster.url))
        self.balancer.round_trip_seconds = round_trip
        flags = [f"--namespaces={healthy},{other}", f"--lease-namespace={healthy}", "--leader-elect"]
        reached = replace(cluster, url=self.balancer.url)
        self.starting = running_scheduler(reached, cluster.token, folder, *flags, program=program)
        for work in self.works:
            work.pod("py-0", runs=100_000)

    def placed(self):
        return sum(map(placed, list(self.works[0].ledger.now.values())))

    def refill(self):
        """Create Runs until `BACKLOG` healthy ones wait, and return how many waited before."""
        waiting = self._created - self.placed()
        for _ in range(BACKLOG - waiting):
            self._client.create(RUNS, run_body(f"healthy-{self._created:05}"), self._healthy)
            if self._created % self._healthy_per_hanging == 0:
                self._client.create(RUNS, run_body(f"hangs-{self._created:05}"), self._sick)
            self._created += 1
        return waiting


def keep_full(trials, seconds):
    """Refill the backlogs for some time. A scheduler that ran out of Runs would seem slower than it is."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        for trial in trials:
            assert trial.refill() > 0, "the backlog ran out"
        time.sleep(0.5)


def placed_in_a_round(trials):
    before = [trial.placed() for trial in trials]
    keep_full(trials, ROUND_SECONDS)
    return [trial.placed() - runs for trial, runs in zip(trials, before, strict=True)]


if TIMED:

    @pytest.mark.parametrize(
        ("whole_namespace", "round_trip"),
        [(False, 0), (True, 0), (True, 0.15)],
        ids=["2 % of the binds", "one namespace", "one namespace, far away"],
    )
    def test_healthy_runs_go_on_with_few_new_connections(
        cluster, tmp_path_factory, whole_namespace, round_trip
    ):
        """Both schedulers run at the same time, so that they get the same machine."""
        with ExitStack() as stack:
            trials = [
                Trial(cluster, stack, tmp_path_factory.mktemp("trial"), program, whole_namespace, round_trip)
                for program in ([COMMAND], BASELINE)
            ]
            leaders = []
            for trial in trials:
                leaders.append(leader := stack.enter_context(trial.starting))
                leader.says("deciding")
                stack.enter_context(tenth_of_a_core(leader))
            keep_full(trials, 15)  # until the first binds have timed out
            before = [trial.balancer.accepted for trial in trials]
            rounds = [placed_in_a_round(trials) for _ in range(ROUNDS)]
            ours, theirs = map(median, zip(*rounds, strict=True))
            connections, their_connections = (
                trial.balancer.accepted - accepted for trial, accepted in zip(trials, before, strict=True)
            )
            lost = [leader.said("not leading any more") for leader in leaders]
            print(f"placed {rounds}, connections {connections} / {their_connections}, {lost=}")  # noqa: T201
            assert not lost[0]
            # A hung bind costs the baseline one connection, and us at most two.
            assert connections <= 2 * their_connections + IN_FLIGHT
            # Beside a namespace that hangs, either scheduler's rounds can differ by a factor of ten.
            assert ours >= theirs / 4 > 0
