"""A timer of the C library that ends the process with a given exit code, even if Python code cannot run."""

from __future__ import annotations

import ctypes
import sys
import time

_SIGEV_THREAD = 2


class _TimerEvent(ctypes.Structure):
    """Linux's `struct sigevent`. Its size is 64 bytes, and the fields that are not listed here stay zero."""

    _fields_ = (
        ("argument", ctypes.c_int),
        ("rest_of_argument", ctypes.c_byte * (ctypes.sizeof(ctypes.c_void_p) - ctypes.sizeof(ctypes.c_int))),
        ("signal", ctypes.c_int),
        ("notify", ctypes.c_int),
        ("function", ctypes.c_void_p),
        ("rest", ctypes.c_byte * 48),
    )


class ExitTimer:
    """Has the C library call `_exit(code)` on a thread of its own, which does not need the interpreter."""

    def __init__(self, seconds: int, code: int) -> None:
        """Start the timer. Raise `OSError` if the system has no such timer."""
        if sys.platform != "linux":
            raise OSError("only Linux has this timer")
        libc = ctypes.CDLL(None)
        # Before glibc 2.34, the timers were in a separate library.
        self._library = libc if hasattr(libc, "timer_create") else ctypes.CDLL("librt.so.1")
        self._id = ctypes.c_void_p()
        exit_function = ctypes.cast(libc["_exit"], ctypes.c_void_p)
        event = _TimerEvent(argument=code, notify=_SIGEV_THREAD, function=exit_function)
        # A `struct itimerspec`: seconds and nanoseconds of the interval, then of the first expiry.
        expiry = (ctypes.c_long * 4)(0, 0, seconds, 0)
        failed = self._library.timer_create(time.CLOCK_MONOTONIC, ctypes.byref(event), ctypes.byref(self._id))
        if not failed:
            failed = self._library.timer_settime(self._id, 0, expiry, None)
        if failed:
            raise OSError("the timer cannot be started")

    def cancel(self) -> None:
        """Stop the timer."""
        self._library.timer_delete(self._id)
