"""Measures how long the hooks of plugins take. Like kube-scheduler, it times only a sample of the calls."""

from collections.abc import Callable, Iterable
from functools import wraps
from time import perf_counter
from typing import Any

from prometheus_client import Histogram, Metric

from kruntimes_core.framework.profile import ActivePlugin, Hook

SAMPLED_EVERY = 61
"""One in this many calls is timed, because recording a call costs more than a usual filter.

The number is a prime, so that the samples fall on different Pods.
"""
_NAME = "kruntimes_scheduler_hook_duration_seconds"
_BUCKETS = (0.000_001, 0.000_01, 0.000_1, 0.001, 0.01, 0.1, 1)


class HookDurations:
    """The histogram `kruntimes_scheduler_hook_duration_seconds`, which the threads of all profiles share."""

    def __init__(self) -> None:
        text = f"Duration of one call of a hook; the first call and then one in {SAMPLED_EVERY} is measured."
        self._histogram = Histogram(_NAME, text, ("plugin", "hook"), buckets=_BUCKETS, registry=None)

    def collect(self, plugins: Iterable[ActivePlugin]) -> Iterable[Metric]:
        """Collect the histogram. Each hook of these plugins has a series even before its first call."""
        for plugin in plugins:
            for name in plugin.called:
                self._histogram.labels(plugin.name, name)
        return self._histogram.collect()

    def sampled(self, plugin: ActivePlugin, name: str, hook: Hook) -> Callable[..., Any]:
        """Wrap a hook's function so that a sample of its calls is timed.

        This is a wrapper for `wrap_hooks`.
        """
        function = hook.function
        series = self._histogram.labels(plugin.name, name)
        calls_to_skip = 0

        # The wrapper keeps the hook's module, by which an error finds its line in the plugin's code.
        @wraps(function, updated=())
        def call(*arguments: Any) -> Any:
            nonlocal calls_to_skip
            if calls_to_skip:
                calls_to_skip -= 1
                return function(*arguments)
            calls_to_skip = SAMPLED_EVERY - 1
            began = perf_counter()
            try:
                return function(*arguments)
            finally:
                series.observe(perf_counter() - began)

        return call
