"""Reads the metrics of a scheduler in virtual time, as Prometheus would."""

from prometheus_client.parser import text_string_to_metric_families

from kruntimes_core.cluster.observability.metrics import PREFIX
from scraping import scraped


def shown(site, name):
    """The series of a metric, by the value of their only label, or by "" if they have none."""
    families = text_string_to_metric_families(scraped(site.scheduler.metrics).decode())
    samples = (one for family in families for one in family.samples if one.name == PREFIX + name)
    return {"".join(one.labels.values()): one.value for one in samples}
