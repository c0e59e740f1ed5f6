"""The script behind the performance page has valid commands, and its rows match the page."""

import click
import figures
import pytest
from parsing import context_of

from kruntimes_core.bench.engine.workloads import WORKLOADS
from kruntimes_core.cli.bench.command import bench
from kruntimes_core.cli.bench.report import settings_of
from tests.docs.pages import page, rows

PAGE = page("docs/performance.md").text


@pytest.mark.parametrize("arguments", figures.COMMANDS)
def test_bench_accepts_each_command_of_the_script(arguments: str) -> None:
    words = arguments.split()
    if words[0] == "engine":
        command = bench.get_command(click.Context(bench), "engine")
        context = context_of(command, words[1:])
        assert set(context.params["workloads"]) <= {workload.name for workload in WORKLOADS}
    else:
        with context_of(bench, words) as context:
            settings_of(context.params).load.check()


def report(median: float) -> figures.Report:
    spread = {"median": median, "lowest": median / 2, "highest": median * 15}
    keys = [key for key, _ in figures.LATENCY_COLUMNS + figures.BACKLOG_COLUMNS]
    names = ["a Pod", "a Run"]
    return {
        "summary": dict.fromkeys(
            [*keys, "shareOfCeiling", "residentBytes", "pauseSeconds", "peakBytes"], spread
        ),
        "workloads": [{"figures": [{"name": name, **spread} for name in names]}],
        "machine": {"processors": 7},
        "server": {"version": "v1.37.2"},
    }


@pytest.mark.parametrize(
    ("name", "titles"),
    [("README.md", figures.IN_THE_README), ("docs/performance.md", list(figures.COMPARED))],
)
def test_the_comparison_has_a_column_for_each_scheduler_and_keeps_its_rows(
    name: str, titles: list[str]
) -> None:
    # No real measurement gives these values, so every row of the table changes.
    ours, go = (dict.fromkeys([*figures.COMMANDS, figures.FAILOVER], report(median)) for median in (2e6, 4e6))
    text = page(name).text
    written = figures.with_comparison(text, ours, go, titles)
    changed = [(old, new) for old, new in zip(rows(text), rows(written), strict=True) if old != new]
    assert [old[0] for old, _ in changed] == [new[0] for _, new in changed] == titles
    assert changed[-1][1][1:] == ["2.0 (1.0 to 30)", "4.0 (2.0 to 60)"]


def test_a_measurement_changes_the_figures_and_nothing_else() -> None:
    reports = dict.fromkeys(figures.COMMANDS, report(0.002))
    written = figures.rewritten(PAGE, reports)
    assert "| 50 Runs at once, 2 Pods | 2.0 (1.0 to 30) |" in written
    assert "\nHardware: 7 CPUs (" in written
    assert [(row[0], len(row), row[-1]) for row in rows(written)] == [
        (row[0], len(row), row[-1]) for row in rows(PAGE)
    ]


def test_the_page_gives_the_lowest_share_of_the_reference_rate() -> None:
    reports = dict.fromkeys(figures.COMMANDS, report(0.9))
    reports[figures.SPREAD] = report(0.438)
    assert "reached at least 43 % of" in figures.rewritten(PAGE, reports)

    reports[figures.SPREAD]["summary"]["shareOfCeiling"] = None
    assert "reached at least - % of" in figures.rewritten(PAGE, reports)
