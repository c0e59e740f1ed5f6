"""Threads that run the code of plugins, and the time limit of a call.

A thread that hangs can be interrupted while it runs Python code, and is left behind where that does not help.
(A call that holds the interpreter lock stops the whole process until it returns: no thread can help there.)
"""

import ctypes
import sys
import traceback
from collections.abc import Callable
from queue import SimpleQueue
from threading import Thread, current_thread
from types import FrameType

from kruntimes_core.framework.plugin_registry.greenlets import GREENLETS, threads_are_greenlets
from kruntimes_core.framework.profile import InterruptedCallError
from kruntimes_core.model.messages import InputError

LIMIT_SECONDS = 5.0
"""For how long a call may run. A plan on thousands of Pods takes milliseconds; this ends what hangs."""
LOAD_LIMIT_SECONDS = 60.0
"""For how long an import or a constructor may run at the start. A large library may need that."""
_DEBUGGERS = frozenset({"bdb", "debugpy", "ipdb", "pdb", "pudb", "pydevd"})


class _JobThread(Thread):
    debugged = False
    """Whether a debugger has stopped the job under way."""


def lift_time_limit() -> None:
    """Give the caller's job unlimited time: after a stop in a debugger, its limit may be nearly spent."""
    thread = current_thread()
    if isinstance(thread, _JobThread):
        thread.debugged = True


class PluginThread:
    """Executes one job after another until it is retired or an exception escapes.

    The thread is a daemon, because a plugin that never returns must not keep the process from ending.
    """

    def __init__(
        self,
        ended: Callable[[PluginThread, BaseException | None], None] | None = None,
        name: str = "kruntimes-plugin-worker",
    ) -> None:
        """Start the thread. Raise `InputError` if a plugin has replaced Python's threads by greenlets.

        ended: a function that the thread calls once as it exits, with any exception that escaped.
        """
        # A greenlet would run on the caller's thread, and block it for good while it waits for a job.
        if threads_are_greenlets():
            raise InputError(GREENLETS)
        self._ended = ended
        self._jobs: SimpleQueue[Callable[[], None] | None] = SimpleQueue()
        self._retired = False
        self._thread = _JobThread(target=self._main, name=name, daemon=True)
        self._thread.start()

    def execute(self, job: Callable[[], None]) -> None:
        """Execute a job after those that were given before."""
        self._jobs.put(job)

    def retire(self) -> None:
        """Take no more jobs after the one under way."""
        self._retired = True
        self._jobs.put(None)

    def interrupt(self) -> None:
        """Raise `InterruptedCallError` in the job, as soon as it runs Python code."""
        if self._thread.ident is not None:
            ctypes.pythonapi.PyThreadState_SetAsyncExc(
                ctypes.c_ulong(self._thread.ident), ctypes.py_object(InterruptedCallError)
            )

    @property
    def frame(self) -> FrameType | None:
        """The innermost frame of the job under way."""
        return sys._current_frames().get(self._thread.ident or 0)

    @property
    def seconds_without_cpu(self) -> float:
        """How long the thread has waited for a processor so far; 0 if the system does not say."""
        try:
            with open(f"/proc/self/task/{self._thread.native_id}/schedstat", "rb") as schedstat:
                return int(schedstat.read().split()[1]) / 1e9
        except OSError, ValueError, IndexError:
            return 0.0

    @property
    def in_debugger(self) -> bool:
        """Whether the job is stopped in a debugger on a terminal, or has called `lift_time_limit`."""
        if self._thread.debugged:
            return True
        innermost = self.frame
        if innermost is None or sys.stdin is None or sys.stdin.closed or not sys.stdin.isatty():
            return False
        modules = (str(frame.f_globals.get("__name__")) for frame, _ in traceback.walk_stack(innermost))
        return any(module.split(".")[0] in _DEBUGGERS for module in modules)

    def _main(self) -> None:
        escaped: BaseException | None = None
        try:
            self._work()
        except BaseException as error:  # noqa: BLE001 - an interruption that came late, or a KeyboardInterrupt of a plugin
            escaped = error
        if self._ended is not None:
            self._ended(self, escaped)

    def _work(self) -> None:
        while not self._retired:
            job = self._jobs.get()
            if job is None:
                return
            self._thread.debugged = False
            job()
            del job
