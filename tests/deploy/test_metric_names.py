"""Alerts and the dashboard ask for series that a scheduler has, by labels that these series have."""

import json
import re
from collections.abc import Callable, Iterator, Mapping
from functools import cache
from typing import Any

import promql_parser
import pytest

from deploy_files.dashboard import DASHBOARD, dashboard_json
from deployment.chart import render
from tests.docs.pages import page

REFERENCE = page("docs/reference/metrics-and-events.md")
TARGET = frozenset({"cluster", "instance", "job", "namespace"})
"""Labels that Prometheus adds to what it scrapes."""
OF_HISTOGRAM = ("_bucket", "_sum", "_count")
GRAFANA = {"$__rate_interval": "5m"}
"""What Grafana writes for a variable that stands outside of a string."""


@cache
def documented() -> Mapping[str, frozenset[str]]:
    """The labels of each metric of the reference; another test compares its names with a registry."""
    found = dict.fromkeys(re.findall(r"`(process_\w+)`", REFERENCE.text), frozenset[str]())
    for line in REFERENCE.text.splitlines():
        for name, labels in re.findall(r"\| `(kruntimes_scheduler_\w+)` \| ([^|:]*)", line):
            found[name] = frozenset(re.findall(r"`(\w+)`", labels))
    return found


def labels_of(metric: str | None) -> frozenset[str]:
    """The labels of a series. Raises `LookupError` if the scheduler has none of that name."""
    if metric is None:
        raise LookupError("a selector without a name")
    known = documented()
    if metric in known:
        return known[metric]
    families = [metric.removesuffix(end) for end in OF_HISTOGRAM if metric.endswith(end)]
    if not any("duration" in one or "attempts" in one for one in families):
        raise LookupError(metric)
    return known[families[0]] | {"le"}


def panels() -> list[dict[str, Any]]:
    """The panels of the dashboard, without the headings of rows."""
    shown: list[dict[str, Any]] = json.loads(DASHBOARD.read_text())["panels"]
    return [one for one in shown if one["type"] != "row"]


def expressions() -> Iterator[tuple[str, str]]:
    """Every expression of an alert and of the dashboard, each with the name of the alert or panel."""
    (group,) = render({"prometheusRule": {"enabled": True}}).one("PrometheusRule")["spec"]["groups"]
    for rule in group["rules"]:
        yield rule["alert"], rule["expr"]
    for panel in panels():
        for target in panel["targets"]:
            yield panel["title"], target["expr"]


def parts(expression: str) -> list[Any]:
    """Every part of an expression. Raises `ValueError` if Prometheus could not read it."""
    for variable, value in GRAFANA.items():
        expression = expression.replace(variable, value)
    found: list[Any] = []
    collect: Callable[[Any], None] = found.append
    promql_parser.walk(promql_parser.parse(expression), collect)
    return found


def problems(expression: str) -> list[str]:
    """What an expression asks for that no scheduler has."""
    found = parts(expression)
    selectors = [getattr(one, "vector_selector", one) for one in found]
    said: list[str] = []
    known = TARGET
    for one in selectors:
        if isinstance(one, promql_parser.VectorSelector):
            try:
                labels = labels_of(one.name) | TARGET
            except LookupError:
                return [f"no metric {one.name}"]
            known |= labels
            said += [
                f"{one.name} has no label {m.name}" for m in one.matchers.matchers if m.name not in labels
            ]
    modifiers = [one.modifier for one in found if isinstance(one, promql_parser.AggregateExpr)]
    grouped = {name for modifier in modifiers if modifier for name in modifier.labels}
    return said + [f"no label {name}" for name in sorted(grouped - known)]


def test_every_expression_uses_only_metrics_and_labels_that_exist() -> None:
    found = [(name, problem) for name, expression in expressions() for problem in problems(expression)]
    assert found == []


