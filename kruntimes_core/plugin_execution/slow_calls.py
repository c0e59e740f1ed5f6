"""Records the slow calls of plugins, for the log, the readiness probe and the metrics."""

import asyncio
from collections import Counter

from kruntimes_core.framework.profile import PluginError
from kruntimes_core.plugin_execution.worker_log import WorkerLog

LATE_SHARE = 0.8
"""A call counts as hanging if it reaches no further Pod after this share of its time limit."""
SLOW_SHARE = 0.2
"""A call is slow once it has used this share of its time limit."""
HURRY_SHARE = SLOW_SHARE / 2
"""A batch is asked to end after this share, so that many quick items do not add up to a slow call."""
_RECENT_SECONDS = 120.0
"""How long a slow call counts as recent.

This is twice the usual longest backoff, so that a Run whose plan is slow at each try is reported all the
time.
"""


class SlowCalls:
    """Counts slow calls, whether they return, are interrupted or are abandoned later."""

    def __init__(self, log: WorkerLog) -> None:
        self._log = log
        self.counts: Counter[tuple[str, str]] = Counter()
        """The number of slow calls for each (plugin, hook)."""
        self._last_slow_at: dict[tuple[str, str, str], float] = {}
        """When a call was last slow, by the loop's clock, for each (plugin, hook, profile)."""

    def note(self, where: PluginError, profile: str) -> None:
        """Count a slow call, and log it unless the same hook was recently slow for this profile.

        where: the plugin and the hook that the call is in now.
        """
        key = (where.plugin, where.hook, profile)
        if key not in self.recent():
            self._log.warning(
                "a call is slow", plugin=where.plugin, origin=where.origin, hook=where.hook, profile=profile
            )
        self.counts[where.plugin, where.hook] += 1
        self._last_slow_at[key] = asyncio.get_running_loop().time()

    def recent(self) -> list[tuple[str, str, str]]:
        """List the calls that were recently slow, each as (plugin, hook, profile)."""
        return sorted(
            key
            for key, at in self._last_slow_at.items()
            if asyncio.get_running_loop().time() - at < _RECENT_SECONDS
        )
