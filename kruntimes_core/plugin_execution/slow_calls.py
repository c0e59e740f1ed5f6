"""Calls of plugins that are slow, for the log, the readiness probe and the metrics."""

from __future__ import annotations

import asyncio
from collections import Counter

from kruntimes_core.framework.profile import PluginError
from kruntimes_core.plugin_execution.worker_log import WorkerLog

LATE_SHARE = 0.8
"""A call that gets to no further Pod after this share of its time limit hangs."""
SLOW_SHARE = 0.2
"""A call is slow once it has used this share of its time limit."""
HURRY_SHARE = SLOW_SHARE / 2
"""A batch is asked to end after this share, so that many quick items do not add up to a slow call."""
_RECENT_SECONDS = 120.0
"""Twice the usual longest backoff, so that a Run whose plan is slow at each try is reported all the time."""


class SlowCalls:
    """Counts slow calls, whether they return, are interrupted or are abandoned later."""

    def __init__(self, log: WorkerLog) -> None:
        self._log = log
        self.counts: Counter[tuple[str, str]] = Counter()
        """(plugin, hook)."""
        self._last: dict[tuple[str, str, str], float] = {}
        """When a call was last slow, by the loop's clock, for each (plugin, hook, profile)."""

    def note(self, where: PluginError, profile: str) -> None:
        """Record that a call for this profile is slow. where: the plugin and the hook that it is in now."""
        key = (where.plugin, where.hook, profile)
        if key not in self.recent():
            self._log.warning(
                "a call is slow", plugin=where.plugin, origin=where.origin, hook=where.hook, profile=profile
            )
        self.counts[where.plugin, where.hook] += 1
        self._last[key] = asyncio.get_running_loop().time()

    def recent(self) -> list[tuple[str, str, str]]:
        """(plugin, hook, profile) of the calls that were slow lately."""
        return sorted(
            key for key, at in self._last.items() if asyncio.get_running_loop().time() - at < _RECENT_SECONDS
        )
