"""How near the waits that `simulate` predicts from a cluster's trace are to those that the Runs really had.

The test plays the users and the Runtimes on a real API server, and the real scheduler places the Runs.
"""

import csv
import json
import os
import subprocess
import time
from contextlib import closing
from functools import partial
from heapq import heappop, heappush
from itertools import count
from pathlib import Path
from queue import Empty, SimpleQueue
from random import Random
from statistics import fmean, quantiles
from typing import NamedTuple

import pytest

from realcluster.client import RUNS, Object
from realcluster.ledger import Follower
from realcluster.scheduler import COMMAND, STEADY
from realcluster.servers import Cluster
from realcluster.workload import Workload, now_text, placed
from tests.e2e.schedulers import Start
from timed import TIMED

MOST_ERROR = 0.15
# A trace has whole seconds, so a simulation draws the fractions. One draw moves the mean wait by a tenth.
SIMULATION_SEEDS = range(8 if TIMED else 1)
PODS, SLOTS, CPU = 3, 4, 4
ARRIVAL_SECONDS = 60 if TIMED else 2
CONFIGURATION = STEADY + "plugins: {enabled: [{name: Backfill, arguments: {afterSeconds: 2}}, FairShare]}\n"


class Tenant(NamedTuple):
    name: str
    per_second: float
    cpu: int
    seconds: tuple[float, float]
    timeout: str


# Together they ask for 13.5 cpu on average, and the Pods have 12.
TENANTS = (
    Tenant("ci", 3.0, 1, (0.5, 2.5), "4s"),
    Tenant("web", 1.0, 2, (1.0, 4.0), "6s"),
    Tenant("research", 0.25, 4, (2.0, 6.0), "8s"),
)


class Planned(NamedTuple):
    at: float
    seconds: float
    tenant: Tenant


def planned_runs(seed: int) -> dict[str, Planned]:
    """Each tenant has a fixed number of Runs at random times, so that every seed overloads the Pods."""
    random = Random(seed)
    runs = sorted(
        Planned(random.uniform(0, ARRIVAL_SECONDS), random.uniform(*tenant.seconds), tenant)
        for tenant in TENANTS
        for _ in range(max(1, round(tenant.per_second * ARRIVAL_SECONDS)))
    )
    shortened = runs if TIMED else [run._replace(seconds=run.seconds / 4) for run in runs]
    return {f"run-{number:03}": run for number, run in enumerate(shortened)}


def run_as_planned(cluster: Cluster, work: Workload, runs: dict[str, Planned]) -> None:
    """Create each Run at its time, start it when it is bound, and end it when it has run long enough."""
    seen: SimpleQueue[Object] = SimpleQueue()
    due, order, started = [], count(), set()

    def create(name: str) -> None:
        tenant = runs[name].tenant
        requests = {"requests": {"cpu": str(tenant.cpu)}}
        work.run(name, labels={"tenant": tenant.name}, resources=requests, timeout=tenant.timeout)

    began = time.monotonic()
    for name, run in runs.items():
        heappush(due, (began + run.at, next(order), partial(create, name)))
    with closing(Follower(cluster.client(), RUNS, work.namespace, lambda _, told: seen.put(told["object"]))):
        while due or len(started) < len(runs):
            if due and due[0][0] <= time.monotonic():
                heappop(due)[-1]()
                continue
            try:
                changed = seen.get(timeout=max(0, due[0][0] - time.monotonic()) if due else 60)
            except Empty:
                assert due, f"not placed: {runs.keys() - started}"
                continue
            name = changed["metadata"]["name"]
            if placed(changed.get("status", {})) and name not in started:
                started.add(name)
                heappush(due, (time.monotonic() + runs[name].seconds, next(order), partial(work.end, [name])))
                work.write(name, phase="Running", startTime=now_text())


def kruntimes(*arguments: object) -> subprocess.CompletedProcess[str]:
    done = subprocess.run([COMMAND, *map(str, arguments)], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done


@pytest.mark.benchmark
@pytest.mark.parametrize("seed", [1, 2, 3] if TIMED else [1])
def test_simulated_waits_are_near_the_real_ones(
    cluster: Cluster, work: Workload, start: Start, tmp_path: Path, seed: int
) -> None:
    for number in range(PODS):
        work.pod(f"py-{number}", runs=SLOTS, cpu=CPU)
    start(configuration=CONFIGURATION)
    runs = planned_runs(seed)
    run_as_planned(cluster, work, runs)
    load = os.getloadavg()[0]

    trace, config = tmp_path / "runs.csv", tmp_path / "simulated.yaml"
    kubeconfig = cluster.kubeconfig_of(cluster.token, tmp_path)
    trace.write_text(kruntimes("trace", "--kubeconfig", kubeconfig, "-n", work.namespace).stdout)
    config.write_text(CONFIGURATION)
    pods = ("--pods", PODS, "--capacity", f"runs={SLOTS},cpu={CPU}")
    simulate = ("simulate", "--trace", trace, "--config", config, *pods, "-o", "json")
    done = [kruntimes(*simulate, "--seed", one) for one in SIMULATION_SEEDS]
    results = [json.loads(one.stdout) for one in done]

    waits = [float(row["real_wait"]) for row in csv.DictReader(trace.read_text().splitlines())]
    real = {"mean": fmean(waits), "p95": quantiles(waits, n=20, method="inclusive")[-1]}
    simulated = {figure: fmean(one["waitSeconds"][figure] for one in results) for figure in real}
    # `pytest -rP` shows it.
    print(f"{done[0].stderr}{len(runs)} Runs, load average {load:.1f}")  # noqa: T201
    for figure, value in real.items():
        each = " ".join(f"{one['waitSeconds'][figure]:.2f}" for one in results)
        print(f"{figure}: real {value:.2f}s, simulated {simulated[figure]:.2f}s ({each})")  # noqa: T201
    assert {len(waits), *(one["runs"]["placed"] for one in results)} == {len(runs)}
    assert "estimated a start latency of" in done[0].stderr
    if TIMED:
        assert real["mean"] >= 2
        assert simulated == pytest.approx(real, rel=MOST_ERROR)
