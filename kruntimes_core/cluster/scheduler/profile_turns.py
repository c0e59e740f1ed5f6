"""Chooses whose work is next, so that a profile with slow plugins does not delay the others.

Each profile has its thread, but all share the interpreter, and the thread of `queue_key`. So after a long
call, the work of other profiles goes first for a while. Without long calls, the order is the queue's.
"""

from __future__ import annotations

from typing import NamedTuple

from kruntimes_core.engine.api_calls import CallPriority
from kruntimes_core.engine.clock import SECOND, Now, ticks
from kruntimes_core.engine.engine import Engine
from kruntimes_core.engine.plugin_work import RecheckWork, UnreserveWork, Work
from kruntimes_core.plugin_execution.slow_calls import SLOW_SHARE
from kruntimes_core.plugin_execution.thread import LIMIT_SECONDS
from kruntimes_core.plugin_execution.worker_and_watchdog import PluginWorker

_LONG = SECOND // 100
_SLOW = ticks(LIMIT_SECONDS * SLOW_SHARE)
_LIMIT = ticks(LIMIT_SECONDS)
_OTHERS_SHARE = 9
"""Others go first for this many times as long as the call took: a slow profile still gets a tenth."""


class _Deferral(NamedTuple):
    until: int
    """The tick until which the other profiles go first."""
    slow: bool
    """Whether the profile also waits for work of others that is under way. Beside a plugin that computes,
    every other thread waits 5 ms for the interpreter after each system call.
    """


class ProfileTurns:
    """Takes work from the engine for the profiles that the plugin worker is not busy with."""

    def __init__(self, engine: Engine, plugin_worker: PluginWorker) -> None:
        self._engine = engine
        self._plugin_worker = plugin_worker
        self._deferrals: dict[str, _Deferral] = {}

    def take(self, now: Now) -> Work | None:
        """Take the next piece of work that can begin now from the engine. Return None if there is none."""
        engine = self._engine
        busy = self._plugin_worker.busy
        if busy and all(profile.name in busy for profile in engine.profiles.all):
            return None
        if not self._deferrals:
            return engine.take(now, busy)
        self._deferrals = {
            name: deferral for name, deferral in self._deferrals.items() if deferral.until > now.ticks
        }
        deferred = set(self._deferrals)
        work = engine.take(now, busy, deferred)
        slow = {name for name, deferral in self._deferrals.items() if deferral.slow}
        others_at_work = bool(busy - slow) or (engine.deciding and engine.waits(CallPriority.PLACEMENT))
        candidates = deferred - slow if others_at_work else deferred
        for name in sorted(candidates, key=self._deferrals.__getitem__):
            if work is not None:
                break
            deferred.remove(name)
            work = engine.take(now, busy, deferred)
        return work

    def finished(self, work: Work, began: int, ended: int) -> None:
        """Note how long work took, in ticks. A call of `queue_key` counts for the profile of its Run."""
        if ended - began < _LONG or len(self._engine.profiles.all) == 1:
            return
        if isinstance(work, RecheckWork):
            return  # the recheck makes its own pauses, and the profile's Runs must not lose their turns to it
        took = min(ended - began, _LIMIT)
        profile = work.assumption.profile if isinstance(work, UnreserveWork) else work.profile
        self._deferrals[profile.name] = _Deferral(ended + _OTHERS_SHARE * took, slow=took >= _SLOW)