@pytest.mark.parametrize(
    ("expression", "problem"),
    [
        ("sum(kruntimes_scheduler_sync)", "no metric kruntimes_scheduler_sync"),
        (
            "rate(kruntimes_scheduler_sync_total_bucket[5m])",
            "no metric kruntimes_scheduler_sync_total_bucket",
        ),
        (
            'absent(kruntimes_scheduler_deciding{tier="now"})',
            "kruntimes_scheduler_deciding has no label tier",
        ),
        ("sum by (pod_name) (rate(kruntimes_scheduler_sync_total[5m]))", "no label pod_name"),
    ],
    ids=["name", "no histogram", "matcher", "grouping"],
)
def test_a_wrong_name_is_found_wherever_it_stands(expression: str, problem: str) -> None:
    assert problems(expression) == [problem]


def test_a_label_of_a_histogram_is_known() -> None:
    metric = "kruntimes_scheduler_sync_duration_seconds"
    assert problems(f"histogram_quantile(0.5, sum by (le) (rate({metric}_bucket[5m])))") == []


def test_no_expression_mixes_clusters() -> None:
    for name, expression in expressions():
        for one in parts(expression):
            if isinstance(one, promql_parser.AggregateExpr):
                assert one.modifier is not None, name
                assert "cluster" in one.modifier.labels, name


def test_the_dashboard_selects_clusters_and_shows_series_without_the_label() -> None:
    variables = {one["name"]: one for one in json.loads(DASHBOARD.read_text())["templating"]["list"]}
    assert variables["cluster"]["allValue"] == ".*"
    for target in (target for panel in panels() for target in panel["targets"]):
        assert target["expr"].count('cluster=~"$cluster"') == target["expr"].count("{")
        assert "{{cluster}}" in target["legendFormat"]


def test_the_dashboard_is_what_its_generator_writes() -> None:
    assert DASHBOARD.read_text() == dashboard_json(), "run `tox -e deploy-files`"


def test_the_chart_installs_the_dashboard_as_it_is() -> None:
    rendered = render({"dashboard": {"enabled": True}})
    (installed,) = (one for one in rendered.of("ConfigMap") if one["metadata"]["name"].endswith("-dashboard"))
    assert installed["metadata"]["labels"]["grafana_dashboard"] == "1"
    assert installed["data"] == {"kruntimes-scheduler.json": DASHBOARD.read_text()}


def test_panels_can_be_told_apart_and_say_what_they_show() -> None:
    shown = panels()
    assert len({one["title"] for one in shown}) == len({one["id"] for one in shown}) == len(shown)
    assert all(one["description"] for one in shown)
    for one in shown:
        names = [target["refId"] for target in one["targets"]]
        assert names == ["A", "B", "C"][: len(names)]


NOT_ASKED = {
    "kruntimes_scheduler_build_info": "to look up",
    "kruntimes_scheduler_plugin_info": "to look up",
    "process_virtual_memory_bytes": "drawn as resident memory",
    "process_open_fds": "to look up",
    "process_max_fds": "to look up",
    "kruntimes_scheduler_no_pods_total": "drawn as a result of cycles",
    "kruntimes_scheduler_stranded_runs_total": "of a rollout, and needs no action",
    "kruntimes_scheduler_catch_up_seconds": "of one moment",
    "kruntimes_scheduler_stuck_runs_total": "of a defect of the host",
    "kruntimes_scheduler_sweep_rescues_total": "of a defect of the host",
    "kruntimes_scheduler_plugin_early_retries_total": "of a defect of a plugin, which the log names",
    "kruntimes_scheduler_plugin_slow_calls_total": "of a defect of a plugin, which the log names",
    "kruntimes_scheduler_log_lines_lost_total": "of the log",
    "kruntimes_scheduler_metrics_errors_total": "of a defect of the host",
    "kruntimes_scheduler_event_queue_length": "drawn as what became of Events",
    "kruntimes_scheduler_missing_pods": "only with the label runtime",
    "kruntimes_scheduler_leading": "drawn as who decides",
    "kruntimes_scheduler_lease_requests_total": "drawn as terms",
}


def test_every_metric_is_in_an_alert_or_a_panel_unless_listed_as_an_exception() -> None:
    asked = " ".join(expression for _, expression in expressions())
    left = {name for name in documented() if name not in asked and "_dry_run_" not in name}
    assert left == NOT_ASKED.keys()
