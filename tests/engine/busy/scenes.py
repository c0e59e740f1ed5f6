"""Parts of which the tests build their busy clusters.

The tests have few Runs and dear plans, which saves CPU time. What counts is the duration of a pass over the
waiting Runs: 30 Runs at 10 ms a plan behave like 1,500 Runs at 0.2 ms.
"""

from kruntimes_core.framework.profile import Profile, Profiles
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.plugins import supplied_plugins

SECONDS = 6
LONGEST_WAIT_SECONDS = 3
"""How long a Run may wait for a free Pod in a scene of `SECONDS`."""


def two_profiles(default, second):
    """Return profiles with the supplied plugins and these. The second one is for the Runtime `js`."""
    return Profiles(
        (
            Profile(plugins=(*supplied_plugins(), *default)),
            Profile(name="second", plugins=(*supplied_plugins(), *second), runtimes=frozenset({"js"})),
        )
    )


def add_stuck_runs(scheduler, count=30, runtime="py", **labels):
    """Submit Runs that each want another pool, of which none exists."""
    for number in range(count):
        pool = f"missing-{number}"
        scheduler.submit(f"stuck-{runtime}-{number}", runtime=runtime, labels={"pool": pool, **labels})


def add_changing_pool(scheduler, pool="b", *, per_second=10, seconds=SECONDS, runtime="py"):
    """Add a Pod that always has free capacity, and on which Runs keep ending."""
    scheduler.pool(pool, runs=999, runtime=runtime)
    scheduler.churn(f"{pool}-0", per_second=per_second, seconds=seconds, runtime=runtime)


def play_with_neighbour(scheduler, seconds=SECONDS, runtime="go", namespace=NAMESPACE):
    """Let time pass while Runs arrive for an idle Pod of the pool `n`, and return their longest wait.

    By default they have a lane of their own. With the Runtime `py`, only a scan can help them.
    """
    place = {"runtime": runtime, "namespace": namespace}
    scheduler.pool("n", runs=99, **place)
    scheduler.stream("neighbour", per_second=1, seconds=seconds, labels={"pool": "n"}, **place)
    scheduler.advance(seconds)
    return scheduler.longest_wait("neighbour")


def add_large_run_among_small_ones(scheduler, per_second, seconds):
    """Let small Runs keep two Pods in use. After 2 s, submit the Run `large`, which needs a whole Pod."""
    labels = {"pool": "b"}
    scheduler.pool("b", pods=2, runs=99)
    small = {"labels": labels, "requests": {"memory": "1Mi"}, "lasts": 2}
    scheduler.stream("small", per_second=per_second, seconds=seconds, **small)
    scheduler.until(2)
    scheduler.submit("large", labels=labels, requests={"memory": "9Gi"})


def play_until_bound(scheduler, name, seconds):
    """Let time pass until a Run is bound, but at most so many seconds."""
    deadline = scheduler.second + seconds
    while name not in scheduler.bound_at and scheduler.second < deadline:
        scheduler.advance(0.25)


def scans(scheduler):
    return any(lane.scan is not None for lane in scheduler.engine.queue.active.lanes.values())


def until_a_scan_begins(scheduler):
    while not scans(scheduler):
        assert scheduler.second < 5
        scheduler.advance(0.01)
