"""The reference of the live bench matches the code: its JSON, its rules and its placeholders."""

import re
from typing import Any

import pytest

from kruntimes_core.bench.live.load import BenchLoad
from kruntimes_core.bench.live.results import Results, RoundResult
from kruntimes_core.bench.live.scheduler import PLACEHOLDERS
from kruntimes_core.cli.bench.report import ROWS
from kruntimes_core.fake_cluster.invariants import Invariant
from tests.docs.pages import first_column, page

DOCUMENT = page("docs/reference/formats.md")
HOW_TO = page("docs/reference/cli.md")


@pytest.fixture(scope="module")
def document() -> dict[str, Any]:
    round_ = RoundResult(
        number=1,
        expected=1,
        placements=[(1.0, 0.5)],
        created_at=[0.5],
        seconds=1.0,
        figures=dict.fromkeys(ROWS, 1.0),
    )
    results = Results(
        bench="a",
        started_at="2026-01-02T03:04:05Z",
        server="http://127.0.0.1:1",
        version="v1.37.2",
        processors=2,
        load_average=None,
        command=None,
        pid=None,
        load=BenchLoad(),
        in_flight=32,
        rounds=[round_],
        ceiling=[[2.0]],
        violations=[],
        gaps=0,
    )
    return results.document(10.0)


def keys(title: str) -> list[str]:
    return [
        key
        for cell in first_column(DOCUMENT.section(title).partition("\n###")[0])
        for key in cell.split(", ")
    ]


def test_the_documented_keys_match_the_json_of_the_bench(document: dict[str, Any]) -> None:
    (round_,) = document["rounds"]
    assert keys("figures") == list(document["summary"]) == list(ROWS)
    assert set(ROWS) <= set(round_)
    named = re.findall(r"`(\w+)`", DOCUMENT.section("Bench").partition("\n###")[0])
    assert {"passed", "summary"} <= set(named) <= {*document, *document["summary"]["perSecond"]}


def test_the_documented_placement_rules_match_the_invariants_in_the_code() -> None:
    assert first_column(HOW_TO.section("Rules of placement")) == [rule.value for rule in Invariant]


@pytest.mark.parametrize("name", PLACEHOLDERS)
def test_every_placeholder_is_documented(name: str) -> None:
    assert f"`{{{name}}}`" in HOW_TO.section("Compare with another scheduler")
