"""Pauses the garbage collector: while plugins are measured, and while the stacks of threads are read."""

from __future__ import annotations

import gc
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType


@contextmanager
def no_garbage_collection() -> Iterator[None]:
    """Pause the collector for a block."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()


def current_frames() -> dict[int, FrameType]:
    """Return the innermost frame of each thread, by the thread's ID.

    The collector is paused, because a collection here deadlocks some versions of Python 3.11 (gh-106883).
    """
    with no_garbage_collection():
        return sys._current_frames()
