"""All metrics of one scheduler, in a registry of its own. Only the label `runtime` has a user's value."""

import platform
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from enum import StrEnum

from prometheus_client import CollectorRegistry, Histogram, ProcessCollector, generate_latest
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, InfoMetricFamily, Metric
from prometheus_client.exposition import CONTENT_TYPE_PLAIN_0_0_4, choose_encoder
from prometheus_client.registry import Collector

from kruntimes_core import __version__
from kruntimes_core.engine.clock import SECOND
from kruntimes_core.engine.counters import OTHER, ConflictStage, Counters, SyncResult, WakeupSource
from kruntimes_core.engine.runs import TRANSIENT_STAGES
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.framework.profile import ActivePlugin
from kruntimes_core.model.run import InvalidReason

PREFIX = "kruntimes_scheduler_"
_CYCLE_BUCKETS = (
    0.0001,
    0.00025,
    0.0005,
    0.001,
    0.0025,
    0.005,
    0.01,
    0.025,
    0.05,
    0.1,
    0.25,
    0.5,
    1,
    2.5,
    5,
    10,
)
_ATTEMPT_BUCKETS = (1, 2, 3, 5, 10, 20, 50, 100, 200, 500, 1_000)
_TENANT_QUEUE_BUCKETS = (
    *(1, 2.5, 5, 10, 20, 30),
    *(60 * minutes for minutes in (1, 2, 3, 5, 7, 10, 15, 20, 30, 45)),
    *(3_600 * hours for hours in (1, 1.5, 2, 3, 4, 6, 8, 12, 18, 24)),
)
"""A Run may wait for hours. Prometheus interpolates within a bucket, so wide buckets give wrong quantiles."""
_QUEUE_BUCKETS = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, *_TENANT_QUEUE_BUCKETS)

Encoder = Callable[[Collector], bytes]
Labels = tuple[str, ...]
Samples = Mapping[Labels, float]
_NO_FAILURES: Samples = {(reason,): 0.0 for reason in (*[invalid.value for invalid in InvalidReason], OTHER)}


