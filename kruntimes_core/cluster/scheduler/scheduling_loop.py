"""The scheduling loop, which drives the engine: it fires its timers, and passes on its work and API calls.

The engine does no I/O and reads no clock, so this loop tells it the time and asks it what to do. In the
engine's terms, the loop is the *driver*. A Run passes through the loop in three steps, of which the first two
are repeated for each piece of work that the Run needs:

1. `_submit_work` takes a piece of work from the engine, such as the plan of a Run, and hands it to the plugin
   worker, which calls the plugins.
2. `_finished` gives the result to the engine. If the Run can be placed, the engine queues its bind.
3. The API dispatcher takes the bind from the engine, and sends it.

`_step` decides what goes first. The loop repeats it for one time slice, and then lets the other tasks run,
such as the watches and the renewal of the Lease. If nothing is due, it sleeps until another part wakes it or
a timer is due.
"""

import asyncio
from collections import Counter, defaultdict
from collections.abc import Callable
from functools import partial
from weakref import WeakKeyDictionary

from kruntimes_core.cluster.api_dispatcher import ApiDispatcher
from kruntimes_core.cluster.clock import SLICE_TICKS, Clock
from kruntimes_core.cluster.observability.log import Log, RareWarning
from kruntimes_core.cluster.observability.metrics import Metrics
from kruntimes_core.cluster.scheduler.answer_requests import AnswerRequests
from kruntimes_core.engine.clock import SECOND, Now
from kruntimes_core.engine.counters import Counters
from kruntimes_core.engine.engine import Engine
from kruntimes_core.engine.keep_work import KeepWork
from kruntimes_core.engine.plugin_work import PlanWork, Work, WorkResult
from kruntimes_core.engine.scheduling_queue import SHORTEST_RETRY_WAIT
from kruntimes_core.framework.profile import Profile
from kruntimes_core.framework.runtime import PluginFailure
from kruntimes_core.model.kept_values import KeepFailure
from kruntimes_core.plugin_execution.worker_and_watchdog import PluginWorker

# The timers of asyncio stop while the machine is suspended, but the engine's clock goes on. So the loop
# checks at least every second whether something is due.
_LONGEST_SLEEP_SECONDS = 1.0


class EarlyRetries:
    """Warns of a plugin whose `retry_at` is too soon: the first time, and then at most once a minute."""

    def __init__(self, counters: Counters, log: Log, clock: Clock) -> None:
        self._counters = counters
        self._warnings: defaultdict[str, RareWarning] = defaultdict(lambda: RareWarning(log, clock))
        self._known: Counter[str] = Counter()
        """The number of early retries of each plugin, as the last call of `check` saw it."""

    def check(self) -> None:
        """Warn of each plugin that has asked for a too early retry since the last call."""
        counts = self._counters.early_retries
        if counts == self._known:
            return
        new_retries = counts - self._known
        for plugin in new_retries:
            warn = self._warnings[plugin]
            warn(
                "a plugin asks to be called again too soon",
                plugin=plugin,
                called_again_after_seconds=SHORTEST_RETRY_WAIT / SECOND,
            )
        self._known = counts.copy()


class KeepFailures:
    """Logs each cause for which a `keep` fails once, with the first object, and again after a reload.

    `keep` is the function with which a plugin turns a watched object into the value that its hooks read.
    """

    def __init__(self, log: Log) -> None:
        self._log = log
        self._logged_causes: WeakKeyDictionary[Profile, set[tuple[str, ...]]] = WeakKeyDictionary()

    def finished(self, work: KeepWork, result: PluginFailure | None) -> None:
        """Log the failures of `keep` in finished work, once for each cause."""
        values = list(work.values)
        if result is not None and work.begun and not values:
            # The work ended early in its first call of `keep`, so the failure belongs to the first object.
            values = [KeepFailure(result.error.problem)]
        # Work that ended early has fewer values than objects.
        for (key, _), value in zip(work.objects, values, strict=False):
            if type(value) is KeepFailure:
                self._failed(work, key, value)

    def _failed(self, work: KeepWork, key: str, failure: KeepFailure) -> None:
        """Log a failure for the object with this key, unless its cause has been logged already."""
        # The text of the problem is not part of the cause, because it may differ for each object.
        cause = (work.plugin, work.watch, failure.place, failure.raised)
        logged = self._logged_causes.setdefault(work.profile, set())
        if cause in logged:
            return
        logged.add(cause)
        plugin = next(plugin for plugin in work.profile.plugins if plugin.name == work.plugin)
        self._log.warning(
            str(plugin.error("keep", failure.problem)),
            at=failure.place or None,
            watch=work.watch,
            object=key,
            profile=work.profile.name,
        )


