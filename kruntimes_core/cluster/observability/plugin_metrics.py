"""Adds the metrics that plugins define with prometheus_client to the scheduler's own.

The library puts them into its default registry, as one collector for each metric. Reading a collector may run
a plugin's code, so it never happens on the event loop, and a collector that fails affects no other.
"""

import asyncio
import re
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from threading import Thread

from prometheus_client import GC_COLLECTOR, PLATFORM_COLLECTOR, PROCESS_COLLECTOR, REGISTRY, Metric
from prometheus_client.openmetrics.exposition import UNDERSCORES, escape_label_name
from prometheus_client.registry import Collector

from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.cluster.observability.metrics import PREFIX, Encoder, encoder_for
from kruntimes_core.framework.plugin_registry.collectors import registered_collectors
from kruntimes_core.framework.runtime.plugin_calls import describe

_LIMIT_SECONDS = 2
"""How long a scrape waits for all collectors together. By default, Prometheus gives up after 10 seconds."""
_LIBRARY_COLLECTORS = (GC_COLLECTOR, PLATFORM_COLLECTOR, PROCESS_COLLECTOR)
_END_OF_PAGE = b"# EOF\n"
"""The last line in OpenMetrics, which a page may have only once."""
_ESCAPED = re.compile(r"[^a-zA-Z0-9_:]")
"""The characters of a name that the library writes as underscores for most clients."""
_TEXT_SUFFIXES = {"counter": "_total", "info": "_info"}
"""What the text format appends to the name of a metric of these types."""
_TIMESTAMP = re.compile(r"[0-9]{1,15}(\.[0-9]*)?")
"""Seconds since 1970, and few enough that Prometheus can store them as milliseconds in 64 bits."""


class _Families(Collector):
    """Metrics that have been read, in the form that an encoder takes."""

    def __init__(self, families: Sequence[Metric]) -> None:
        self._families = families

    def collect(self) -> Sequence[Metric]:
        return self._families


class _WholeRegistry(Collector):
    """All metrics of plugins as one collector, for a version of the library whose list we cannot read.

    This is only the fallback, because one bad metric then hides those of all other plugins.
    """

    def collect(self) -> Sequence[Metric]:
        library_names = {family.name for collector in _LIBRARY_COLLECTORS for family in collector.collect()}
        return [family for family in REGISTRY.collect() if family.name not in library_names]


_WHOLE_REGISTRY = _WholeRegistry()


class _Reading(Thread):
    """Reads and encodes one collector. Afterwards it has either `names` and `text`, or a `problem`."""

    def __init__(self, collector: Collector, title: str, encode: Encoder) -> None:
        # It is a daemon, so that a collector that hangs does not delay the end of the process.
        super().__init__(name="kruntimes-plugin-metrics", daemon=True)
        self._collector = collector
        self._encode = encode
        self.title = title
        self.names: set[str] = set()
        self.text = b""
        self.problem: str | None = None

    def run(self) -> None:
        try:
            families = list(self._collector.collect())
            for family in families:
                _check(family)
            self.names = {_ESCAPED.sub("_", name) for family in families for name in _names_of(family)}
            self.text = self._encode(_Families(families)).removesuffix(_END_OF_PAGE)
        except BaseException as error:  # noqa: BLE001 - a plugin may raise anything: the log says what it was
            self.problem = describe(error)


