"""A loop whose time jumps to the next timer, so that hours pass in milliseconds and always alike.

Only what happens on the loop counts: nothing on it may wait for a thread or a socket.
"""

import asyncio
import io
import selectors
from collections.abc import Callable, Collection, Coroutine, Mapping
from datetime import datetime, timedelta
from functools import wraps
from types import MappingProxyType
from typing import Any

from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.engine.clock import SECOND, Now
from kruntimes_core.engine.plugin_work import PluginWork
from kruntimes_core.engine.runners import Runners
from kruntimes_core.framework.profile import Profile
from kruntimes_core.plugin_execution.hook_durations import HookDurations
from kruntimes_core.plugin_execution.slow_calls import SlowCalls
from kruntimes_core.plugin_execution.worker_and_watchdog import Block, Done
from kruntimes_core.testing.builders import NOW


class StandstillError(RuntimeError):
    """Nothing is due and nothing ever will be: who waits now waits for ever."""


class _JumpingSelector(selectors.DefaultSelector):
    """Takes a wait for time that has passed."""

    def __init__(self) -> None:
        super().__init__()
        self.seconds = 0.0

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        """What is ready at once; else the time until the next timer has passed."""
        ready = super().select(0)
        if ready:
            return ready
        if timeout is None:
            raise StandstillError("nothing is due any more, and something still waits")
        self.seconds += max(timeout, 0.0)
        return ready


class VirtualLoop(asyncio.SelectorEventLoop):
    """An event loop in virtual time, which begins at 0."""

    def __init__(self) -> None:
        self._jumping = _JumpingSelector()
        super().__init__(self._jumping)

    def time(self) -> float:
        """Seconds since the beginning."""
        return self._jumping.seconds

    def run_in_executor[T](self, executor: object, func: Callable[..., T], *args: Any) -> asyncio.Future[T]:  # type: ignore[override]
        """Call it on the loop: virtual time would not wait for a thread."""

        async def call() -> T:
            return func(*args)

        return self.create_task(call())


class VirtualClock:
    """The clocks of one scheduler on a `VirtualLoop`."""

    def __init__(self, start: datetime = NOW) -> None:
        """start: what the wall clock shows at the beginning of virtual time."""
        self._wall = start
        self._slept = 0.0

    def now(self) -> Now:
        """Both clocks at this moment of the running loop."""
        seconds = asyncio.get_running_loop().time() + self._slept
        return Now(self._wall + timedelta(seconds=seconds), round(seconds * SECOND))

    def jump(self, seconds: float) -> None:
        """Set the wall clock forward or back; the other one does not notice."""
        self._wall += timedelta(seconds=seconds)

    def sleep_through(self, seconds: float) -> None:
        """Let both clocks go on while the loop stood still, as in a suspended machine."""
        self._slept += seconds


def run_virtual[T](main: Coroutine[Any, Any, T]) -> T:
    """Run `main` in virtual time and give its result."""
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        return runner.run(main)


def in_virtual_time(test: Callable[..., Coroutine[Any, Any, None]]) -> Callable[..., None]:
    """Make an async test run in virtual time."""

    @wraps(test)
    def run(**arguments: Any) -> None:
        run_virtual(test(**arguments))

    return run


class InlinePlanner:
    """Executes work in the call that brings it: no thread lives in virtual time."""

    busy: frozenset[str] = frozenset()
    in_debugger = False
    worked_at = 0.0

    def __init__(self) -> None:
        self.hook_durations = HookDurations()
        self.slow_calls = SlowCalls(Log(io.StringIO(), VirtualClock()))
        self._runners = Runners()

    @property
    def free(self) -> bool:
        """Whether no work is under way."""
        return not self.busy

    @property
    def stuck(self) -> Mapping[str, int]:
        """A call that does not return would stop everything here, so there is never one."""
        return MappingProxyType({})

    def block_of(self, profile: Profile) -> Block | None:
        """None."""
        return None

    def keep(self, profiles: Collection[Profile]) -> bool:
        """There is nothing to end."""
        return True

    def submit(self, work: PluginWork, done: Done) -> None:
        """Execute work at once."""
        done(work.execute(self._runners))

    def close(self) -> None:
        """There is nothing to close."""