class SchedulingLoop:
    """Does due work in time slices, and sleeps until it is woken.

    Every event wakes the loop, so an iteration without work must be cheap: it reads the clock once, and sets
    no timer. The loop decides in its own iteration and not in that of an event, so that it also knows the
    events of other watches that arrive at the same moment.
    """

    def __init__(
        self,
        *,
        engine: Engine,
        answers: AnswerRequests,
        plugin_worker: PluginWorker,
        dispatcher: ApiDispatcher,
        clock: Clock,
        metrics: Metrics,
        log: Log,
        wakeup: asyncio.Event,
        background_work: Callable[[], bool] = lambda: False,
    ) -> None:
        """Connect the loop to the scheduler's parts.

        wakeup: each part sets this event when it has something new.
        background_work: is called when the engine has nothing due. It does one piece of due work of another
            part, and returns False if there is none.
        """
        self._engine = engine
        self._answers = answers
        self._plugin_worker = plugin_worker
        self._dispatcher = dispatcher
        self._clock = clock
        self._metrics = metrics
        self._early_retries = EarlyRetries(engine.counters, log, clock)
        self._keep_failures = KeepFailures(log)
        self._wakeup = wakeup
        self._background_work = background_work
        self._timer: asyncio.TimerHandle | None = None
        """Ends the sleep. A timer that fires too early only causes an iteration without work."""

    async def run_once(self) -> None:
        """Do due work for one time slice, or sleep if nothing is due."""
        now = self._clock.now()
        slice_end = now.ticks + SLICE_TICKS
        while self._step(now):
            now = self._clock.now()
            if now.ticks >= slice_end:
                await asyncio.sleep(0)
                return
        await self._sleep(now)

    async def finish_work(self) -> None:
        """Call `unreserve` for reservations that ended, and wait for calls under way. Send no request."""
        while True:
            now = self._clock.now()
            if self._step_without_sending(now):
                # Other tasks must run meanwhile, to renew the Lease and to enforce the time limit of a stop.
                await asyncio.sleep(0)
                continue
            if self._plugin_worker.free or self._plugin_worker.in_debugger:
                return
            await self._sleep(now)

    def _step_without_sending(self, now: Now) -> bool:
        """Do one thing that is due, but send no request and explain nothing. Return whether one was due."""
        if self._tick(now):
            return True
        if self._submit_work(now):
            return True
        return self._background_work()

    def _step(self, now: Now) -> bool:
        """Do what is most urgent. Return False if nothing is due until the loop is woken."""
        if self._tick(now):
            return True
        # `_answers` has the requests for explanations, such as why a Run waits. They use the plugin worker
        # too, and go before the engine's work only if they are overdue.
        submitted = self._answers.submit_next(now, overdue_only=True)
        if not submitted:
            submitted = self._submit_work(now)
        # The same step also sends a request, so that a long queue of Runs does not delay their binds.
        sent = self._dispatcher.send_next(now)
        if submitted or sent:
            return True
        if self._background_work():
            return True
        return self._answers.submit_next(now)

    def _tick(self, now: Now) -> bool:
        """Tick the engine if one of its timers is due, and return whether one was."""
        wake_at = self._engine.wake_at
        if wake_at is None or wake_at > now.ticks:
            return False
        self._engine.tick(now)
        return True

    def _submit_work(self, now: Now) -> bool:
        """Hand the engine's next piece of work to the plugin worker. Return False if none can begin now."""
        work = self._engine.take(now, self._plugin_worker.busy)
        if work is None:
            return False
        self._plugin_worker.submit(work, partial(self._finished, work, now.ticks))
        return True

    def _finished(self, work: Work, began: int, result: WorkResult) -> None:
        """Give the result of a piece of work to the engine, and wake the loop.

        began: when the work was handed to the plugin worker, in ticks.
        """
        now = self._clock.now()
        if isinstance(work, PlanWork):
            self._metrics.planned(now.ticks - began, work.run.runtime)
        elif isinstance(work, KeepWork):
            failure = result if isinstance(result, PluginFailure) else None
            self._keep_failures.finished(work, failure)
        self._engine.finish(work, result, now)
        self._early_retries.check()
        self._wakeup.set()

    # Sleeping

    async def _sleep(self, now: Now) -> None:
        """Sleep until the loop is woken, or until the next timer of the engine or the dispatcher is due.

        It is safe to clear earlier wakeups: the last step already saw what they announced, because no other
        task has run since.
        """
        self._wakeup.clear()
        seconds = _LONGEST_SLEEP_SECONDS
        for wake_at in (self._engine.wake_at, self._dispatcher.wake_at(now.ticks)):
            if wake_at is None:
                continue
            due_in_seconds = max((wake_at - now.ticks) / SECOND, 0.0)
            seconds = min(due_in_seconds, seconds)
        self._wake_within(seconds)
        await self._wakeup.wait()

    def _wake_within(self, seconds: float) -> None:
        """Ensure that the timer fires in `seconds` at the latest."""
        loop = asyncio.get_running_loop()
        at = loop.time() + seconds
        if self._timer is not None:
            # An earlier timer is kept, so that most sleeps do not pay for a new one.
            if self._timer.when() <= at:
                return
            self._timer.cancel()
        self._timer = loop.call_at(at, self._on_timer)

    def _on_timer(self) -> None:
        self._timer = None
        self._wakeup.set()
