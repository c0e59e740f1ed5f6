"""A virtual loop that several processes share, each of which can be stopped as by SIGSTOP."""

import asyncio
from collections import deque
from contextvars import Context, ContextVar

from virtual.time import VirtualClock, VirtualLoop

from kruntimes_core.engine.clock import Now

_PROCESS: ContextVar[Process] = ContextVar("process")
_TURN_SECONDS = 1e-6
_MOST_TURNS = 1_000_000
_MOST_READINGS = 50_000


class SpinError(RuntimeError):
    """The loop keeps working and never becomes idle."""


class Process:
    """Owns all tasks and callbacks that begin in its `context`, and all that these start."""

    def __init__(self) -> None:
        self.context = Context()
        self.context.run(_PROCESS.set, self)
        self.paused = False
        self.missed: list[asyncio.Handle] = []

    def resume(self) -> None:
        self.paused = False
        asyncio.get_running_loop()._ready.extend(self.missed)
        self.missed.clear()


class _Ready(deque):
    """The callbacks that are due. Those of a paused process are put aside; asyncio has no hook for that."""

    def __init__(self, nothing: asyncio.Handle) -> None:
        super().__init__()
        self._nothing = nothing

    def popleft(self) -> asyncio.Handle:
        handle = super().popleft()
        process = handle._context.get(_PROCESS)
        if process is None or not process.paused:
            return handle
        process.missed.append(handle)
        return self._nothing


class SharedLoop(VirtualLoop):
    def __init__(self) -> None:
        super().__init__()
        self._ready = _Ready(asyncio.Handle(lambda: None, (), self))
        self._turns = 0
        self._jumping.select = self._jump

    def _write_to_self(self) -> None:
        """`call_soon_threadsafe` has no other thread to wake."""

    def _jump(self, timeout: float | None) -> list:
        """No socket is asked: there is none, and the system call would be a large part of the cost."""
        self._turns += 1
        if self._turns == _MOST_TURNS:
            raise SpinError(f"{_MOST_TURNS} turns of the loop in {self.time():.0f} s")
        self._jumping.seconds += timeout or _TURN_SECONDS
        return []


class WatchfulClock(VirtualClock):
    """Ends a loop that never gives way, which would otherwise hang: time passes only between turns."""

    _ticks = _readings = 0

    def now(self) -> Now:
        now = super().now()
        self._readings = self._readings + 1 if now.ticks == self._ticks else 0
        self._ticks = now.ticks
        if self._readings > _MOST_READINGS:
            raise SpinError(f"the clock was read {_MOST_READINGS} times in one turn")
        return now


def now() -> float:
    return asyncio.get_running_loop().time()
