"""Prometheus can read long waits from the histograms, and queries for a released bucket keep working."""

from itertools import pairwise

import pytest
from prometheus_client.parser import text_string_to_metric_families

from kruntimes_core.cluster.observability.metrics import PREFIX, Metrics
from kruntimes_core.engine.counters import Counters
from kruntimes_core.framework.profile import Profile, Profiles
from scraping import scraped

RELEASED = {
    "run_queue_duration_seconds": "0.005 0.01 0.025 0.05 0.1 0.25 0.5 1 2.5 5 10 30 60 300 1800",
    "tenant_run_queue_duration_seconds": "1 2.5 5 10 30 60 120 300 600 1800 3600 10800 43200",
    "sync_duration_seconds": "0.0001 0.00025 0.0005 0.001 0.0025 0.005 0.01 0.025 0.05 0.1 0.25 1 5",
    "run_scheduling_attempts": "1 2 3 5 10 20 50 100 1000",
}


def bounds(name):
    page = scraped(Metrics(Counters(), Profiles((Profile(),)))).decode()
    samples = [one for family in text_string_to_metric_families(page) for one in family.samples]
    return [float(one.labels["le"]) for one in samples if one.name == f"{PREFIX}{name}_bucket"][:-1]


@pytest.mark.parametrize("name", RELEASED)
def test_released_buckets_stay_and_no_bucket_is_wide(name):
    found = bounds(name)
    assert set(map(float, RELEASED[name].split())) <= set(found)
    assert max(round(upper / lower, 6) for lower, upper in pairwise(found)) <= 2.5


@pytest.mark.parametrize("name", [name for name in RELEASED if "queue" in name])
def test_buckets_between_five_minutes_and_a_day_grow_by_at_most_half(name):
    found = [bound for bound in bounds(name) if bound >= 300]
    assert (found[0], found[-1]) == (300, 86_400)
    assert max(upper / lower for lower, upper in pairwise(found)) <= 1.5
