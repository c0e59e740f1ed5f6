"""How long the hooks of plugins take, by a sample of their calls, as kube-scheduler measures its plugins."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import wraps
from time import perf_counter
from typing import Any

from prometheus_client import Histogram, Metric

from kruntimes_core.framework.profile import ActivePlugin, Hook

SAMPLED_EVERY = 61
"""Recording a call costs more than a usual filter. A prime, so that samples fall on different Pods."""
_NAME = "kruntimes_scheduler_hook_duration_seconds"
_BUCKETS = (0.000_001, 0.000_01, 0.000_1, 0.001, 0.01, 0.1, 1)


class HookDurations:
    """`kruntimes_scheduler_hook_duration_seconds`. The threads of all profiles share one."""

    def __init__(self) -> None:
        text = f"Duration of one call of a hook; the first call and then one in {SAMPLED_EVERY} is measured."
        self._histogram = Histogram(_NAME, text, ("plugin", "hook"), buckets=_BUCKETS, registry=None)

    def collect(self, plugins: Iterable[ActivePlugin]) -> Iterable[Metric]:
        """The histogram, with a series for each hook of these plugins even before its first call."""
        for plugin in plugins:
            for name in plugin.called:
                self._histogram.labels(plugin.name, name)
        return self._histogram.collect()

    def sampled(self, plugin: ActivePlugin, name: str, hook: Hook) -> Callable[..., Any]:
        """The hook's function, with a clock around some of its calls; for `wrap_hooks`."""
        function, series, skip = hook.function, self._histogram.labels(plugin.name, name), 0

        # Errors name the line in the plugin's code by the module of this function.
        @wraps(function, updated=())
        def call(*arguments: Any) -> Any:
            nonlocal skip
            if skip:
                skip -= 1
                return function(*arguments)
            skip, began = SAMPLED_EVERY - 1, perf_counter()
            try:
                return function(*arguments)
            finally:
                series.observe(perf_counter() - began)

        return call
