"""Ends the process. What plugins left running gets a few seconds, and is reported if it does not end.

When a process ends, Python waits for non-daemon threads, for pools, for the processes of `multiprocessing`
and for the handlers of `atexit`, all without a time limit.

No Python thread can end a `__del__` that hangs, or C code that keeps the interpreter lock. For these, the
file and line are printed, and a timer of the C library ends the process. A timer cannot tell a hang from a
slow machine, so it too exits with the code of the work. Only Linux has this timer. Elsewhere SIGALRM ends
the process, which changes the exit code.
"""

from __future__ import annotations

import faulthandler
import math
import os
import signal
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from types import FrameType
from typing import TYPE_CHECKING, Any

from kruntimes_core.output.text import printable
from kruntimes_core.plugin_execution.code_owners import (
    CORE_PACKAGE,
    Function,
    PluginOwners,
    function_of,
    package_of,
)
from kruntimes_core.plugin_execution.exit_timer import ExitTimer
from kruntimes_core.plugin_execution.gc_pause import current_frames

if TYPE_CHECKING:
    import asyncio


GRACE_SECONDS = 3.0
"""How long leftover threads, processes and handlers get to finish."""
_INSPECT_SECONDS = 5.0
"""The time limit for finding the owners of the leftovers, which reads the metadata of all plugins."""
_REPORT_SECONDS = 1.0
"""The time limit for reporting the leftovers, because standard error may block."""
LAST_RESORT_SECONDS = 15
"""After this time the process ends in any case. Python needs less to free even the largest plan."""
_POOL_MODULES = ("concurrent.futures.process.", "concurrent.futures.thread.")
_LOOP_FUNCTION = ("asyncio.base_events", "BaseEventLoop.run_forever")

Tell = Callable[[Sequence[str]], None]
"""Reports what did not end. It is called on a thread of its own."""


class ProcessEnd:
    """Ends the process some time after its work is done, with the exit code of that work.

    Until then Python shuts down as usual, including `atexit` handlers.
    """

    def __init__(self) -> None:
        self._code = 0
        self._deadline: float | None = None
        self._timer: ExitTimer | None = None
        self._inspected = threading.Event()
        self._reported = threading.Event()

    def begin(self, code: int, tell: Tell | None = None) -> None:
        """Start the grace period, once all output is written. A second call does not restart it.

        code: the exit code. That of the last call counts.
        tell: reports what is left running. By default, a line is written to standard error.
        """
        self._code = code
        if self._deadline is None:
            self._deadline = time.monotonic() + LAST_RESORT_SECONDS
            # Start both threads now, because Python starts none during shutdown. Even now that may fail.
            with suppress(RuntimeError):
                for work in (
                    lambda: self._report_leftovers(tell or _print_leftovers),
                    self._exit_after_report,
                ):
                    threading.Thread(target=work, name="kruntimes-end", daemon=True).start()
                faulthandler.dump_traceback_later(LAST_RESORT_SECONDS - _REPORT_SECONDS, file=2)
        self._arm_last_resort(max(1, math.ceil(self._deadline - time.monotonic())))

    def _arm_last_resort(self, seconds: int) -> None:
        """Start the timer that ends the process even if no Python thread can run.

        An earlier timer is replaced, because it has the old exit code.
        """
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        try:
            self._timer = ExitTimer(seconds, self._code)
        except OSError:
            signal.signal(signal.SIGALRM, signal.SIG_DFL)
            signal.alarm(seconds)

    def _report_leftovers(self, tell: Tell) -> None:
        """Wait for the grace period to end, and then report what is still running."""
        time.sleep(GRACE_SECONDS)
        try:
            leftovers = left_running()
            self._inspected.set()
            if leftovers:
                tell(leftovers)
        finally:
            self._inspected.set()
            self._reported.set()

    def _exit_after_report(self) -> None:
        """Wait a limited time for the report, kill the processes of `multiprocessing`, and exit."""
        self._inspected.wait(GRACE_SECONDS + _INSPECT_SECONDS)
        self._reported.wait(_REPORT_SECONDS)
        for process in _processes():
            process.kill()
        os._exit(self._code)


def _print_leftovers(leftovers: Sequence[str]) -> None:
    line = f"exiting without waiting any longer for {'; '.join(leftovers)}: plugins must stop what they start"
    os.write(2, f"{printable(line)}\n".encode("utf-8", "backslashreplace"))


# What is left


def left_running() -> list[str]:
    """Describe each thread, child process and exit handler that keeps the process from ending."""
    frames = current_frames()
    owners = PluginOwners()
    main = threading.main_thread()
    leftovers = []
    for thread in threading.enumerate():
        if thread is not main and _is_awaited(thread):
            stack = _stack(frames.get(thread.ident or 0))
            location = owners.location(stack) or _target(thread)
            leftovers.append(f"thread {thread.name} in {location}")
    # A started process no longer knows its target function.
    leftovers += [f"process {process.pid} ({process.name})" for process in _processes()]
    main_stack = [function for function in _stack(frames.get(main.ident or 0)) if function[0] != "threading"]
    handler = owners.location(main_stack)
    if handler is None and main_stack and not leftovers:
        handler = ".".join(main_stack[0])
    if handler is not None and not any(package_of(module) == CORE_PACKAGE for module, _ in main_stack):
        leftovers.append(f"the exit handler {handler}")
    return leftovers


def _is_awaited(thread: threading.Thread) -> bool:
    """Return whether Python waits for a thread at exit.

    It waits for a pool's threads even if they are daemons.
    """
    return not thread.daemon or _target(thread).startswith(_POOL_MODULES)


def _processes() -> list[Any]:
    """List the running child processes that `multiprocessing` has started."""
    module = sys.modules.get("multiprocessing.process")
    return module.active_children() if module is not None else []


def _target(thread: threading.Thread) -> str:
    """Return the dotted name of the function with which a thread was started."""
    function = getattr(thread, "_target", None) or type(thread).run
    name = getattr(function, "__qualname__", type(function).__name__)
    return f"{getattr(function, '__module__', None)}.{name}"


def _stack(innermost: FrameType | None) -> Iterator[Function]:
    """Yield the functions on a thread's stack, innermost first, including the tasks of its event loop."""
    # Given no frame, `walk_stack` would walk our own stack.
    if innermost is None:
        return
    for frame, _ in traceback.walk_stack(innermost):
        function = function_of(frame)
        if function == _LOOP_FUNCTION:
            yield from _tasks(frame.f_locals["self"])
        yield function


def _tasks(loop: asyncio.AbstractEventLoop) -> Iterator[Function]:
    """Yield the coroutine function of each task of a loop."""
    for task in sys.modules["asyncio"].all_tasks(loop):
        frame = getattr(task.get_coro(), "cr_frame", None)
        if frame is not None:
            yield function_of(frame)
