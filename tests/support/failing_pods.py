"""A Runtime in which Pods can be broken, and Runs can fail by themselves, on the engine in virtual time."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from functools import partial
from random import Random
from statistics import mean
from typing import Any

from harness import SteppedScheduler, installed_profiles
from kruntimes_core.engine.clock import SECOND
from kruntimes_core.engine.engine import Settings
from kruntimes_core.fake_cluster.runtimes import run_life
from kruntimes_core.model.pod import failures_of, is_resting
from kruntimes_core.testing import affinity_object, term_object
from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.harness import RUNS

FAILING_SECONDS = 0.3


@dataclass(frozen=True)
class Job:
    """A Run to be created. If it `fails`, each attempt does so after `fails_after` seconds on every Pod."""

    arrival: float = 0
    seconds: float = 3
    fails: bool = False
    fields: Mapping[str, Any] = field(default_factory=dict)
    fails_after: float = FAILING_SECONDS
    trivial: bool = False
    """Whether it works on a broken Pod too."""


LONG = Job(seconds=10_000)
GPU = {"requests": {"gpu": 1}}
TIED = {"affinity": affinity_object(required=[term_object({"app": "box"})])}
AVOIDING = {"affinity": affinity_object(required_anti=[term_object({"app": "box"})])}


def stream(seed, count, *, seconds, failing=0.0, load=0.9, slots=16):
    """Return Runs that arrive at random, and that use this share of the slots."""
    random = Random(seed)
    rate = load * slots / ((1 - failing) * seconds + failing * FAILING_SECONDS)
    jobs, now = [], 0.0
    for _ in range(count):
        now += random.expovariate(rate)
        jobs.append(Job(now, random.expovariate(1 / seconds), random.random() < failing))
    return jobs


def builds(seed, count, trivial=0.0):
    """Return builds of one to three minutes that arrive together, mixed with this share of trivial Runs."""
    random = Random(seed)
    return [
        Job(seconds=1, trivial=True) if random.random() < trivial else Job(seconds=random.uniform(60, 180))
        for _ in range(count)
    ]


def typos(count, at=0.0, gap=0.0, seconds=1, **fields):
    """Return Runs that fail on every Pod, of which the first arrives `at` that time."""
    return [Job(at + gap * number, fails=True, fails_after=seconds, fields=fields) for number in range(count)]


class FailingRuntime:
    """Plays runtimed: starts each bound Run at once, and ends it as its `Job` and its Pod say."""

    def __init__(self, pods=4, slots=4, broken=(), *, pauses=True, profiles=None, kind=SteppedScheduler):
        settings = Settings(pause_failing_pods=pauses)
        self.scheduler = kind(profiles or installed_profiles(), settings=settings)
        self.broken = set(broken)
        self.breaks_after = FAILING_SECONDS
        """How long a broken Pod takes to fail an attempt."""
        self.fault = ()
        """The reason and the message of such a failure, if they are not those of a script."""
        self.deleted_after = None
        """The seconds for which an ended Run is kept, or None for ever."""
        self.jobs: dict[str, Job] = {}
        self.placed: list[tuple[str, str]] = []
        """Each Run with its Pod, in the order of the binds."""
        self.lost: list[float] = []
        """When each sound Run was bound to a broken Pod, in seconds."""
        self.waits: dict[str, float] = {}
        self._created: dict[str, float] = {}
        self._ended = 0
        for number in range(pods):
            self.scheduler.pod(f"py-{number}", runs=slots)
        self.scheduler.settle()
        self.scheduler.server.api.observers.append(self._observe)

    @property
    def seconds(self):
        return self.scheduler.now.ticks / SECOND

    def submit(self, jobs: Iterable[Job]) -> list[str]:
        """Let the Runs arrive, counted from now, and return their names."""
        names = []
        for job in jobs:
            name = f"run-{len(self.jobs):05}"
            self.jobs[name] = job
            names.append(name)
            self.scheduler.later(job.arrival, lambda name=name: self._create(name))
        self.scheduler.advance(0)
        return names

    def play(self, jobs: Iterable[Job]) -> FailingRuntime:
        """Let the Runs arrive, and wait until all have ended."""
        self.submit(jobs)
        while self._ended < len(self.jobs):
            assert self.seconds < 10**6, "some Runs never end"
            self.scheduler.go_to(self.scheduler.next_moment)
        return self

    def over(self, **settings) -> FailingRuntime:
        """Set some of the attributes that say how Runs fail and end."""
        vars(self).update(settings)
        return self

    def mean_wait(self, *, sound_only=False):
        return mean(wait for name, wait in self.waits.items() if not (sound_only and self.jobs[name].fails))

    def paused(self, scheduler=None):
        """The names of the paused Pods."""
        return sorted(name for _, name in (scheduler or self.scheduler).engine.cache.pauses.paused)

    def resting(self):
        """The names of the Pods that rest, which include the paused ones."""
        return sorted(name for name, pod in self.scheduler.pods().items() if is_resting(pod))

    def failures(self, pod="py-0"):
        return failures_of(self.scheduler.pods()[pod])

    def step(self, name, step):
        """Write the status that a step of `run_life` gives."""
        run = self.scheduler.server.get(RUNS, NAMESPACE, name)
        self.scheduler.change(name, status=step(run, self.scheduler.now.wall))

    def _create(self, name):
        self._created[name] = self.seconds
        self.scheduler.run(name, **self.jobs[name].fields)

    def _observe(self, write):
        if write.plural != "runs" or not write.before or not write.after:
            return
        name, status = write.after["metadata"]["name"], write.after["status"]
        is_bind = (write.before["status"]["phase"], status["phase"]) == ("Pending", "Scheduled")
        if is_bind and name in self.jobs:
            self.placed.append((name, status["assignedPod"]))
            self.waits[name] = self.seconds - self._created[name]
            self.scheduler.later(0, lambda: self._start(name, status["assignedPod"]))

    def _start(self, name, pod):
        job = self.jobs[name]
        if pod in self.broken and not (job.fails or job.trivial):
            self.lost.append(self.seconds)
        self._begin_attempt(name, pod, run_life.start)

    def _begin_attempt(self, name, pod, step):
        job = self.jobs[name]
        self.step(name, step)
        if pod in self.broken and not job.trivial:
            seconds, end = self.breaks_after, lambda run, now: run_life.fail(run, now, *self.fault)
        elif job.fails:
            seconds, end = job.fails_after, run_life.fail
        else:
            seconds, end = job.seconds, run_life.succeed
        self.scheduler.later(seconds, lambda: self._end_attempt(name, pod, end))

    def _end_attempt(self, name, pod, step):
        self.step(name, step)
        run = self.scheduler.server.get(RUNS, NAMESPACE, name)
        if run_life.awaits_retry(run):
            retry = partial(self._begin_attempt, name, pod, run_life.begin_retry)
            self.scheduler.later(run_life.backoff_seconds(run), retry)
            return
        self._ended += 1
        if self.deleted_after is not None:
            self.scheduler.later(self.deleted_after, lambda: self.scheduler.delete(name))