class Metrics(Collector):
    """The metrics of one scheduler.

    Counters and gauges are read at each scrape; only histograms are stored.
    """

    def __init__(self, counters: Counters, profiles: Profiles, *, runtime_label: bool = False) -> None:
        """Register the metrics of the engine's `counters`, with series for each plugin of `profiles`.

        runtime_label: whether the reference scheduler's four metrics have its label `runtime`.
        """
        self._counters = counters
        self._runtime: Labels = ("runtime",) if runtime_label else ()
        self._registry = CollectorRegistry(auto_describe=False)
        self._sources: list[Callable[[], Iterable[Metric]]] = []
        self._broken_sources = 0
        self.plugins: dict[str, ActivePlugin] = {}
        """The plugins that have series of their own, by name."""
        self._profiles = profiles
        self._cycle_seconds = self._histogram(
            "sync_duration_seconds",
            "Duration of a scheduling cycle's plan. If several waiting Runs are tried again together, that"
            " counts as one plan.",
            _CYCLE_BUCKETS,
            self._runtime,
        )
        self._queue_seconds = self._histogram(
            "run_queue_duration_seconds",
            "Time from the creation of a Run, or from when a later attempt was seen, until its bind.",
            _QUEUE_BUCKETS,
            self._runtime,
        )
        self._tenant_queue_seconds = self._histogram(
            "tenant_run_queue_duration_seconds",
            "Time from the creation of a Run, or from when a later attempt was seen, to its bind, by tenant.",
            _TENANT_QUEUE_BUCKETS,
            ("tenant",),
        )
        for tenant in counters.tenants.series:
            self._tenant_queue_seconds.labels(tenant)
        self._attempts = self._histogram(
            "run_scheduling_attempts",
            "How often a Run was tried until its bind was applied.",
            _ATTEMPT_BUCKETS,
        )
        self._registry.register(self)
        self.know(profiles)
        # Every series exists from the start, so their number depends only on what is installed.
        self._register_cycles(counters)
        self._register_plugins(counters)
        self._register_versions()

    def know(self, profiles: Profiles) -> None:
        """Show the series of these plugins from now on; the series of earlier plugins stay."""
        self._profiles = profiles
        self.plugins |= {plugin.name: plugin for profile in profiles.all for plugin in profile.plugins}

    def counter(self, name: str, text: str, labels: Labels, read: Callable[[], Samples]) -> None:
        """Add a counter whose samples `read` returns at each scrape.

        name: the metric's name without the prefix and without `_total`.
        """
        self._sources.append(
            lambda: [_filled(CounterMetricFamily(PREFIX + name, text, labels=labels), read())]
        )

    def gauge(self, name: str, text: str, labels: Labels, read: Callable[[], Samples]) -> None:
        """Add a gauge whose samples `read` returns at each scrape.

        name: the metric's name without the prefix.
        """
        self.gauges([(name, text, labels)], lambda: [read()])

    def gauges(
        self, gauges: Sequence[tuple[str, str, Labels]], read: Callable[[], Sequence[Samples]]
    ) -> None:
        """Add gauges that are read together.

        gauges: the name, text and labels of each.
        read: returns the samples of each, or nothing to leave all of them out.
        """
        self._sources.append(
            lambda: [
                _filled(GaugeMetricFamily(PREFIX + name, text, labels=labels), samples)
                for (name, text, labels), samples in zip(gauges, read(), strict=False)
            ]
        )

    def register(self, collect: Callable[[], Iterable[Metric]]) -> None:
        """Add metrics that are in no registry. Each scrape calls `collect` to read them."""
        self._sources.append(lambda: map(_without_created, collect()))

    def register_process(self) -> None:
        """Add memory, processor time and open files of this process, if it runs only one scheduler."""
        self._sources.append(ProcessCollector(registry=None).collect)

    def negotiated(self, accept: str) -> tuple[bytes, str]:
        """Return all metrics in the format that an `Accept` header asks for, and their media type."""
        encode, content_type = encoder_for(accept)
        return encode(self._registry), content_type

    def count_error(self) -> None:
        """Count a metric that a scrape leaves out."""
        self._broken_sources += 1

    def collect(self) -> Iterator[Metric]:
        """Read every source. One that raises is left out of the scrape, and counted."""
        for source in tuple(self._sources):
            try:
                families = list(source())
            except Exception:  # noqa: BLE001 - counted, and shown as a metric of its own
                self.count_error()
                continue
            yield from families
        yield CounterMetricFamily(
            PREFIX + "metrics_errors", "Metrics that could not be read.", self._broken_sources
        )

    def planned(self, ticks: int, runtime: str = OTHER) -> None:
        """Note how many ticks a plan of a scheduling cycle took."""
        self._series(self._cycle_seconds, runtime).observe(ticks / SECOND)

    def bound(self, ticks: int, attempts: int, runtime: str = OTHER, tenant: str = OTHER) -> None:
        """Note how many ticks a Run was in the queue before it was bound, and how often it was tried.

        tenant: the value of the metric label, from `ListedTenants.of`.
        """
        seconds = max(ticks, 0) / SECOND
        self._series(self._queue_seconds, runtime).observe(seconds)
        self._tenant_queue_seconds.labels(tenant).observe(seconds)
        self._attempts.observe(attempts)

    def _series(self, histogram: Histogram, runtime: str) -> Histogram:
        return histogram.labels(self._counters.runtime_label(runtime)) if self._runtime else histogram

    def _syncs(self) -> Mapping[Labels, Counter[SyncResult]]:
        """Return the counts of cycles by the value of the label `runtime`, or all under no label."""
        if not self._runtime:
            return {(): self._counters.syncs}
        return {(runtime,): syncs for runtime, syncs in dict(self._counters.runtime_syncs).items()}

    def _histogram(self, name: str, text: str, buckets: tuple[float, ...], labels: Labels = ()) -> Histogram:
        histogram = Histogram(PREFIX + name, text, labels, buckets=buckets, registry=None)
        self.register(histogram.collect)
        return histogram

    def _register_cycles(self, counters: Counters) -> None:
        self.counter(
            "sync",
            "Scheduling cycles by result.",
            (*self._runtime, "result"),
            lambda: {
                (*runtime, result.value): syncs[result]
                for runtime, syncs in self._syncs().items()
                for result in SyncResult
            },
        )
        self.counter(
            "no_pods",
            "Cycles that found no feasible Runtime Pod.",
            self._runtime,
            lambda: {runtime: syncs[SyncResult.NO_PODS] for runtime, syncs in self._syncs().items()},
        )
        self.counter(
            "reservation_conflicts",
            "Reservations lost to a conflict, by stage.",
            ("stage",),
            lambda: _enum_samples(ConflictStage, counters.reservation_conflicts),
        )
        self.counter(
            "pending_run_wakeups",
            "Activations of waiting Runs, by what caused them.",
            ("source",),
            lambda: _enum_samples(WakeupSource, counters.wakeups),
        )
        self.counter(
            "failed_runs",
            "Runs that the scheduler ended as Failed because they can never be placed, by reason.",
            ("reason",),
            lambda: {**_NO_FAILURES, **by_name(counters.failed_runs)},
        )
        self.counter(
            "sweep_rescues",
            "Runs that only the sweep placed, because a plugin reads outside data or a wakeup was lost.",
            (),
            lambda: {(): counters.rescues},
        )
        self.counter(
            "stuck_runs",
            "Runs that stood still for minutes in a stage that takes moments, and were read again.",
            ("stage",),
            lambda: {(stage.value,): counters.recoveries[stage.value] for stage in TRANSIENT_STAGES},
        )

    def _register_plugins(self, counters: Counters) -> None:
        def rejections() -> Samples:
            zeros = {
                (plugin.name, reason): 0.0 for plugin in self.plugins.values() for reason in plugin.reasons
            }
            return zeros | counted(counters.filter_rejections)

        def errors() -> Samples:
            zeros = {(plugin.name, hook): 0.0 for plugin in self.plugins.values() for hook in plugin.called}
            return zeros | counted(counters.plugin_errors)

        self.counter(
            "filter_rejections",
            "How often filters rejected a Runtime Pod. A cached result counts like a new one.",
            ("plugin", "reason"),
            rejections,
        )
        self.counter(
            "plugin_errors",
            "Exceptions of plugins, and results that break the contract of a hook.",
            ("plugin", "hook"),
            errors,
        )

        def early_retries() -> Samples:
            zeros: Samples = {
                (plugin.name,): 0.0 for plugin in self.plugins.values() if "filter" in plugin.hooks
            }
            return {**zeros, **by_name(counters.early_retries)}

        self.counter(
            "plugin_early_retries",
            "Rejections with a retry_at less than a tenth of a second away, for which the Run waits longer.",
            ("plugin",),
            early_retries,
        )

    def _register_versions(self) -> None:
        build = {"version": __version__, "python": platform.python_version()}
        text = "The versions of the scheduler and of Python; always 1."
        self._sources.append(lambda: [InfoMetricFamily(PREFIX + "build", text, value=build)])
        self._sources.append(lambda: [_plugin_info(self._profiles)])


