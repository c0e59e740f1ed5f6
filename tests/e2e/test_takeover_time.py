"""A takeover takes no longer, and needs no more memory, however many ended Runs are stored.

The test plays the other replica: it takes the Lease and releases it again, so one process takes over many
times. Without `TIMED` it only counts, and leaves out the quiet cluster, for which etcd has to be current.
"""

import re
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from statistics import median

import pytest

import needs
from faultproxy.proxy import FaultProxy, fault_proxy
from kruntimes_core.crds import crds
from realcluster.access import ELECTING_RULES, RULES, install_crds, make_namespace, make_service_account
from realcluster.assets import ETCD, KUBE_APISERVER
from realcluster.client import LEASES
from realcluster.ended_runs import store_ended_runs
from realcluster.fixtures import need
from realcluster.leases import LEASE, LeaseLog
from realcluster.scheduler import SchedulerProcess, running_scheduler
from realcluster.servers import Cluster, running_cluster
from realcluster.workload import Workload, placed, workload_in
from tests.e2e.electing import Election
from timed import TIMED

FEW, MANY = (2_000, 20_000) if TIMED else (1_001, 2_000)
ARRIVING = (False, True) if TIMED else (True,)
TAKEOVERS = 7 if TIMED else 1
"""A bookmark comes at any moment within about a second, so only the median of many takeovers is steady."""
RUN_BYTES = 3_000
SLOTS = 10_000
ELECTION = Election(lease=40, deadline=3, retry=0.5)
"""The scheduler soon stops leading when the test takes the Lease, and then waits for its release."""


@dataclass(frozen=True)
class Costs:
    """What the start and the takeovers of one scheduler cost."""

    start_bytes: int
    """Of Runs, read until it first decided."""
    seconds: list[float]
    """From taking the Lease to the first placement, for each takeover."""
    takeover_bytes: int
    """Of Runs, the most that was read for one takeover."""
    peak_bytes_before: int
    peak_bytes_after: int

    def __str__(self) -> str:
        return (
            f"first placement after {median(self.seconds):.2f} s"
            f" ({min(self.seconds):.2f} to {max(self.seconds):.2f});"
            f" Runs read: {self.takeover_bytes / 1e6:.3f} MB at a takeover,"
            f" {self.start_bytes / 1e6:.1f} MB at the start; peak memory:"
            f" {self.peak_bytes_before / 1e6:.1f} MB before, {self.peak_bytes_after / 1e6:.1f} MB after"
        )


@pytest.fixture
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A server for this test alone, because its schedulers read the Runs of all namespaces."""
    need(ETCD, KUBE_APISERVER)
    with running_cluster(tmp_path_factory.mktemp("takeovers")) as started:
        install_crds(started, crds())
        yield started


def peak_bytes(scheduler: SchedulerProcess) -> int:
    (peak,) = re.findall(r"VmHWM:\s+(\d+) kB", Path(f"/proc/{scheduler.pid}/status").read_text())
    return int(peak) * 1_024


def give_lease(work: Workload, holder: str) -> int:
    """Write the holder of the Lease, and return the version of that write."""
    answer = work.client.patch(LEASES, LEASE, {"spec": {"holderIdentity": holder}}, work.namespace)
    assert answer.status == 200, answer
    return int(answer.version)


@dataclass(frozen=True)
class Stage:
    """One scheduler of all namespaces behind a proxy, and the namespace of its Lease and its new Runs."""

    cluster: Cluster
    scheduler: SchedulerProcess
    work: Workload
    leases: LeaseLog
    proxy: FaultProxy
    arriving: bool

    def start(self) -> int:
        """Wait until it decides. Return the bytes of Runs that it has read."""
        self.leases.wait(lambda record: record.holder != "", 120)
        self._until(lambda: self.scheduler.said("deciding"))
        return self.proxy.response_bytes["runs"]

    def take_over(self) -> tuple[float, int]:
        """Let it stand by and take over, with one Run waiting. Return the seconds, and the bytes of Runs."""
        self.work.wait(lambda now: all(map(placed, now.values())), 60)
        give_lease(self.work, "another")
        self.scheduler.wait_until(lambda: self.scheduler.metric("leading") == 0, 60)
        waiting = self._new_run()
        before = self.proxy.response_bytes["runs"]
        released = give_lease(self.work, "")
        self._until(lambda: placed(self.work.ledger.now[waiting]))
        read = self.proxy.response_bytes["runs"] - before
        self.leases.wait(lambda record: record.version > released)
        taken = next(record for record in self.leases.records if record.version > released)
        first = next(
            event
            for event in list(self.work.ledger.events)
            if event.version > taken.version and placed(event.object.get("status", {}))
        )
        return first.heard_at - taken.heard_at, read

    def _until(self, holds: Callable[[], bool]) -> None:
        """Wait for something. If Runs are arriving, one comes about every 50 ms meanwhile."""

        def look() -> bool:
            if self.arriving:
                self._new_run()
            return holds()

        self.cluster.server.wait_until(look, 60, "takeover")

    def _new_run(self) -> str:
        name = f"r{len(self.work.ledger.now)}"
        self.work.run(name)
        return name


def measure(cluster: Cluster, folder: Path, *, arriving: bool) -> Costs:
    """Start a scheduler, and let it take over again and again."""
    client = cluster.client()
    namespace = make_namespace(client)
    token = make_service_account(cluster, namespace, [*RULES, *ELECTING_RULES], cluster_wide=True).token
    flags = (f"--lease-namespace={namespace}", *ELECTION.flags)
    with (
        workload_in(client, namespace) as work,
        closing(LeaseLog(client, namespace)) as leases,
        fault_proxy(cluster, folder) as proxy,
        running_scheduler(proxy.cluster, token, folder, *flags) as scheduler,
    ):
        work.pod("py-0", runs=SLOTS)
        stage = Stage(cluster, scheduler, work, leases, proxy, arriving)
        start_bytes, peak = stage.start(), peak_bytes(scheduler)
        seconds, read = zip(*(stage.take_over() for _ in range(TAKEOVERS)), strict=True)
        return Costs(start_bytes, list(seconds), max(read), peak, peak_bytes(scheduler))


@needs.PROC
@pytest.mark.benchmark
@pytest.mark.timeout(900)
def test_a_takeover_costs_the_same_however_many_runs_are_stored(
    cluster: Cluster, namespace: str, tmp_path: Path
) -> None:
    costs: dict[tuple[int, bool], Costs] = {}
    for stored, added in (FEW, FEW), (MANY, MANY - FEW):
        store_ended_runs(cluster, namespace, added)
        for arriving in ARRIVING:
            costs[stored, arriving] = one = measure(cluster, tmp_path, arriving=arriving)
            print(f"{stored:,} Runs, {'more arrive' if arriving else 'quiet'}: {one}")  # noqa: T201
    for (stored, _), one in costs.items():
        assert round(one.start_bytes / (stored * RUN_BYTES)) == 1, "a start reads the Runs once"
        assert one.takeover_bytes < FEW * RUN_BYTES / 2, "a takeover lists no Runs"
    if TIMED:
        for arriving in ARRIVING:
            few, many = costs[FEW, arriving], costs[MANY, arriving]
            assert median(many.seconds) <= 1.5 * median(few.seconds)
            assert many.peak_bytes_after <= 1.02 * many.peak_bytes_before
