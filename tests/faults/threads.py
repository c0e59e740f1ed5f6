"""The real plugin worker on greenlets: a call can stand still in a plugin while virtual time passes.

A greenlet gives way only before a call or inside a plugin. So other tests cover races between real threads,
the interruption itself, the loop's short wait for a result, and debuggers.
"""

import asyncio
from collections.abc import Callable
from contextvars import copy_context
from functools import partial
from types import FrameType

from greenlet import getcurrent, greenlet

from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.engine.plugin_work import PlanWork, PluginWork, ReserveWork, profile_of
from kruntimes_core.framework.profile import InterruptedCallError
from kruntimes_core.plugin_execution.worker_and_watchdog import Done, ThreadPluginWorker
from tests.faults.loop import now
from tests.faults.record import Record

LIMIT_SECONDS = 2.0
GRACE_SECONDS = 0.5


class VirtualThread:
    """Stands in for `PluginThread`. A job runs until it ends or sleeps; then the loop goes on."""

    in_debugger = False

    def __init__(self, replica: str, record: Record, number: int, ended: Callable) -> None:
        self.retired = False
        self._replica, self._record, self._ended = replica, record, ended
        self._random = record.random(f"thread {number} of {replica}")
        self._loop = asyncio.get_running_loop()
        self._job: greenlet | None = None
        self._alarm: asyncio.TimerHandle | None = None
        """Ends a sleep that an interruption would end too."""
        self._interrupted = False
        self._owed_seconds = 0.0

    @property
    def frame(self) -> FrameType | None:
        return self._job.gr_frame if self._job is not None else None

    def execute(self, job: Callable[[], None]) -> None:
        assert self._job is None, "two pieces of work for one thread"
        assert not self.retired, "work for a thread that has ended"
        self._job = greenlet(partial(self._main, job))
        self._job.thread, self._job.gr_context = self, copy_context()
        self._job.switch()

    def retire(self) -> None:
        if not self.retired and self._job is None:
            self._loop.call_soon(self._ended, self, None)
        self.retired = True

    def interrupt(self) -> None:
        self._record.count("call interrupted")
        self._interrupted = True
        if self._alarm is not None:
            self._alarm.cancel()
            self._loop.call_soon(self._job.switch)

    def unwind(self) -> None:
        """At the end of a simulation: the garbage collector cannot free a greenlet that sleeps."""
        self._alarm = None
        if self._job is not None:
            self._job.throw()

    def in_plugin(self, step: str) -> None:
        """Let the time of a hook or a constructor pass."""
        owed, self._owed_seconds = self._owed_seconds, 0.0
        if owed:
            self._sleep(owed)
        if slow := self._record.strikes("plugin slow", self._replica, step):
            self._sleep(slow.seconds * self._random.random())
        if hang := self._record.strikes("plugin hangs", self._replica, step):
            self._hang(hang.seconds * self._random.uniform(0.5, 1.5))

    def _hang(self, seconds: float) -> None:
        """As in a system call, which no interruption ends. Some plugins then swallow the interruption."""
        self._record.hung_until = max(self._record.hung_until, now() + seconds)
        try:
            self._sleep(seconds, interruptible=False)
        except InterruptedCallError:
            if self._random.random() < 0.5:
                raise
            self._record.count("result of a call that was interrupted")

    def _main(self, job: Callable[[], None]) -> None:
        """Some work ends at once. The rest waits before it begins, in its first hook, or both."""
        before, within = (self._random.expovariate(1 / self._record.plugin_seconds) for _ in range(2))
        self._owed_seconds = within * (self._random.random() < 0.4)
        escaped = None
        try:
            if self._random.random() < 0.7:
                self._sleep(before)
            job()
        except InterruptedCallError as error:
            escaped, self.retired = error, True
        self._job = None
        if self.retired:
            self._ended(self, escaped)

    def _sleep(self, seconds: float, *, interruptible: bool = True) -> None:
        alarm = self._loop.call_later(seconds, self._job.switch)
        self._alarm = alarm if interruptible else None
        self._job.parent.switch()
        self._alarm = None
        if self._interrupted:
            self._interrupted = False
            raise InterruptedCallError


def in_plugin(step: str) -> None:
    getcurrent().thread.in_plugin(step)


class Worker(ThreadPluginWorker):
    """Adds only counters."""

    def __init__(self, replica: str, record: Record, log: Log) -> None:
        self.works = 0
        self.threads: list[VirtualThread] = []
        self._record = record

        def new_thread(ended: Callable) -> VirtualThread:
            self.threads.append(VirtualThread(replica, record, len(self.threads), ended))
            return self.threads[-1]

        # A wait for the result would take real time, in which no greenlet runs.
        limits = {"limit_seconds": LIMIT_SECONDS, "grace_seconds": GRACE_SECONDS, "moment_seconds": 0.0}
        super().__init__(log, **limits, new_thread=new_thread)

    @property
    def under_way(self) -> list[PluginWork]:
        return [call.work for call in self._calls.values()]

    def submit(self, work: PluginWork, done: Done) -> None:
        assert profile_of(work).name not in self._calls, "work for a profile that is busy"
        self.works += 1
        if moment := moment_of(work):
            self._record.reached(moment)
        super().submit(work, done)
        if self._deferred.profiles:
            self._record.count("unreserve deferred")

    def _abandon(self, call) -> None:
        self._record.count("call abandoned")
        super()._abandon(call)


def moment_of(work: PluginWork) -> str | None:
    """Return which of the `MOMENTS` a piece of work is, if any."""
    if isinstance(work, PlanWork):
        return "plan" if work.cycle.equivalence_class is None else "retry"
    return "reserve" if isinstance(work, ReserveWork) else None
