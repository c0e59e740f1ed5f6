"""The labels of metrics have the values that the reference lists."""

import re
from typing import get_args

import pytest

from kruntimes_core.engine.api_calls import ReadResponse, WriteKind, WriteResponse
from kruntimes_core.engine.counters import ConflictStage, SyncResult, WakeupSource
from kruntimes_core.engine.decisions import Tier
from kruntimes_core.engine.pending_runs import PendingState
from tests.docs.pages import first_column, page

METRICS = page("docs/reference/metrics-and-events.md")


@pytest.mark.parametrize(("label", "values"), [("state", PendingState), ("tier", Tier)])
def test_the_documented_labels_of_pending_runs_match_the_code(
    label: str, values: type[PendingState | Tier]
) -> None:
    assert first_column(METRICS.section(label)) == list(values)


@pytest.mark.parametrize("labels", [SyncResult, ConflictStage, WakeupSource])
def test_the_documented_label_values_match_the_code(
    labels: type[SyncResult | ConflictStage | WakeupSource],
) -> None:
    metric, label = re.findall(r"`(\w+)\{(\w+)\}`", labels.__doc__ or "")[0]
    assert first_column(METRICS.section(label)) == [value.value for value in labels]
    assert f"| `{metric}` | `{label}` |" in METRICS.text


def test_the_labels_of_requests_are_listed() -> None:
    assert first_column(METRICS.section("request")) == [*(kind.value for kind in WriteKind), "read"]
    answers = {kind.__name__ for kind in (*get_args(WriteResponse), *get_args(ReadResponse))}
    assert set(first_column(METRICS.section("request outcome"))) == answers
