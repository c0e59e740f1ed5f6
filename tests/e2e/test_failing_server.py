"""Placements resume soon when one of two API servers fails, or when the network stalls.

Each trial has a leader and a standby in a namespace of its own, and all their connections lead to the server
that fails. Without `TIMED`, one trial only shows that the kernel ends the connections to a vanished server.
"""

import time
from contextlib import ExitStack
from dataclasses import dataclass, replace
from itertools import pairwise

import pytest

from realcluster.access import make_namespace
from realcluster.balancer import can_lose_packets
from realcluster.scheduler import SchedulerProcess, running_scheduler
from realcluster.server_pair import server_pair
from realcluster.workload import Workload, placed, workload_in
from tests.e2e.electing import LONG, standby
from timed import TIMED

pytestmark = [
    pytest.mark.benchmark,
    pytest.mark.timeout(600),
    pytest.mark.skipif(not can_lose_packets(), reason="this system lacks socket filters for this user"),
]

FAILING, HEALTHY = 0, 1
TRIALS = 3 if TIMED else 1
ARRIVAL_SECONDS = 0.2
LEASE_SECONDS = 15
"""The default. A leader that cannot renew has given up by then."""
LISTED_SECONDS = 25
"""The longest that the `kubernetes` Service keeps the endpoint of a dead server."""


@dataclass(frozen=True)
class Trial:
    work: Workload
    leader: SchedulerProcess

    def new_run(self):
        name = f"r{len(self.work.ledger.now)}"
        self.work.run(name)
        return name

    def longest_pause(self, since):
        runs = [event for event in list(self.work.ledger.events) if event.resource == "runs"]
        binds = [event.heard_at for event in runs if placed(event.object.get("status", {}))]
        return max(later - earlier for earlier, later in pairwise(binds) if later > since)

    def kept_lease(self):
        return self.leader.metric("lease_terms_total") == 1 and not self.leader.said("not leading any more")

    def broken_watches(self):
        return [line["message"] for line in self.leader.lines if "cannot watch" in line["message"]]


@pytest.fixture(scope="module")
def pair(cluster, tmp_path_factory):
    with server_pair(cluster, tmp_path_factory.mktemp("pair")) as started:
        yield started


@pytest.fixture
def trials(cluster, pair, tmp_path_factory):
    with ExitStack() as running:

        def start(balancer, namespace):
            flags = [f"--namespaces={namespace}", f"--lease-namespace={namespace}"]
            flags += ["--leader-elect"] if TIMED else LONG.flags
            reached, folder = replace(cluster, url=balancer.url), tmp_path_factory.mktemp("scheduler")
            return running.enter_context(running_scheduler(reached, cluster.token, folder, *flags))

        places = [
            (running.enter_context(pair.balancer()), make_namespace(cluster.client())) for _ in range(TRIALS)
        ]
        with pair.removed(HEALTHY):
            started = [
                Trial(
                    running.enter_context(workload_in(cluster.client(), namespace)),
                    start(balancer, namespace),
                )
                for balancer, namespace in places
            ]
            for trial in started:
                trial.leader.says("deciding")
            for scheduler in [start(*place) for place in places if TIMED]:
                standby(scheduler)
            for trial in started:
                trial.work.pod("py-0", runs=10_000)
            let_runs_arrive(started, 0)
        yield started


def let_runs_arrive(trials, seconds):
    """Create Runs for so long, and then until one more has been placed in each trial."""

    def arrive():
        time.sleep(ARRIVAL_SECONDS)
        return [trial.new_run() for trial in trials]

    end = time.monotonic() + seconds
    while time.monotonic() < end:
        arrive()
    for trial, name in zip(trials, arrive(), strict=True):
        while not placed(trial.work.ledger.now[name]):
            assert time.monotonic() < end + 120, trial.leader.lines
            arrive()


def longest_pause(trials, seconds):
    """Watch a fault that has just begun for at least so long. Print each pause, and return the longest."""
    began = time.monotonic()
    let_runs_arrive(trials, seconds)
    pauses = [trial.longest_pause(began) for trial in trials]
    for trial, pause in zip(trials, pauses, strict=True):
        lease = "kept" if trial.kept_lease() else "lost"
        print(f"pause: {pause:.1f} s, Lease {lease}, {len(trial.broken_watches())} watches broke")  # noqa: T201
    return max(pauses)


@pytest.mark.parametrize("listed_seconds", [0, LISTED_SECONDS] if TIMED else [0])
def test_the_leader_leaves_a_vanished_server_and_keeps_its_lease(pair, trials, listed_seconds):
    with pair.vanished(FAILING, listed_seconds):
        pause = longest_pause(trials, max(LEASE_SECONDS, listed_seconds) if TIMED else 0)
        for trial in trials:
            assert trial.kept_lease()
            # The balancer has closed nothing, so only the leader's kernel can have ended a connection.
            assert "the connection broke" in str(trial.broken_watches())
    assert pause <= 10 or not TIMED


if TIMED:

    def test_placements_resume_when_a_server_has_lost_etcd(pair, trials):
        # A leader is blind until its watch of Runs ends, so it is worst if that has just been opened.
        with pair.removed(HEALTHY):
            with pair.vanished(FAILING):
                pass
            let_runs_arrive(trials, 0)
        with pair.without_etcd(FAILING):
            assert longest_pause(trials, 45) <= 45

    def test_a_stall_costs_little_more_than_its_length(pair, trials):
        pair.stall(7)
        assert longest_pause(trials, LEASE_SECONDS) <= 10

    def test_a_blip_breaks_no_watch(pair, trials):
        pair.stall(3)
        # TCP repeats a lost packet only after a delay, and Runs arrive at intervals.
        assert longest_pause(trials, 8) <= 3 + 1
        for trial in trials:
            assert trial.kept_lease()
            assert not trial.broken_watches()
