"""A Run for an idle Pod does not wait for the queue of another namespace or Runtime.

In each row, a busy namespace gives the planner more work than it can do. Meanwhile five Runs a second arrive
for an idle Pod in another namespace, and five for an idle Pod of another Runtime in the busy one. Both have
the same goal, unless the busy namespace must itself take turns with 99 others. A wait lasts from sending the
Run until a watch shows it on its Pod. For the ratio, the same configuration is measured with a scheduler that
serves only the other namespace.

Without `TIMED`, the queues are short, and the test only checks that they wake and that the neighbours are
placed.
"""

import os
import signal
import threading
import time
from contextlib import closing, contextmanager
from datetime import datetime
from itertools import count, cycle, islice
from pathlib import Path
from statistics import median
from typing import NamedTuple

import pytest

import needs
from embedded.bodies import run_body
from realcluster.access import ELECTING_RULES, RULES, make_namespace
from realcluster.client import PODS, RUNS, KeptClient
from realcluster.ended_runs import store_copies
from realcluster.scheduler import COMMAND, running_scheduler
from realcluster.workload import placed, workload_in
from tests.e2e.busy_namespace import FILTERS, HEAD, pause_until, total
from tests.e2e.electing import LONG, standby
from tests.e2e.long_queue import cluster
from timed import TIMED

__all__ = ["cluster"]

pytestmark = [pytest.mark.benchmark, pytest.mark.timeout(900), needs.PROC]

SCALE = 1 if TIMED else 0.003
NAMESPACES = 100 if TIMED else 2
STEPS = 80 if TIMED else 4
STEP_SECONDS = 0.1
PATIENCE_SECONDS = 15 if TIMED else 60
"""How long the benchmark waits for the Runs that are left after the last step."""
PASS_SECONDS = 60
"""The same, if the scheduler has to try 30,000 Runs first."""
GOAL_MEDIAN_SECONDS, GOAL_LONGEST_SECONDS = 0.05, 0.5

DEFAULTS = "heartbeatStalenessSeconds: 3600\n"
COMPETING = f"{DEFAULTS}plugins: {{enabled: [Backfill, FairShare, PrioritySort]}}\n"
BY_NAME = HEAD + FILTERS["filter(run, pod) that reads run.name"]
BY_SNAPSHOT = HEAD + FILTERS["filter(snapshot, state, pod)"]
RATE_LIMIT = """
from datetime import timedelta

from kruntimes_core import Reject, hookimpl

class RateLimit:
    reasons = {"RateLimited": "the rate limit of its pool"}
    stateful = True

    def __init__(self):
        self.ends = []

    @hookimpl
    def prefilter(self, labels):
        return labels.get("pool")

    @hookimpl
    def reserve(self, state, now):
        if state is None:
            return None
        self.ends = [end for end in self.ends if end > now]
        if len(self.ends) >= 2:
            return Reject("RateLimited", retry_at=self.ends[0])
        self.ends.append(now + timedelta(seconds=5))
"""


class Waits(NamedTuple):
    seconds: list[float]
    unplaced: int
    """How many of these Runs still waited when the measurement ended."""

    def __str__(self):
        unplaced = f" ({self.unplaced} of {len(self.seconds)} still waited)" if self.unplaced else ""
        middle, longest = median(self.seconds) * 1000, max(self.seconds) * 1000
        return f"median {middle:,.0f} ms, longest {longest:,.0f} ms{unplaced}"


class Arrivals:
    """Runs for the idle Pods, and when each was sent and placed. The log has wall times, so these are too."""

    def __init__(self, client, label):
        self.client = client
        self.label = label
        self.sent_at = {}
        self.placed_at = {}

    def follow(self, watch):
        for event in watch:
            if placed(event["object"].get("status", {})):
                metadata = event["object"]["metadata"]
                self.placed_at.setdefault((metadata["namespace"], metadata["name"]), time.time())

    def send(self, namespace):
        name = f"{self.label}-{len(self.sent_at)}"
        self.sent_at[namespace, name] = time.time()
        body = run_body(name, spec={"runtime": "idle"}, labels={"arrivals": self.label})
        assert self.client.create(RUNS, body, namespace).status == 201

    def wait(self, seconds, meanwhile=lambda: None):
        """Wait until all are placed, but give up after `seconds`."""
        deadline = time.monotonic() + seconds
        while len(self.placed_at) < len(self.sent_at) and time.monotonic() < deadline:
            meanwhile()
            time.sleep(STEP_SECONDS)

    def waits(self, namespace, since=0):
        """Return the waits of a namespace's Runs, without any time before `since`."""
        now = time.time()
        keys = [key for key in self.sent_at if key[0] == namespace]
        seconds = [self.placed_at.get(key, now) - max(self.sent_at[key], since) for key in keys]
        return Waits(seconds, sum(key not in self.placed_at for key in keys))