class PluginMetrics:
    """Serves the metrics of plugins together with the scheduler's.

    No name is on a page twice, and a collector that hangs occupies at most one thread.
    """

    def __init__(
        self,
        scrape_own: Callable[[str], Awaitable[tuple[bytes, str]]],
        count_error: Callable[[], None],
        log: Log,
    ) -> None:
        """Set the functions that connect this to the scheduler's own metrics.

        scrape_own: returns the scheduler's page.
        count_error: counts a collector that is left out.
        """
        self._scrape_own = scrape_own
        self._count_error = count_error
        self._log = log
        self._process_names = {name for family in PROCESS_COLLECTOR.collect() for name in _names_of(family)}
        self._one_scrape = asyncio.Lock()
        self._readings: dict[Collector, _Reading] = {}
        """The latest reading of each collector."""
        self._failing: set[Collector] = set()
        """The collectors that the last scrape left out, and about which the log has a line."""

    async def scrape(self, accept: str) -> tuple[bytes, str]:
        """Return all metrics in the format that an `Accept` header asks for, and their media type."""
        registered = registered_collectors() or {_WHOLE_REGISTRY: ["all metrics of plugins"]}
        collectors = {
            collector: names[0] if names else type(collector).__qualname__
            for collector, names in registered.items()
            if collector not in _LIBRARY_COLLECTORS
        }
        text = b""
        if collectors:
            async with self._one_scrape:
                text, problems = await asyncio.to_thread(self._read, collectors, encoder_for(accept)[0])
                self._report(problems, collectors)
        own, content_type = await self._scrape_own(accept)
        return text + own, content_type

    def _read(
        self, collectors: Mapping[Collector, str], encode: Encoder
    ) -> tuple[bytes, dict[Collector, str]]:
        """Return the text of the usable collectors, and the problem of each other one. This blocks."""
        deadline = time.monotonic() + _LIMIT_SECONDS
        started = {}
        for collector, title in collectors.items():
            if collector not in self._readings or not self._readings[collector].is_alive():
                reading = _Reading(collector, title, encode)
                started[collector] = reading
                self._readings[collector] = reading
                reading.start()
        texts: list[bytes] = []
        taken: set[str] = set()
        problems = {
            collector: "it has not returned since an earlier scrape"
            for collector in collectors
            if collector not in started
        }
        for collector, reading in started.items():
            reading.join(max(deadline - time.monotonic(), 0))
            if problem := self._problem(reading, taken):
                problems[collector] = problem
            else:
                taken |= reading.names
                texts.append(reading.text)
        return b"".join(texts), problems

    def _problem(self, reading: _Reading, taken: set[str]) -> str | None:
        """Return why a reading cannot be shown, or None if it can.

        taken: the names that are on the page already.
        """
        if reading.is_alive():
            return f"reading it takes more than {_LIMIT_SECONDS} seconds"
        # The whole prefix is reserved, because some of our metrics appear only later, or in a later release.
        reserved = [name for name in reading.names if name.startswith(PREFIX) or name in self._process_names]
        if reserved:
            return f"the name {min(reserved)} belongs to the scheduler: give it a prefix of your own"
        if duplicates := reading.names & taken:
            return f"another metric has the name {min(duplicates)}: rename one"
        return reading.problem

    def _report(self, problems: Mapping[Collector, str], titles: Mapping[Collector, str]) -> None:
        """Count each collector that is left out, and log those that the scrape before did not leave out."""
        for collector, problem in problems.items():
            self._count_error()
            if collector not in self._failing:
                self._log.warning("a metric of a plugin is left out", metric=titles[collector], why=problem)
        self._failing = set(problems)


def _check(family: Metric) -> None:
    """Raise `ValueError` for what an encoder writes although Prometheus would then refuse the whole page.

    The library's parser is no substitute, because it also refuses metrics that Prometheus accepts.
    """
    _check_names(_names_of(family), "metric or sample")
    if _ESCAPED.search(family.unit):
        raise ValueError(f"the unit {family.unit!r} may have only letters, digits and underscores")
    for sample in family.samples:
        value: object = sample.value  # a plugin may not keep to the library's annotation
        if value is None and not sample.native_histogram:
            raise ValueError("a sample has no value")
        _check_labels(sample.labels or {})
        _check_timestamp(sample.timestamp)
        if sample.exemplar:
            _check_labels(sample.exemplar.labels)
            _check_timestamp(sample.exemplar.timestamp)


def _check_timestamp(timestamp: object) -> None:
    if timestamp is not None and not _TIMESTAMP.fullmatch(str(timestamp)):
        raise ValueError(f"the timestamp {timestamp!r} is not a number of seconds since 1970")


def _check_labels(labels: Mapping[str, str]) -> None:
    _check_names(labels, "label")
    written = {escape_label_name(name, UNDERSCORES) for name in labels}
    if "__name__" in written:
        raise ValueError("the label __name__ is reserved")
    if len(written) < len(labels):
        raise ValueError(f"two of the labels {', '.join(labels)} differ only in special characters")


def _check_names(names: Iterable[str], of_what: str) -> None:
    # The encoders escape every other special character.
    if any(not name or name.endswith("\n") for name in names):
        raise ValueError(f"the name of a {of_what} is empty or ends with a line break")


def _names_of(family: Metric) -> set[str]:
    """Return the names that a metric has on a page in either format."""
    in_text = family.name + _TEXT_SUFFIXES.get(family.type, "")
    return {family.name, in_text, *(sample.name for sample in family.samples)}
