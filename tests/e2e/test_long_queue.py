"""A leader with a long queue stays alive and places Runs again, however often the API server restarts.

The scheduler serves one namespace, which each restart pauses while most waiting messages are still unwritten.
If a pause left anything behind in the queue of API calls, the later restarts would freeze the event loop.
Without `TIMED`, the queue is short and the server restarts once.
"""

import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from embedded.bodies import run_body
from realcluster.client import RUNS, Client, Object
from realcluster.ended_runs import store_copies
from realcluster.scheduler import SchedulerProcess
from realcluster.servers import Cluster
from realcluster.workload import placed, workload_in
from tests.e2e.electing import LONG, Join
from tests.e2e.long_queue import cluster
from timed import TIMED

__all__ = ["cluster"]

WAITING, RESTARTS = (20_000, 3) if TIMED else (20, 1)
PROBE_TIMEOUT_SECONDS = 5.0
"""How long the kubelet waits for /livez, by the chart's default."""
PROBE_PERIOD_SECONDS = 0.1
PATIENCE_SECONDS = 60.0


@pytest.mark.benchmark
@pytest.mark.timeout(900)
def test_restarts_of_the_server_do_not_freeze_a_leader_with_a_long_queue(
    cluster: Cluster, server: Client, namespace: str, join: Join
) -> None:
    with workload_in(server, namespace) as work:
        work.pod("py-0", runs=RESTARTS + 1)
    store_copies(cluster, create_run(server, namespace, "waiting", runtime="without-pods"), WAITING - 1)
    scheduler = join(LONG)
    place_run(scheduler, server, namespace, "before")
    scheduler.wait_until(lambda: written_messages(scheduler) > 0)
    for restart in range(1, RESTARTS + 1):
        with probing(scheduler) as waits:
            with cluster.server.killed():
                scheduler.wait_until(lambda: scheduler.metric("deciding") == 0)
                unwritten = WAITING - written_messages(scheduler)
            cluster.wait_until_ready()
            back = time.monotonic()
            cluster.version_of(RUNS)  # The server is ready before it serves Runs.
            place_run(scheduler, server, namespace, f"after-{restart}")
            seconds = time.monotonic() - back
        print(  # noqa: T201 - `pytest -rP` shows it
            f"restart {restart}, with {unwritten:,.0f} messages unwritten: /livez took {max(waits):.2f} s"
            f" at most; first placement {seconds:.1f} s after the server was ready"
        )
        if TIMED:
            assert unwritten > WAITING / 2, "the queue of API calls is too short to show anything"
            assert max(waits) < PROBE_TIMEOUT_SECONDS
    assert (scheduler.metric("leading"), scheduler.metric("lease_terms_total")) == (1, 1)


def create_run(server: Client, namespace: str, name: str, runtime: str = "py") -> Object:
    answer = server.create(RUNS, run_body(name, spec={"runtime": runtime}), namespace)
    assert answer.status == 201, answer
    return answer.body


def place_run(scheduler: SchedulerProcess, server: Client, namespace: str, name: str) -> None:
    """Create a Run and wait for its placement, without a watch, which would list all Runs after a restart."""
    create_run(server, namespace, name)
    scheduler.wait_until(
        lambda: placed(server.get(RUNS, name, namespace).body.get("status", {})), PATIENCE_SECONDS
    )


def written_messages(scheduler: SchedulerProcess) -> float:
    return scheduler.metric("requests_total", request="text", outcome="Applied")


@contextmanager
def probing(scheduler: SchedulerProcess) -> Iterator[list[float]]:
    """Ask /livez throughout the block, and collect the seconds of each response. Fail unless all are 200."""
    waits: list[float] = []
    ended = threading.Event()

    def probe() -> None:
        while not ended.wait(PROBE_PERIOD_SECONDS):
            began = time.monotonic()
            status, text = scheduler.get("probes", "/livez")
            waits.append(time.monotonic() - began)
            assert status == 200, text

    with ThreadPoolExecutor(1) as pool:
        probes = pool.submit(probe)
        try:
            yield waits
        finally:
            ended.set()
            probes.result()