class Scene:
    """The other namespace, the busy ones, and the rows that were measured."""

    def __init__(self, cluster, client, other, token, folder):
        self.cluster = cluster
        self.client = client
        self.other = other
        self.token = token
        self.folder = folder
        self.busy = []
        self.rows = []
        self.numbers = count(1)
        with workload_in(client, other) as work:
            work.pod("idle", runs=10_000, runtime="idle")

    def add_busy(self, pods, **capacity):
        self.busy.append(make_namespace(self.client))
        with workload_in(self.client, self.busy[-1]) as work:
            work.pod("idle", runs=10_000, runtime="idle")
            for number in range(pods):
                work.pod(f"py-{number}", **capacity)

    def add_runs(self, runs, **options):
        """Add to the queue of the newest busy namespace. No Pod has the label of these Runs' pool."""
        body = run_body(f"queue-{next(self.numbers)}", labels={"pool": "a"})
        first = self.client.create(RUNS, body, self.busy[-1]).body
        store_copies(self.cluster, first, scaled(runs) - 1, **options)

    @contextmanager
    def scheduler(self, busy, *flags, plugin="", configuration=DEFAULTS):
        folder = self.folder / str(next(self.numbers))
        folder.mkdir()
        flags = [*flags, f"--namespaces={','.join([self.other, *busy])}"]
        if plugin:
            (folder / "rule.py").write_text(plugin)
            flags.append(f"--plugin={folder / 'rule.py'}")
        # On a terminal, SIGHUP would end the scheduler.
        options = {"program": ("setsid", COMMAND), "configuration": configuration}
        with running_scheduler(self.cluster, self.token, folder, *flags, **options) as scheduler:
            yield scheduler

    @contextmanager
    def arrivals(self):
        """Yield new arrivals. Their watch leaves out the queues, whose events would delay this process."""
        arrivals = Arrivals(self.client, f"{self.other}-{next(self.numbers)}")
        selector = f"arrivals={arrivals.label}"
        with closing(
            self.client.watch(RUNS, seconds=600, labelSelector=selector, resourceVersion=0)
        ) as watch:
            follower = threading.Thread(target=arrivals.follow, args=[watch])
            follower.start()
            try:
                yield arrivals
            finally:
                watch.end()
                follower.join()

    def warm_up(self, scheduler, namespace):
        """Wait until a Run of the namespace is placed and each Run has been tried, or the patience ends."""
        scheduler.says("deciding", 240)
        with self.arrivals() as arrivals:
            arrivals.send(namespace)
            arrivals.wait(PATIENCE_SECONDS)
        deadline = time.monotonic() + PASS_SECONDS
        while scheduler.metric("pending_runs", state="queued") and time.monotonic() < deadline:
            time.sleep(STEP_SECONDS)

    def wake(self, namespaces):
        """Give a Pod of each namespace more slots, so that its queue is tried again."""
        slots = {"kruntimes.io/capacity.runs": str(4 + next(self.numbers))}
        for namespace in namespaces:
            assert (
                self.client.patch(PODS, "py-0", {"metadata": {"annotations": slots}}, namespace).status == 200
            )

    def play(self, scheduler, arrivals, namespaces, patience_seconds, each_step=lambda: None):
        """Send Runs to the namespaces in turn, and wait for them. Return the scheduler's use of cores."""
        cpu_before = cpu_seconds(scheduler)
        began = time.monotonic()
        for step, namespace in enumerate(islice(cycle(namespaces), STEPS)):
            arrivals.send(namespace)
            pause_until(began + (step + 0.5) * STEP_SECONDS)
            each_step()
            pause_until(began + (step + 1) * STEP_SECONDS)
        cores = (cpu_seconds(scheduler) - cpu_before) / (time.monotonic() - began)
        arrivals.wait(patience_seconds, each_step)
        return cores

    def alone(self, **rules):
        """Return the median wait without the busy namespaces, or None if nothing is timed."""
        if not TIMED:
            return None
        with self.scheduler([], **rules) as scheduler, self.arrivals() as arrivals:
            self.warm_up(scheduler, self.other)
            for _ in range(STEPS // 4):
                arrivals.send(self.other)
                time.sleep(STEP_SECONDS)
            arrivals.wait(PATIENCE_SECONDS)
            return median(arrivals.waits(self.other).seconds)

    def measure_changes(self, title, plugin, patience_seconds=PATIENCE_SECONDS):
        """Measure a row in which Pods change: one in each busy namespace, and then up to three a step.

        Return how many times waiting Runs were woken.
        """
        alone = self.alone(plugin=plugin)
        turns = cycle(self.busy)
        with self.scheduler(self.busy, plugin=plugin) as scheduler, self.arrivals() as arrivals:
            self.warm_up(scheduler, self.busy[-1])
            self.wake(self.busy)
            cores = self.play(
                scheduler,
                arrivals,
                [self.other, self.busy[-1]],
                patience_seconds,
                lambda: self.wake(islice(turns, min(3, len(self.busy)))),
            )
            self.report(title, arrivals, alone, cores)
            return total(scheduler, "kruntimes_scheduler_pending_run_wakeups_total")

    def report(self, title, arrivals, alone, cores, since=0):
        other = arrivals.waits(self.other, since)
        same = arrivals.waits(self.busy[-1], since)
        ratio = (
            f"; {median(other.seconds) / alone:.1f} times the {alone * 1000:.0f} ms alone" if alone else ""
        )
        print(  # noqa: T201 - `pytest -rP` shows it
            f"{title} ({cores:.2f} cores)\n  other namespace: {other}{ratio}\n  same namespace: {same}"
        )
        self.rows.append((other, same))

    def check(self):
        for other, same in self.rows:
            assert not other.unplaced
            assert not same.unplaced
            if not TIMED:
                continue
            for waits in (other, same) if len(self.busy) == 1 else (other,):
                assert median(waits.seconds) <= GOAL_MEDIAN_SECONDS
                assert max(waits.seconds) <= GOAL_LONGEST_SECONDS


def scaled(size):
    return max(3, round(size * SCALE))


def cpu_seconds(scheduler):
    """Ask the kernel, because a page of metrics would delay a scheduler with a long queue."""
    fields = Path(f"/proc/{scheduler.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


@pytest.fixture
def scene(cluster, server, namespace, service_account, tmp_path):
    token = service_account([*RULES, *ELECTING_RULES], cluster_wide=True).token
    with closing(KeptClient(server)) as client:
        yield Scene(cluster, client, namespace, token, tmp_path)


def test_a_filter_that_gives_each_run_its_own_class(scene):
    scene.add_busy(pods=15)
    scene.add_runs(3_000)
    assert scene.measure_changes("3,000 Runs, and a filter that takes snapshot", BY_SNAPSHOT)
    scene.add_runs(7_000)
    assert scene.measure_changes("10,000 Runs, and a filter that reads run.name", BY_NAME)
    scene.check()


def test_a_rate_limit_in_reserve(scene):
    scene.add_busy(pods=scaled(1_000))
    scene.add_runs(3_000)
    scene.measure_changes("3,000 Runs on 1,000 Pods, and a rate limit in reserve", RATE_LIMIT)
    scene.measure_changes("the same without retry_at", RATE_LIMIT.replace(", retry_at=self.ends[0]", ""))
    scene.check()


def test_many_busy_namespaces(scene):
    for _ in range(NAMESPACES):
        scene.add_busy(pods=15)
        scene.add_runs(300)
    assert scene.measure_changes(
        "100 namespaces with 300 Runs each, and a filter that takes snapshot", BY_SNAPSHOT, PASS_SECONDS
    )
    scene.check()


def test_a_takeover_and_a_reload(scene):
    def vary(run, number):
        run["metadata"]["labels"] = {"tenant": f"t{number % 10}", "priority": str(number % 3)}
        run["spec"]["resources"] = {"requests": {"memory": str(100_000 + number)}}

    scene.add_busy(pods=scaled(200), memory=150_000)
    scene.add_runs(30_000, vary=vary)
    alone = scene.alone(configuration=COMPETING)
    both = [scene.other, *scene.busy]
    flags = [f"--lease-namespace={scene.other}", *LONG.flags]
    with scene.scheduler(scene.busy, *flags, configuration=COMPETING) as former:
        former.says("leading", 240)
        with scene.scheduler(scene.busy, *flags, configuration=COMPETING) as scheduler:
            scene.warm_up(former, scene.busy[0])
            standby(scheduler)
            with scene.arrivals() as arrivals:
                former.send(signal.SIGTERM)
                former.says("not deciding")
                for namespace in both:
                    arrivals.send(namespace)
                leading_at = datetime.fromisoformat(scheduler.says("leading")["time"]).timestamp()
                former.kill()
                scheduler.says("deciding")
                cores = scene.play(scheduler, arrivals, both, PASS_SECONDS)
                listed_at = leading_at + scheduler.metric("catch_up_seconds")
                scene.report("30,000 Runs at a takeover", arrivals, alone, cores, since=listed_at)
            with scene.arrivals() as arrivals:
                scheduler.send(signal.SIGHUP)
                if not TIMED:
                    scheduler.says("the configuration was reloaded")
                cores = scene.play(scheduler, arrivals, both, PASS_SECONDS)
                scene.report("30,000 Runs at a reload", arrivals, alone, cores)
            assert scheduler.metric("pending_run_wakeups_total", source="reload")
    scene.check()
