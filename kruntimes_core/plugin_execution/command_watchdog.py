"""Notices a hanging plugin where the caller waits for it: in a command such as `plan`, and in a build.

The caller gives a job to a plugin thread, and wakes regularly to check which call that thread is in. If it
finds the same call for the whole time limit, it interrupts the thread and raises an error that reports the
plugin.
"""

import time
from collections.abc import Callable, Iterator
from itertools import islice
from queue import Empty, SimpleQueue
from typing import NamedTuple, NoReturn

from kruntimes_core.framework.plugin_registry import HangingPluginError
from kruntimes_core.framework.profile import CurrentCall, LoadingStep
from kruntimes_core.plugin_execution.culprit import overdue
from kruntimes_core.plugin_execution.slow_calls import HURRY_SHARE, LATE_SHARE
from kruntimes_core.plugin_execution.thread import LIMIT_SECONDS, LOAD_LIMIT_SECONDS, PluginThread

_CHECKS_PER_LIMIT = 20
"""How often the watchdog checks a call within its limit. It counts checks rather than seconds, so time that
the process spends stopped does not count. Nor does the time in which other processes keep the call from
running: a busy machine must not make a sound plugin fail.
"""
_CHECKS_UNTIL_SLOW_LOAD = 12
"""After this many checks, which take 3 seconds, a plugin that is still loading is reported."""
_PROGRESS_SECONDS = 0.1

SlowLoad = Callable[[LoadingStep, float], None]
"""Reports a step of loading that takes long, with its limit in seconds."""


class TimeLimits(NamedTuple):
    """How long plugins may take."""

    call_seconds: float
    load_seconds: float
    """The limit for each import and each constructor."""
    slow_load: SlowLoad | None = None
    load_advice: str = ""
    """The text that ends the error message if an import or a constructor takes too long."""


def call_on[T](thread: PluginThread, action: Callable[[], T], current: CurrentCall, limits: TimeLimits) -> T:
    """Run an action on a thread, and return its result or raise its exception.

    If a call hangs, raise `HangingPluginError`, which reports the plugin.

    current: where the thread records its calls.
    """
    results: list[T] = []
    # Not a `Queue`: a Ctrl-C between its lock and its condition leaves it inconsistent. The operations of
    # a `SimpleQueue` are atomic.
    ended: SimpleQueue[BaseException | None] = SimpleQueue()

    def job() -> None:
        try:
            results.append(action())
        except BaseException as error:  # noqa: BLE001 - it is raised again where the call is awaited
            ended.put(error)
        else:
            ended.put(None)

    thread.execute(job)
    error = _wait_for_job(thread, ended, current, limits)
    if error is not None:
        raise error
    return results[0]


def _wait_for_job(
    thread: PluginThread,
    ended: SimpleQueue[BaseException | None],
    current: CurrentCall,
    limits: TimeLimits,
) -> BaseException | None:
    """Wait for the job to end, and return its exception or None. Raise `HangingPluginError` if a call hangs.

    The time limit applies to each `CurrentCall.call`, and not to the whole job.
    """
    previous_call: tuple[int, LoadingStep | None] = (-1, None)
    checks = 0
    began = 0.0
    while True:
        try:
            return ended.get(timeout=limits.call_seconds / _CHECKS_PER_LIMIT)
        except Empty:
            number = current.number
            loading = current.loading
            calling = current.calling
        # The count starts again whenever the thread has moved on to another call or step of loading.
        checks = checks + 1 if calling and (number, loading) == previous_call else 0
        previous_call = number, loading
        limit_seconds = limits.call_seconds if loading is None else limits.load_seconds
        if loading and limits.slow_load and checks == _CHECKS_UNTIL_SLOW_LOAD and not thread.in_debugger:
            limits.slow_load(loading, limit_seconds)
        # This clock stands still while the thread waits for a processor.
        now = time.monotonic() - thread.seconds_without_cpu
        if not checks:
            began = now
        if now - began >= limit_seconds * HURRY_SHARE:
            current.hurried = True
        if checks <= _CHECKS_PER_LIMIT * LATE_SHARE or now - began <= limit_seconds * LATE_SHARE:
            current.note_progress(limit_seconds)
        if checks >= _CHECKS_PER_LIMIT * limit_seconds / limits.call_seconds and now - began >= limit_seconds:
            if not thread.in_debugger:
                _abandon_call(thread, current, limit_seconds, limits.load_advice if loading else "")
            checks = 0


def _abandon_call(thread: PluginThread, current: CurrentCall, limit_seconds: float, advice: str) -> NoReturn:
    error = overdue(thread, current, limit_seconds)
    thread.interrupt()
    thread.retire()
    raise HangingPluginError(f"{error}; correct, upgrade or disable it{advice}")


class AttendedCalls:
    """Runs all plugin calls of a one-off command, such as `plan`, on the thread that built the plugins.

    The main thread watches the calls. If one hangs, it reports the plugin and ends the command.
    """

    def __init__(
        self,
        current: CurrentCall,
        *,
        limit_seconds: float = LIMIT_SECONDS,
        load_seconds: float = LOAD_LIMIT_SECONDS,
        slow_load: SlowLoad | None = None,
    ) -> None:
        """Start the plugin thread.

        current: where the thread records its calls. For the other arguments, see `TimeLimits`.
        """
        self._current = current
        self._limits = TimeLimits(limit_seconds, load_seconds, slow_load)
        self._thread = PluginThread(name="kruntimes-plan")

    def call[T](self, action: Callable[[], T]) -> T:
        """Run an action that imports, builds or calls plugins, and return its result.

        Raises what the action raises, or an `InputError` that reports the plugin whose call takes too long.
        """
        return call_on(self._thread, action, self._current, self._limits)

    def values[T](self, values: Iterator[T]) -> Iterator[T]:
        """Iterate over `values`, computing each on the plugin thread. Errors are raised as in `call`."""
        # Each batch has one value, and an empty batch marks the end.
        while batch := self.call(lambda: tuple(islice(values, 1))):
            yield batch[0]

    def progress(self, counts: Iterator[int]) -> Iterator[int]:
        """Iterate like `values`, but yield only the latest count, ten times a second, and the last one.

        On a busy machine, each change of threads takes longer than a decision.
        """
        return self.values(_now_and_then(counts))

    def close(self) -> None:
        """Let the thread end as soon as it can. No call may follow."""
        self._thread.retire()


def _now_and_then(counts: Iterator[int]) -> Iterator[int]:
    """Yield a count whenever `_PROGRESS_SECONDS` have passed, and the last count."""
    due = time.monotonic() + _PROGRESS_SECONDS
    skipped = None
    for count in counts:
        skipped = count
        if time.monotonic() >= due:
            yield count
            skipped = None
            due = time.monotonic() + _PROGRESS_SECONDS
    if skipped is not None:
        yield skipped
