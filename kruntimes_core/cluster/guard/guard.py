"""Creates and connects the parts of the guard, and has its health checks and metrics."""

import asyncio
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from random import Random
from typing import Any

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from kruntimes_core.cluster.client.resources import PODS, RUNS
from kruntimes_core.cluster.client.transport import Transport
from kruntimes_core.cluster.clock import Clock
from kruntimes_core.cluster.drains import Key
from kruntimes_core.cluster.guard.admission import DeletionReviewer
from kruntimes_core.cluster.guard.cache import GuardCache, decode_pod
from kruntimes_core.cluster.guard.deleter import Deleter
from kruntimes_core.cluster.guard.pod_api import PodApi
from kruntimes_core.cluster.informers.event_handler import ResourceEventHandler
from kruntimes_core.cluster.informers.health_checks import followed_checks, watch_checks
from kruntimes_core.cluster.informers.informers import Informers
from kruntimes_core.cluster.informers.pacing import PacedTransport
from kruntimes_core.cluster.informers.reflector import Reflector
from kruntimes_core.cluster.observability.endpoints import HealthCheck
from kruntimes_core.cluster.observability.log import Log

_PREFIX = "kruntimes_guard_"


class Guard(Collector):
    """One replica of the guard, without its HTTP servers."""

    def __init__(
        self,
        transport: Transport,
        clock: Clock,
        log: Log,
        random: Random,
        namespaces: Sequence[str | None] = (),
        limit_seconds: float = 0,
    ) -> None:
        """Create the cache, its watches, the reviewer and the deleter.

        namespaces: the namespaces to guard, or an empty sequence for all.
        limit_seconds: how long a retired Pod may keep its Runs, or 0 for no limit.
        """
        api = PodApi(transport, clock)
        cache = GuardCache()
        self._api = api
        self._cache = cache
        self.admission = DeletionReviewer(api, cache, log, namespaces)
        handlers = [
            # The cache is changed at once, so there is no event to handle.
            ResourceEventHandler(
                resource=resource,
                namespace=namespace,
                decode=decode,
                observe=put,
                gone=_by_key(drop),
                listed=replace,
                handle=lambda _: None,
            )
            for namespace in namespaces or [None]
            for resource, decode, put, drop, replace in (
                (PODS, decode_pod, cache.put_pod, cache.drop_pod, cache.replace_pods),
                (RUNS, api.decode_run, cache.put_run, cache.drop_run, cache.replace_runs),
            )
        ]
        paced = PacedTransport(transport)
        reflectors = [
            Reflector(
                transport=paced,
                handler=handler,
                clock=clock,
                random=random,
                log=log,
                changed=partial(self._watch_changed, handler.namespace),
            )
            for handler in handlers
        ]
        self._informers = Informers(reflectors, log)
        self._deleter = Deleter(api, cache, clock, log, random, limit_seconds, lambda: self._informers.synced)

    async def run(self) -> None:
        """Watch, and delete retired Pods, until cancelled."""
        async with asyncio.TaskGroup() as group:
            self._informers.start(group.create_task)
            await self._deleter.run()

    def _watch_changed(self, namespace: str | None) -> None:
        """Begin each wait anew after a watch has failed, because the scheduler's may have failed too.

        namespace: the watch's namespace, or None if it covers all. The waits in other namespaces continue.
        """
        self._informers.paused.update()
        self._cache.paused = self._informers.paused.pauses
        for (pod_namespace, _), retirement in self._cache.retirements.items():
            if namespace in (None, pod_namespace):
                retirement.start_over()

    def alive(self) -> list[HealthCheck]:
        """Return the checks for problems that a restart would fix."""
        return watch_checks(self._informers.reflectors)

    def ready(self) -> list[HealthCheck]:
        """Return the checks that Pods and Runs are listed and watched."""
        return list(followed_checks(self._informers))

    def collect(self) -> Iterator[Metric]:
        """Yield the guard's metrics."""
        retired = [
            self._deleter.retired_seconds(retirement.pod) for retirement in self._cache.retirements.values()
        ]
        paused = len(self._cache.paused)
        yield _counter(
            "requests",
            "Requests to delete or evict a Pod: allowed or refused.",
            "result",
            self.admission.results,
        )
        yield _counter(
            "deleted_pods",
            "Retired Pods that this replica has deleted: empty or time_limit.",
            "reason",
            self._deleter.deleted,
        )
        yield CounterMetricFamily(
            _PREFIX + "refused_writes",
            "Writes to Pods that an admission policy, a webhook or RBAC has refused.",
            self._api.refused_writes,
        )
        for name, text, value in (
            ("retired_pods", "Pods that the guard deletes as soon as they have no Runs.", len(retired)),
            (
                "oldest_retired_pod_seconds",
                "How long ago the oldest retired Pod was retired.",
                max(retired, default=0),
            ),
            ("paused_namespaces", "Namespaces whose Runs or Pods the guard cannot read.", paused),
        ):
            yield GaugeMetricFamily(_PREFIX + name, text, value)


def _by_key(drop: Callable[[Key], None]) -> Callable[..., Any]:
    """Adapt a function that takes a key to the arguments of an event handler's `gone`."""
    return lambda namespace, name, **_: drop((namespace, name))


def _counter(name: str, text: str, label: str, counts: Counter[str]) -> Metric:
    family = CounterMetricFamily(_PREFIX + name, text, labels=[label])
    for value, count in counts.items():
        family.add_metric([value], count)
    return family
