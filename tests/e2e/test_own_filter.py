"""Beside a long queue, a filter costs about the same whichever arguments it takes.

Runs wait for the 20 slots of one pool. Ten times a second one of them ends, and a new one joins the queue.
Another namespace gets one Run a second for an idle Pod. Then the same is repeated beside five free Pods of
another pool, which only the filter keeps the queue from using.

Without `TIMED`, the queue is short, and the test only counts cycles and placements.
"""

import time
from itertools import count
from statistics import median
from typing import NamedTuple

import pytest

import needs
from realcluster.access import RULES, make_namespace
from realcluster.client import PODS
from realcluster.ended_runs import store_copies
from realcluster.scheduler import running_scheduler
from realcluster.workload import in_phase, placed, workload_in
from tests.e2e.busy_namespace import FILTERS, HEAD, pause_until, total
from tests.e2e.long_queue import cluster
from timed import TIMED

__all__ = ["cluster"]

WAITING = 2_000 if TIMED else 40
SECONDS = 20 if TIMED else 1
SLOTS = 20
ENDS_PER_SECOND = 10
PATIENCE_SECONDS = 120
GOAL_LONGEST_SECONDS = 0.5


class Figures(NamedTuple):
    waits: list[float]
    """For each Run of the other namespace, the seconds from sending it until a watch showed it on a Pod."""
    cores: float
    freed_slots: int
    cycles_without_pod: float

    def __str__(self):
        return (
            f"{len(self.waits)} Runs of the other namespace waited {median(self.waits) * 1000:.0f} ms in the"
            f" median and {max(self.waits) * 1000:.0f} ms at most; {self.cores:.2f} cores;"
            f" {self.cycles_without_pod:,.0f} cycles without a Pod for {self.freed_slots} freed slots"
        )


class TwoNamespaces:
    """The namespace with the queue and the other one. One scheduler after another serves them."""

    def __init__(self, cluster, busy, other):
        self.busy = busy
        self.other = other
        self.numbers = count()
        other.pod("idle", runs=SECONDS)
        self.add_pool("a", pods=SLOTS // 2)
        store_copies(cluster, self.join_queue(), SLOTS + WAITING - 1)

    def add_pool(self, pool, pods):
        labels = {"metadata": {"labels": {"pool": pool}}}
        for number in range(pods):
            name = f"{pool}-{number}"
            self.busy.pod(name, runs=2)
            assert self.busy.client.patch(PODS, name, labels, self.busy.namespace).status == 200

    def join_queue(self):
        return self.busy.run(f"queue-{next(self.numbers):05}", labels={"pool": "a"})

    def free_slot(self):
        """End the oldest Run that has a Pod, and keep the queue at its length. Return whether one ended."""
        running = in_phase(self.busy.ledger.now, "Scheduled")
        if running:
            self.busy.end(running[:1])
            self.join_queue()
        return bool(running)

    def wait_for_quiet(self, scheduler):
        """Wait until the scheduler has tried each Run and filled the slots."""

        def is_quiet():
            statuses = self.busy.ledger.now.values()
            has_tried_all = total(scheduler, "kruntimes_scheduler_no_pods_total") >= WAITING
            is_full = sum(map(placed, statuses)) == SLOTS
            # A waiting Run has no status until its message is written, which takes CPU time.
            return has_tried_all and is_full and (all(statuses) or not TIMED)

        scheduler.wait_until(is_quiet, PATIENCE_SECONDS)

    def measure(self, scheduler):
        """Play both streams. Fail unless all Runs of the other namespace are placed."""
        cpu_before = total(scheduler, "process_cpu_seconds_total")
        cycles_before = total(scheduler, "kruntimes_scheduler_no_pods_total")
        began = time.monotonic()
        sent_at = {}
        freed_slots = 0
        for step in range(SECONDS * ENDS_PER_SECOND):
            freed_slots += self.free_slot()
            if step % ENDS_PER_SECOND == 0:
                pause_until(began + (step + 0.5) / ENDS_PER_SECOND)
                name = f"other-{next(self.numbers)}"
                sent_at[name] = time.monotonic()
                self.other.run(name)
            pause_until(began + (step + 1) / ENDS_PER_SECOND)
        cores = (total(scheduler, "process_cpu_seconds_total") - cpu_before) / (time.monotonic() - began)
        waits = [self.placed_at(name) - sent for name, sent in sent_at.items()]
        self.other.end(sent_at)
        self.wait_for_quiet(scheduler)
        cycles = total(scheduler, "kruntimes_scheduler_no_pods_total") - cycles_before
        return Figures(waits, cores, freed_slots, cycles)

    def placed_at(self, name):
        self.other.wait_for(name, placed, PATIENCE_SECONDS)
        events = [event for event in self.other.ledger.events if event.object["metadata"]["name"] == name]
        return next(event.heard_at for event in events if placed(event.object.get("status", {})))


@needs.PROC
@pytest.mark.benchmark
@pytest.mark.timeout(900)
def test_no_way_to_write_a_filter_delays_another_namespace(cluster, server, work, service_account, tmp_path):
    token = service_account(RULES, cluster_wide=True).token
    plugin = tmp_path / "pools.py"

    def measure_each_filter(scene, title):
        flags = [f"--namespaces={scene.busy.namespace},{scene.other.namespace}", f"--plugin={plugin}"]
        rows = []
        for name, hooks in FILTERS.items():
            plugin.write_text(HEAD + hooks)
            with running_scheduler(cluster, token, tmp_path, *flags) as scheduler:
                scheduler.says("deciding")
                scene.wait_for_quiet(scheduler)
                rows.append(scene.measure(scheduler))
            print(f"{title}, {name}: {rows[-1]}")  # noqa: T201 - `pytest -rP` shows it
        return rows

    with workload_in(server, make_namespace(server)) as other:
        scene = TwoNamespaces(cluster, work, other)
        full = measure_each_filter(scene, "all Pods full")
        scene.add_pool("b", pods=5)
        beside_free_pods = measure_each_filter(scene, "another pool free")

    assert not any(status.get("assignedPod", "").startswith("b-") for status in work.ledger.now.values())
    for row in full:
        # One cycle is that of the Run that joins the queue.
        assert row.cycles_without_pod <= 4 * row.freed_slots
    by_state, by_run, *with_own_classes = beside_free_pods
    assert by_run.cycles_without_pod <= 2 * by_state.cycles_without_pod
    if TIMED:
        for row in full[1:]:
            assert median(row.waits) <= 2 * median(full[0].waits)
            assert row.cores <= 2 * full[0].cores
        assert median(by_run.waits) <= 2 * median(by_state.waits)
        assert by_run.cores <= 2 * by_state.cores
        for row in with_own_classes:
            assert max(row.waits) <= GOAL_LONGEST_SECONDS
