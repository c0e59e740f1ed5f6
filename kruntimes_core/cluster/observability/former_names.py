"""The names that earlier releases gave to metrics and checks. Each is shown beside today's name."""

from __future__ import annotations

from collections.abc import Iterator

from prometheus_client.core import Metric

FORMER_CHECKS = {"plugin-worker": "planner", "api-dispatcher": "writer", "permissions": "rights"}
FORMER_GAUGES = {
    "kruntimes_scheduler_plugin_stuck_calls": "kruntimes_scheduler_planner_stuck_calls",
    "kruntimes_scheduler_missing_permissions": "kruntimes_scheduler_missing_rights",
    "kruntimes_scheduler_writes_outcome_unknown": "kruntimes_scheduler_writes_in_doubt",
}


def with_former_names(family: Metric) -> Iterator[Metric]:
    """Yield a metric, and then a copy under its former name if it had one."""
    yield family
    if former := FORMER_GAUGES.get(family.name):
        copy = Metric(former, f"Deprecated: use {family.name}.", family.type)
        copy.samples = [sample._replace(name=former) for sample in family.samples]
        yield copy
