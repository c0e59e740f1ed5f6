"""A scheduler in which plugin work takes virtual time, and the cluster changes meanwhile.

A piece of work is executed when it is taken, but the engine gets its result only once its cost has passed.
Until then events arrive, requests are sent, and other profiles work. Let time pass with `advance` or `until`.
The server checks each write, so a bind that overcommits a Pod raises `BrokenInvariantError`.
"""

from collections import Counter
from contextvars import ContextVar
from functools import partial
from random import Random

from kruntimes_core.engine.clock import SECOND, ticks
from kruntimes_core.engine.engine import Settings
from kruntimes_core.engine.plugin_work import (
    CheckWork,
    GroupWork,
    PlanWork,
    QueueKeyWork,
    RecheckWork,
    plugins_of,
    profile_of,
)
from kruntimes_core.plugin_execution.slow_calls import HURRY_SHARE
from kruntimes_core.plugin_execution.thread import LIMIT_SECONDS
from kruntimes_core.testing.harness import VirtualScheduler
from kruntimes_core.testing.plugins import profiles_of, supplied_plugins

_NEVER = ticks(100_000)
_EXECUTING: ContextVar[BusyScheduler] = ContextVar("executing")


def spend(seconds):
    """Make the hook that calls this take so much virtual time."""
    _EXECUTING.get().charge(seconds)


def with_supplied(*plugins):
    """Return one profile that has the supplied plugins, and then these."""
    return profiles_of(*supplied_plugins(), *plugins)


