"""The metrics that plugins define with prometheus_client are served, and a bad one harms no other."""

import asyncio
import io
import sys
import threading
from datetime import UTC, datetime
from importlib.metadata import PathDistribution
from types import SimpleNamespace

import aiohttp
import prometheus_client
import pytest
from prometheus_client import REGISTRY, Counter, Gauge, Metric
from prometheus_client.core import Exemplar, GaugeMetricFamily, Timestamp
from prometheus_client.openmetrics.parser import text_string_to_metric_families as openmetrics
from prometheus_client.parser import text_string_to_metric_families as text_format
from virtual.scheduler_cluster import SchedulerCluster

from kruntimes_core.cluster.observability import plugin_metrics
from kruntimes_core.cluster.observability.endpoints import ListenAddress
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.framework.plugin_registry import PluginFile, PluginRegistry, build_plugin
from kruntimes_core.framework.profile import Profile
from kruntimes_core.server.debug_pages import endpoints_of

ERRORS = "kruntimes_scheduler_metrics_errors_total"
FORMATS = {"text/plain": text_format, "application/openmetrics-text; version=1.0.0": openmetrics}
RULE = """
from prometheus_client import Counter
from kruntimes_core import hookimpl

BUILT = Counter("acme_built", "Instances.")
%s

class Counting:
    def __init__(self):
        BUILT.inc()

    @hookimpl
    def score(self, pod, run):
        return 0
"""


@pytest.fixture(autouse=True)
def _empty_registry(monkeypatch):
    """Keep the metrics of this test apart from those of others. The library's own collectors stay."""
    own = {one: names for one, names in REGISTRY._collector_to_names.items() if "python_info" in names}
    monkeypatch.setattr(REGISTRY, "_collector_to_names", own)
    monkeypatch.setattr(REGISTRY, "_names_to_collectors", {})
    yield
    for name in ("acme_rule", "acme_shared"):
        sys.modules.pop(name, None)


def scraped():
    """Scrape a scheduler once in each format. Return the values of each page, and the log."""
    lines = io.StringIO()

    async def scene():
        site = SchedulerCluster(Profiles((Profile(),)))
        site.scheduler.metrics.register_process()
        endpoints = endpoints_of(site.scheduler, site.clock, tuple, Log(lines, site.clock))
        await endpoints.open(None, ListenAddress("127.0.0.1", 0, "--metrics-bind-address"))
        try:
            async with aiohttp.ClientSession(
                f"http://127.0.0.1:{endpoints.listening['metrics'][1]}"
            ) as client:
                return [await values(client, accept) for accept in FORMATS]
        finally:
            await endpoints.close()

    async def values(client, accept):
        async with client.get("/metrics", headers={"Accept": accept}, raise_for_status=True) as response:
            families = list(FORMATS[accept](await response.text()))
        assert len({one.name for one in families}) == len(families)
        return {sample.name: sample.value for one in families for sample in one.samples}

    return asyncio.run(scene()), lines.getvalue()


def installed(folder, monkeypatch, source):
    (folder / "acme_rule.py").write_text(source)
    (folder / "acme_shared.py").write_text("import prometheus_client as p\np.Gauge('acme_shared', '').set(7)")
    metadata = folder / "acme-1.dist-info"
    metadata.mkdir()
    (metadata / "METADATA").write_text("Name: acme\nVersion: 1\n")
    (metadata / "entry_points.txt").write_text("[kruntimes.plugins]\nCounting = acme_rule:Counting\n")
    monkeypatch.syspath_prepend(folder)
    return PluginRegistry([PathDistribution(metadata)])


def test_the_metrics_of_a_module_are_served_and_keep_counting_after_a_reload(tmp_path, monkeypatch):
    registry = installed(tmp_path, monkeypatch, RULE % "")
    for one in (registry, registry.again()):
        build_plugin(one.load("Counting"))
    pages, log = scraped()
    assert [(page["acme_built_total"], page[ERRORS]) for page in pages] == [(2, 0), (2, 0)]
    assert ("python_info" in pages[0], log) == (False, "")


def test_an_import_that_failed_after_it_defined_metrics_can_succeed_at_a_reload(tmp_path, monkeypatch):
    registry = installed(tmp_path, monkeypatch, RULE % "import os, acme_shared\nos.environ['ACME_READY']")
    assert "ACME_READY" in str(registry.error("Counting"))
    monkeypatch.setenv("ACME_READY", "1")
    build_plugin(registry.again().load("Counting"))
    page = scraped()[0][0]
    assert (page["acme_built_total"], page["acme_shared"]) == (1, 7)


def test_a_file_with_metrics_can_be_loaded_again_as_dev_and_compare_do(tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "path", list(sys.path))
    (tmp_path / "rule.py").write_text(RULE % "")
    for _ in range(3):
        build_plugin(PluginRegistry((), [PluginFile.read(str(tmp_path / "rule.py"))]).load("Counting"))
    assert REGISTRY.get_sample_value("acme_built_total") == 1


