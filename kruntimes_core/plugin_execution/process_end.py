"""The end of the process: what plugins left running gets a few seconds, and is named if it does not end then.

When a process ends, Python waits for non-daemon threads, for pools, for the processes of `multiprocessing`
and for the handlers of `atexit`, all without a time limit.

A `__del__` that hangs cannot be ended from Python. Its file and line are printed, and SIGALRM ends the
process, which changes the exit code. The first process of a container ignores that signal, so there the
kubelet ends it. The Lease has been released by then.
"""

from __future__ import annotations

import faulthandler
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
from kruntimes_core.plugin_execution.code_owners import HOST, Function, PluginOwners, function_of, package_of
from kruntimes_core.plugin_execution.gc_pause import current_frames

if TYPE_CHECKING:
    import asyncio


GRACE_SECONDS = 3.0
"""How long leftover threads, processes and handlers get to finish."""
_LOOK_SECONDS = 5.0
"""The time limit for finding out whose the leftovers are, which reads the metadata of all plugins."""
_TELL_SECONDS = 1.0
"""The time limit for reporting the leftovers, because standard error may block."""
LAST_RESORT_SECONDS = 15
"""After this time the kernel ends the process. Longer than Python needs to free the largest plan."""
_POOLS = ("concurrent.futures.process.", "concurrent.futures.thread.")
_LOOP = ("asyncio.base_events", "BaseEventLoop.run_forever")

Tell = Callable[[Sequence[str]], None]
"""Says what did not end. Called on a thread of its own."""


class ProcessEnd:
    """Ends the process some time after its work is done, with the exit code of that work.

    Until then Python shuts down as usual, including `atexit` handlers.
    """

    def __init__(self) -> None:
        self._code = 0
        self._begun = False
        self._looked = threading.Event()
        self._told = threading.Event()

    def begin(self, code: int, tell: Tell | None = None) -> None:
        """Start the grace period, once all output is written. A second call does not restart it.

        code: the exit code; that of the last call counts. tell: None for a line on standard error.
        """
        self._code = code
        if self._begun:
            return
        self._begun = True
        # Start both threads now, because Python starts none during shutdown. Even now that may fail.
        with suppress(RuntimeError):
            for work in (lambda: self._tell(tell or _note), self._end):
                threading.Thread(target=work, name="kruntimes-end", daemon=True).start()
            _arm_last_resort()

    def _tell(self, tell: Tell) -> None:
        time.sleep(GRACE_SECONDS)
        try:
            left = left_running()
            self._looked.set()
            if left:
                tell(left)
        finally:
            self._looked.set()
            self._told.set()

    def _end(self) -> None:
        self._looked.wait(GRACE_SECONDS + _LOOK_SECONDS)
        self._told.wait(_TELL_SECONDS)
        for process in _processes():
            process.kill()
        os._exit(self._code)


def _arm_last_resort() -> None:
    """Limit what no thread of Python can limit: a finalizer, or code in C that holds the interpreter lock."""
    faulthandler.dump_traceback_later(LAST_RESORT_SECONDS - _TELL_SECONDS, file=2)
    signal.signal(signal.SIGALRM, signal.SIG_DFL)
    signal.alarm(LAST_RESORT_SECONDS)


def _note(left: Sequence[str]) -> None:
    line = f"exiting without waiting any longer for {'; '.join(left)}: plugins must stop what they start"
    os.write(2, f"{printable(line)}\n".encode("utf-8", "backslashreplace"))


# What is left


def left_running() -> list[str]:
    """What keeps the process from ending: threads, processes, and a handler that the main thread calls."""
    frames, owners, main = current_frames(), PluginOwners(), threading.main_thread()
    left = [
        f"thread {thread.name} in {owners.place(_stack(frames.get(thread.ident or 0))) or _target(thread)}"
        for thread in threading.enumerate()
        if thread is not main and _is_awaited(thread)
    ]
    # A started process no longer knows its target function.
    left += [f"process {process.pid} ({process.name})" for process in _processes()]
    doing = [one for one in _stack(frames.get(main.ident or 0)) if one[0] != "threading"]
    handler = owners.place(doing)
    if handler is None and doing and not left:
        handler = ".".join(doing[0])
    if handler is not None and not any(package_of(module) == HOST for module, _ in doing):
        left.append(f"the exit handler {handler}")
    return left


def _is_awaited(thread: threading.Thread) -> bool:
    """Whether Python waits for a thread at exit. It waits for pool threads even if they are daemons."""
    return not thread.daemon or _target(thread).startswith(_POOLS)


def _processes() -> list[Any]:
    """The processes of `multiprocessing` that run."""
    module = sys.modules.get("multiprocessing.process")
    return module.active_children() if module is not None else []


def _target(thread: threading.Thread) -> str:
    """What a thread was started with."""
    function = getattr(thread, "_target", None) or type(thread).run
    name = getattr(function, "__qualname__", type(function).__name__)
    return f"{getattr(function, '__module__', None)}.{name}"


def _stack(innermost: FrameType | None) -> Iterator[Function]:
    """The functions that a thread is in, the innermost first, and those of the tasks of its loop."""
    # Given no frame, `walk_stack` would walk our own stack.
    for frame, _ in traceback.walk_stack(innermost) if innermost is not None else ():
        function = function_of(frame)
        if function == _LOOP:
            yield from _tasks(frame.f_locals["self"])
        yield function


def _tasks(loop: asyncio.AbstractEventLoop) -> Iterator[Function]:
    """The coroutine functions of a loop's tasks."""
    for task in sys.modules["asyncio"].all_tasks(loop):
        if (frame := getattr(task.get_coro(), "cr_frame", None)) is not None:
            yield function_of(frame)