def encoder_for(accept: str) -> tuple[Encoder, str]:
    """Return the encoder of the format that an `Accept` header asks for, and its media type.

    A client that asks for OpenMetrics gets it. Any other gets the text format, even if its header cannot be
    read.
    """
    try:
        return choose_encoder(accept)
    except TypeError:  # the library raises this for a non-numeric version
        return generate_latest, CONTENT_TYPE_PLAIN_0_0_4


def counted(counts: Mapping[tuple[str, str], int]) -> dict[Labels, float]:
    """Return a copy of the counts. It is made in one step, because other threads may count meanwhile."""
    return {(*labels,): float(number) for labels, number in dict(counts).items()}


def by_name(counts: Mapping[str, int]) -> Samples:
    """Return the same as `counted`, for a metric with one label."""
    return {(name,): number for name, number in dict(counts).items()}


def _without_created(family: Metric) -> Metric:
    """Drop the `_created` series that the library adds to each histogram."""
    family.samples = [sample for sample in family.samples if not sample.name.endswith("_created")]
    return family


def _plugin_info(profiles: Profiles) -> Metric:
    family = InfoMetricFamily(
        PREFIX + "plugin",
        "The active plugins and their packages; always 1.",
        labels=("plugin", "distribution", "version"),
    )
    active = {
        (plugin.name, plugin.distribution, plugin.version)
        for profile in profiles.all
        for plugin in profile.plugins
    }
    for labels in sorted(active):
        family.add_metric(labels, {})
    return family


def _filled(family: CounterMetricFamily | GaugeMetricFamily, samples: Samples) -> Metric:
    for labels, value in samples.items():
        family.add_metric(list(labels), value)
    return family


def _enum_samples[Name: StrEnum](names: Iterable[Name], counts: Mapping[Name, int]) -> Samples:
    """Return a sample for each member of an enum, with 0 for those that were never counted."""
    return {(name.value,): counts.get(name, 0) for name in names}
