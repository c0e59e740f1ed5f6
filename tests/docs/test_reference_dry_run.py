"""The pages on the dry run match the code: kinds, hints, JSON and tables."""

import io
from datetime import UTC, datetime
from enum import StrEnum
from typing import Any

import pytest

from kruntimes_core.cluster.clock import SystemClock
from kruntimes_core.cluster.dry_run.report import (
    API_VERSION,
    BLAMED,
    Difference,
    DifferenceKind,
    DryRunReport,
    Hint,
    NotCompared,
    Score,
    ScorePair,
    report_document,
)
from kruntimes_core.cluster.dry_run.unsent_decisions import PATIENCE_SECONDS
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.output.screen import Screen
from kruntimes_core.server.debug_pages import report_lines
from kruntimes_core.testing.builders import make_run
from tests.docs.pages import first_column, page, rows

REPORT = page("docs/operate/dry-run.md")
REFERENCE = page("docs/reference/dry-run-report.md")


@pytest.mark.parametrize(
    ("title", "words"), [("Kinds", DifferenceKind), ("Hints", Hint), ("Not compared", NotCompared)]
)
def test_the_tables_list_all_kinds_hints_and_reasons_for_not_comparing(
    title: str, words: type[StrEnum]
) -> None:
    assert first_column(REFERENCE.section(title)) == [word.value for word in words]


def test_the_table_of_kinds_says_which_differences_are_attributed_to_a_plugin() -> None:
    assert {
        DifferenceKind(row[0]) for row in rows(REFERENCE.section("Kinds")) if not row[2].startswith("none")
    } == BLAMED


def test_the_documented_wait_for_the_other_scheduler_matches_the_code() -> None:
    said = f"{PATIENCE_SECONDS:g} s"
    table = {row[0]: row[1] for row in rows(REFERENCE.section("Kinds"))}
    assert all(
        f"within {said}" in table[kind] for kind in (DifferenceKind.LEFT_WAITING, DifferenceKind.LEFT_UNENDED)
    )
    assert f"nothing is seen for {PATIENCE_SECONDS:g} seconds" in REPORT.text


def differing(
    report: DryRunReport, run: str, ours: str, theirs: str, number: int, clear: int, **what: Any
) -> None:
    """Add `number` differences to the report. The last `clear` of them have no timing hint."""
    for count in range(number):
        hints = (Hint.TIMING,) if count < number - clear else ()
        made = make_run(run, namespace="team-a")
        report.differ(Difference(run=made, ours=ours, theirs=theirs, hints=hints, **what))


def a_report() -> DryRunReport:
    log = Log(io.StringIO(), SystemClock())
    report = DryRunReport(began=datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC), log=log)
    report.agreed = 4205
    report.not_compared.update({NotCompared.BEFORE: 14, NotCompared.CHANGED: 3})
    pair = ScorePair("LeastLoaded", 1, Score("1/4", 100), Score("3/4", 0))
    lower: dict[str, Any] = {
        "kind": DifferenceKind.POD_SCORED_LOWER,
        "plugin": "LeastLoaded",
        "scores": (pair,),
    }
    full = {
        "kind": DifferenceKind.POD_REJECTED,
        "plugin": "RuntimePodAvailability",
        "reason": "InsufficientCapacity",
    }
    differing(report, "etl-7", "py-1", "py-0", 17, 15, **lower)
    differing(report, "etl-9", "py-1", "py-2", 6, 0, **full)
    return report


@pytest.fixture
def document() -> dict[str, Any]:
    return report_document(a_report(), 2, datetime(2026, 1, 2, 4, 4, 5, tzinfo=UTC))


def test_the_table_that_is_shown_is_the_one_that_is_printed(document: dict[str, Any]) -> None:
    (shown,) = (block.text for block in REPORT.blocks if block.language == "text")
    assert shown.splitlines() == list(report_lines(document, Screen()))


def keys(title: str) -> list[str]:
    return [key for cell in first_column(REFERENCE.section(title)) for key in cell.split(", ")]


def test_the_json_report_has_the_documented_keys(document: dict[str, Any]) -> None:
    assert keys("document") == list(document)
    assert keys("differences") == list(document["differences"][0])
    assert keys("latest") == list(document["latest"][0])
    assert f"`{API_VERSION}`" in REFERENCE.section("document")
