"""While a webhook lets some binds hang, the others go on, on the CPU that the chart requests.

The baseline is a scheduler that distrusts no connection. To compare with another release instead, put the
path of its `kruntimes` into the variable `TEST_ASSET_BASELINE`. `tests/cluster/client` counts connections.
"""

import os
import sys
import threading
import time
from contextlib import ExitStack, closing
from dataclasses import replace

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

SECONDS = 60
"""Hung binds time out together every ten seconds, so a shorter count depends on where it begins."""
TRUSTING = """
from kruntimes_core.cli.start import start
from kruntimes_core.cluster.client.connection_pool import ConnectionPool
ConnectionPool.distrust = lambda *_: None
raise SystemExit(start())
"""
OTHER = os.environ.get("TEST_ASSET_BASELINE")
BASELINE = [OTHER] if OTHER else [sys.executable, "-c", TRUSTING]
HANGING = [{"name": "hangs", "expression": "!object.metadata.name.startsWith('healthy')"}]


class Trial:
    """Two namespaces with a backlog, and a scheduler that is yet to be started."""

    def __init__(self, cluster, stack, folder, program, whole_namespace, round_trip):
        self.works = [
            stack.enter_context(workload_in(cluster.client(), make_namespace(cluster.client()))) for _ in "ab"
        ]
        healthy, other = (work.namespace for work in self.works)
        self.backlog = 1_000 if whole_namespace else 3_000
        sick, ended = other if whole_namespace else healthy, threading.Event()
        with closing(KeptClient(cluster.client())) as client:
            for number in range(self.backlog):
                client.create(RUNS, run_body(f"healthy-{number:04}"), healthy)
                if number % (5 if whole_namespace else 50) == 0:
                    client.create(RUNS, run_body(f"hangs-{number:04}"), sick)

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
            work.pod("py-0", runs=10_000)

    def placed(self):
        return sum(map(placed, list(self.works[0].ledger.now.values())))


if TIMED:

    @pytest.mark.parametrize(
        ("whole_namespace", "round_trip"),
        [(False, 0), (True, 0), (True, 0.15)],
        ids=["2 % of the binds", "one namespace", "one namespace, far away"],
    )
    def test_healthy_runs_are_placed_nearly_as_fast(cluster, tmp_path_factory, whole_namespace, round_trip):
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
            time.sleep(15)  # until the first binds have timed out
            before = [(trial.placed(), trial.balancer.accepted) for trial in trials]
            time.sleep(SECONDS)
            (ours, connections), (theirs, their_connections) = (
                (trial.placed() - runs, trial.balancer.accepted - accepted)
                for trial, (runs, accepted) in zip(trials, before, strict=True)
            )
            lost = [leader.said("not leading any more") for leader in leaders]
            print(f"placed {ours} / {theirs}, connections {connections} / {their_connections}, {lost=}")  # noqa: T201
            assert all(trial.placed() < trial.backlog for trial in trials), "the backlog is too short"
            assert not lost[0]
            assert ours >= 0.8 * theirs > 0