class Custom:
    """A collector that does not declare its names, so that the library cannot see a clash."""

    def __init__(self, name, value):
        self._family = GaugeMetricFamily(name, "Custom.", value=value)

    def describe(self):
        return []

    def collect(self):
        yield self._family


def with_sample(**fields):
    """Register a counter whose one sample has these fields, which the library does not check."""
    custom = Custom("acme_odd", 1)
    custom._family = Metric("acme_odd", "", "counter")
    custom._family.add_sample(**{"name": "acme_odd_total", "labels": {}, "value": 1, **fields})
    REGISTRY.register(custom)


NOON = datetime(2026, 1, 1, 12, tzinfo=UTC)


@pytest.mark.parametrize(
    "fields",
    [
        {"timestamp": NOON.timestamp()},
        {"timestamp": Timestamp(1_767_268_800, 5)},
        {"labels": {"a.b": ""}},
        {"exemplar": Exemplar({"trace": "a"}, 1, 1_767_268_800)},
    ],
)
def test_an_unusual_sample_that_prometheus_accepts_is_served(fields):
    with_sample(**fields)
    pages, log = scraped()
    assert ([page["acme_odd_total"] for page in pages], log) == ([1, 1], "")


def test_plugins_load_and_their_metrics_are_served_without_private_attributes_of_the_prometheus_registry(
    tmp_path, monkeypatch
):
    public = SimpleNamespace(register=REGISTRY.register, unregister=REGISTRY.unregister)
    monkeypatch.setattr(prometheus_client, "REGISTRY", public)
    build_plugin(installed(tmp_path, monkeypatch, RULE % "").load("Counting"))
    pages, log = scraped()
    assert [(page["acme_built_total"], page[ERRORS]) for page in pages] == [(1, 0), (1, 0)]
    assert ("python_info" in pages[0], log) == (False, "")


@pytest.mark.parametrize(
    ("define", "why"),
    [
        (lambda: with_sample(timestamp=NOON), "not a number of seconds"),
        (lambda: with_sample(timestamp=float("nan")), "not a number of seconds"),
        (lambda: with_sample(timestamp=1_767_268_800 * 10**9), "not a number of seconds"),
        (lambda: with_sample(exemplar=Exemplar({"a": "b"}, 1, NOON)), "not a number of seconds"),
        (lambda: with_sample(labels={"": "a"}), "label is empty"),
        (lambda: with_sample(labels={"__name__": "a"}), "__name__"),
        (lambda: with_sample(exemplar=Exemplar({"": "b"}, 1)), "label is empty"),
        (lambda: with_sample(labels={"a.b": "1", "a_b": "2"}), "differ only in special characters"),
        (lambda: with_sample(labels={"a": 1}), "Error"),
        (lambda: with_sample(name="acme_odd_total\n"), "line break"),
        (lambda: with_sample(labels={"a\n": "b"}), "line break"),
        (lambda: with_sample(name=""), "sample is empty"),
        (lambda: with_sample(value=None), "no value"),
        (lambda: Gauge("acme_bad", "", unit="m/s"), "the unit"),
        (lambda: Gauge("acme_bad", "").set_function(lambda: 1 / 0), "ZeroDivisionError"),
        (lambda: Gauge("acme_bad", "").set_function(sys.exit), "SystemExit"),
        (lambda: Gauge("acme_bad", "", ["who"]).labels("\ud800"), "UnicodeEncodeError"),
        (lambda: REGISTRY.register(Custom("acme_bad", "many")), "ValueError"),
        (lambda: Counter("kruntimes_scheduler_sync", ""), "belongs to the scheduler"),
        (lambda: Gauge("kruntimes.scheduler.deciding", ""), "belongs to the scheduler"),
        (lambda: Gauge("process_open_fds", ""), "belongs to the scheduler"),
        (lambda: REGISTRY.register(Custom("acme_before", 9)), "another metric has the name acme_before"),
    ],
)
def test_a_bad_metric_is_left_out_counted_and_logged_once(define, why):
    Gauge("acme_before", "").set(1)
    define()
    Gauge("acme_after", "").set(2)
    pages, log = scraped()
    assert [(page["acme_before"], page["acme_after"], page[ERRORS]) for page in pages] == [
        (1, 2, 1),
        (1, 2, 2),
    ]
    (line,) = log.splitlines()
    assert why in line


def test_a_metric_that_hangs_is_left_out_and_not_called_again_meanwhile(monkeypatch):
    release, calls = threading.Event(), []
    Gauge("acme_hangs", "").set_function(lambda: calls.append(1) or release.wait())
    Gauge("acme_after", "").set(2)
    join = threading.Thread.join
    # The time limit passes at once for the metric that hangs, and never for the other.
    monkeypatch.setattr(
        plugin_metrics._Reading, "join", lambda self, _: join(self, 0 if self.title == "acme_hangs" else None)
    )
    try:
        pages, log = scraped()
    finally:
        release.set()
    assert [("acme_hangs" in page, page["acme_after"]) for page in pages] == [(False, 2), (False, 2)]
    assert (calls, "acme_hangs" in log) == ([1], True)