class BusyScheduler(VirtualScheduler):
    """Does one piece of work at a time for each profile."""

    def __init__(self, profiles, *, plan_seconds=0.01, key_seconds=0.0, seed=1, **options):
        """Create a leading scheduler. By default it needs no heartbeats, and writes no waiting message.

        plan_seconds: the cost of a plan or a check, without what its hooks `spend`.
        key_seconds: the cost of a piece of work for the queue's order.
        options: those of `VirtualScheduler`.
        """
        options.setdefault("settings", Settings(heartbeat_staleness=_NEVER, message_delay=_NEVER))
        super().__init__(profiles, **options)
        self.plan_seconds = plan_seconds
        self.key_seconds = key_seconds
        self.random = Random(seed)
        self.busy = frozenset()
        """The names of the profiles that are at work."""
        self.busy_seconds = 0.0
        self.plans = Counter()
        """How often each Run was planned, by its name. Checks do not count."""
        self.submitted_at = {}
        self.bound_at = {}
        """The second of each bind, by the Run's name and in the order of the binds."""
        self._durations = {}
        self._cost_seconds = 0.0

    # Time

    @property
    def second(self):
        """The seconds since the start."""
        return self.now.ticks / SECOND

    def until(self, second):
        """Let time pass until so many seconds after the start. Work may still be under way then."""
        self.advance(max(second - self.second, 0))

    def until_idle(self, limit_seconds=20):
        """Let time pass until no profile has work. Fail if that takes longer than the limit."""
        deadline = self.second + limit_seconds
        self.settle()
        while self.busy:
            assert self.second < deadline, "the scheduler does not come to rest"
            self.go_to(self.next_moment)

    def repeat(self, action, *, per_second, seconds):
        """Call `action(number)` at this rate from now on, each time at a random moment of its interval."""
        for number in range(round(per_second * seconds)):
            self.later((number + self.random.random()) / per_second, partial(action, number))

    # The cluster

    def pool(self, pool, *, pods=1, runs=1, **fields):
        """Create the Pods `<pool>-0`, `<pool>-1` and so on, with the label `pool` and 9Gi of memory each."""
        fields.setdefault("capacity", {"memory": "9Gi"})
        for number in range(pods):
            self.pod(f"{pool}-{number}", runs=runs, labels={"pool": pool}, beating=False, **fields)

    def submit(self, name, *, lasts=None, **fields):
        """Create a Run, whose name must be unique in all namespaces.

        lasts: the average seconds from its bind to its end, which vary by half. By default it never ends.
        """
        self.submitted_at[name] = self.second
        if lasts is not None:
            self._durations[name] = lasts * self.random.uniform(0.5, 1.5)
        self.run(name, **fields)

    def stream(self, prefix, *, per_second, seconds, **fields):
        """Submit the Runs `<prefix>-0`, `<prefix>-1` and so on at this rate. fields: those of `submit`."""

        def submit(number):
            self.submit(f"{prefix}-{number}", **fields)

        self.repeat(submit, per_second=per_second, seconds=seconds)

    def churn(self, pod, *, per_second, seconds, **fields):
        """Put Runs on a Pod now, and end them at this rate. The Pod needs the capacity for all of them."""
        runs = [
            self.run(f"old-{pod}-{number}", pod=pod, pod_uid="", **fields)["metadata"]
            for number in range(round(per_second * seconds))
        ]

        def end(number):
            self.end(runs[number]["name"], runs[number]["namespace"])

        self.repeat(end, per_second=per_second, seconds=seconds)

    def serve_write(self, write):
        """Serve a write. If it is a bind, note the time and let the Run end after its duration."""
        response = super().serve_write(write)
        if write.name not in self.bound_at and self.pod_of(write.name, write.namespace):
            self.bound_at[write.name] = self.second
            if write.name in self._durations:
                self.later(self._durations[write.name], partial(self.end, write.name, write.namespace))
        return response

    # What has happened

    def started(self, prefix):
        """Return the names of the bound Runs that have this prefix, in the order of their binds."""
        return [name for name in self.bound_at if name.startswith(prefix)]

    def longest_wait(self, prefix):
        """Return the most seconds that a submitted Run with this prefix has waited, or is still waiting."""
        names = [name for name in self.submitted_at if name.startswith(prefix)]
        return max(self.bound_at.get(name, self.second) - self.submitted_at[name] for name in names)

    # Work

    def work_once(self):
        """Begin the next piece of work, if any can begin now, and return it."""
        work = self.engine.take(self.now, self.busy)
        if work is None:
            return None
        profile = profile_of(work).name
        assert profile not in self.busy, f"profile {profile} got two pieces of work at once"
        self.busy |= {profile}
        self._cost_seconds = 0.0
        result = self._execute(work)
        self._charge_for(work)
        self.busy_seconds += self._cost_seconds
        if self._cost_seconds:
            self.later(self._cost_seconds, partial(self._hand_in, work, result))
        else:
            self._hand_in(work, result)
        return work

    def charge(self, seconds):
        """Add to the cost of the work that is being executed, and hurry it when the watchdog would."""
        self._cost_seconds += seconds
        if self._cost_seconds >= LIMIT_SECONDS * HURRY_SHARE:
            self._current.hurried = True

    def _execute(self, work):
        if isinstance(work, RecheckWork):
            # No timer can end a slice while it is executed, so each slice makes one step.
            work.stop()
        token = _EXECUTING.set(self)
        try:
            return self._current.call(plugins_of(work), partial(work.execute, self.runners))
        finally:
            _EXECUTING.reset(token)

    def _charge_for(self, work):
        """Count the plans that a piece of work has made, and charge the scheduler's own part of it."""
        if isinstance(work, PlanWork):
            self.plans[work.run.name] += 1
            self._cost_seconds += self.plan_seconds
        elif isinstance(work, CheckWork):
            self._cost_seconds += self.plan_seconds
        elif isinstance(work, GroupWork | QueueKeyWork):
            self._cost_seconds += self.key_seconds

    def _hand_in(self, work, result):
        self.busy -= {profile_of(work).name}
        self.engine.finish(work, result, self.now)


class WaitingScheduler(BusyScheduler):
    """Waits for each piece of work, as the real worker does for a quick one. No profile shows as busy."""

    def work_once(self):
        return None if self.busy else super().work_once()
