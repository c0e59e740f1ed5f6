"""The script that measures the page of figures: its commands are understood, and its rows are the page's."""

import click
import figures
import pytest

from kruntimes_core.cli.bench.command import bench
from kruntimes_core.cli.bench.report import settings_of
from kruntimes_core.cli.main import app
from kruntimes_core.lab.bench.engine.workloads import WORKLOADS
from tests.docs.pages import first_column, page, rows

PAGE = page("docs/performance.md").text


@pytest.mark.parametrize("arguments", figures.COMMANDS)
def test_a_command_is_understood(arguments: str) -> None:
    words = arguments.split()
    if words[0] == "engine":
        command = bench.get_command(click.Context(bench), "engine")
        context = command.make_context("engine", words[1:], **app.context_settings)
        assert set(context.params["workloads"]) <= {workload.name for workload in WORKLOADS}
    else:
        with bench.make_context("bench", words, **app.context_settings) as context:
            settings_of(context.params).load.check()


def test_a_measurement_changes_the_figures_and_nothing_else() -> None:
    spread = {"median": 0.002, "lowest": 0.001, "highest": 0.03}
    keys = [key for key, _ in figures.LATENCY_COLUMNS + figures.BACKLOG_COLUMNS]
    names = ["decide", "whole", "a Pod", *figures.SIMULATED.values()]
    report = {
        "summary": dict.fromkeys([*keys, "residentBytes"], spread),
        "workloads": [{"figures": [{"name": name, **spread} for name in names]}],
        "machine": {"processors": 7},
        "server": {"version": "v1.37.2"},
    }
    reports = dict.fromkeys(figures.COMMANDS, report)
    readme = page("README.md").text
    headlines = figures.with_headlines(readme, reports)
    assert "| 2.0 ms at the median, 2.0 ms at p99 |" in headlines
    assert first_column(headlines) == first_column(readme)
    written = figures.rewritten(PAGE, reports)
    assert "| 50 Runs at once, 2 Pods | 2.0 (1.0 to 30) |" in written
    assert "\nHardware: 7 CPUs (" in written
    assert [(row[0], len(row), row[-1]) for row in rows(written)] == [
        (row[0], len(row), row[-1]) for row in rows(PAGE)
    ]
