"""Checks that the threads which a plugin starts delay no exit, and do not pile up with reloads."""

from __future__ import annotations

import gc
import inspect
import threading
import time
from collections.abc import Callable, Iterable
from contextlib import suppress

from kruntimes_core.framework.plugin_registry import LoadError
from kruntimes_core.testing.conformance.report import Check, ConformanceReport
from kruntimes_core.testing.conformance.trial import Trial

_GRACE_SECONDS = 2.0
"""How long a thread may take to end after its instance was dropped."""
_SHARE_THREAD_ADVICE = (
    "let all instances share one thread: start it in a function with functools.cache, and call that under a"
    " lock in the constructor"
)


def check_daemons(started: Iterable[threading.Thread], report: ConformanceReport) -> None:
    """Warn of each of these threads for which Python would wait at its exit."""
    for thread in started:
        if not thread.daemon:
            advice = (
                "start it once for all instances, as a daemon: otherwise it delays the end of each command"
            )
            report.warn(Check.THREADS, "", f"it starts the thread {thread.name!r}", advice)


def check_thread_ends(trial: Trial, declared_by: object, build: Callable[[], object]) -> None:
    """Build an instance and drop it, as a reload does, and warn if a thread of its constructor goes on.

    declared_by: the class, module or object. A thread that all instances share is already running, so it
    does not count.
    """
    if not inspect.isclass(declared_by):
        return
    before = set(threading.enumerate())
    # Whether a plugin must allow a second instance is decided by another check.
    with suppress(LoadError):
        build()
    remaining = _still_running(set(threading.enumerate()) - before)
    if remaining:
        name = min(thread.name for thread in remaining)
        problem = f"the constructor's thread {name!r} outlives its instance, so each reload adds another one"
        trial.report.warn(
            Check.THREADS, trial.own.location_of(declared_by.__init__), problem, _SHARE_THREAD_ADVICE
        )


def _still_running(threads: set[threading.Thread]) -> set[threading.Thread]:
    """Give the threads a short time to end, and return those that have not."""
    if threads:
        gc.collect()  # an instance in a cycle of references is freed only by a collection
    deadline = time.monotonic() + _GRACE_SECONDS
    # A thread that C code has started cannot be joined.
    while True:
        threads = threads & set(threading.enumerate())
        if not threads or time.monotonic() >= deadline:
            return threads
        time.sleep(0.01)
